package delivery

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

func TestFullPageGoesOnWithTheNextPriority(t *testing.T) {
	for rank, want := range [][]byte{repository.ReadyCursorAt(1), repository.ReadyCursorAt(2), nil} {
		r, w := repository.Rank(rank), &readyWindow{ReadyWindow: lease.NewReadyWindow(1), g: &consumerGroup{variants: &variantRouter{}}}
		w.BeginPage()
		next, full := w.addPage([]repository.LaneEvent{{Repo: "r", Rank: r}}, []byte("more"))
		w.EndPage(false, 0)
		w.Take(r)
		actorstest.Equal(t, "next, full, wants the rest", []any{next, full, w.wantsPage(0)}, []any{want, true, true})
	}
}

func TestGroupSentToRestIsPagedAgain(t *testing.T) {
	w := &readyWindow{ReadyWindow: lease.NewReadyWindow(1)}
	k := newPartitionLeader(&Service{cfg: Config{NowMs: func() int64 { return 7 }}}, nil, 0)
	k.windows[2] = w
	actorstest.Equal(t, "unused", k.WithoutWorkers([]repository.GroupID{1, 2}), []repository.GroupID{1})
	k.MaintenanceDone([]repository.GroupID{1, 2})
	actorstest.Equal(t, "next page", w.NextMs(), 7)
}

// A lane whose grant fails is delayed, and then requested again.
func TestLaneRestsAfterARefusedGrant(t *testing.T) {
	for wait, code := range map[time.Duration]repository.Code{20 * time.Millisecond: repository.Void, 5 * time.Millisecond: repository.NotReady} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 1)
			a, k := d.asker("w"), d.service.leaderOf("r")
			actorstest.Pass(0)
			ws := &commandBatch{service: d.service}
			k.takeLanes(a.s.g, repository.RankNormal, 1, ws)
			a.s.addGrant(ws, &ws.picked[0], nil, grantSize{}, 1000, false)
			ws.grants[0].done(&repository.GrantResult{Code: code}, nil)
			a.Close()
			w := d.open(SessionConfig{})
			actorstest.Pass(wait - time.Millisecond)
			w.nothing()
			actorstest.Pass(time.Millisecond)
			actorstest.Equal(t, "afterwards", seqs(w.atOnce()), "[1]")
		})
	}
}

func TestFailedBackfillWaitsBeforeItsRetry(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		d.group("late", nil)
		p := d.tap("r")
		p.mu.Lock()
		p.refuse = 5
		p.mu.Unlock()
		w := d.open(SessionConfig{Group: "late"})
		actorstest.Pass(150 * time.Millisecond)
		w.nothing()
		actorstest.Pass(350 * time.Millisecond)
		actorstest.Equal(t, "after five retries", seqs(w.atOnce()), "[1]")
	})
}

package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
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

func TestLeaderWakesForTheEarliestDelayedLane(t *testing.T) {
	withManualService(t, nil, func(t *testing.T, m *manualService) {
		m.publish(1, wire.PacketFields{Priority: 1, DeliverAfter: time.Minute}, "high")
		actorstest.Equal(t, "woken for a delayed lane", m.leaderWoken(), true)
		var repos []string
		for i := range 513 { // more than one read returns
			repos = append(repos, fmt.Sprint(i))
		}
		m.send(1, repos...)
		actorstest.Equal(t, "woken for ready lanes", m.leaderWoken(), false)
		m.w.WakeAt(m.nowMs)
		actorstest.Equal(t, "next pass", m.leader.refillWindows(time.Hour), m.now+time.Minute)
		actorstest.Equal(t, "next pass, if one is due earlier", m.leader.refillWindows(5), 5)
		m.w.backfilling = true
		actorstest.Equal(t, "next pass during a backfill", m.leader.refillWindows(time.Hour), time.Hour)
	})
}

func TestUnreadableIndexIsReadAgainAfterASecond(t *testing.T) {
	withManualService(t, nil, func(t *testing.T, m *manualService) {
		m.w.loaded.Store(false)
		m.w.WakeAt(m.nowMs)
		m.failRead(1)
		actorstest.Equal(t, "next pass", m.leader.refillWindows(time.Hour), m.now+time.Second)
		actorstest.Equal(t, "loaded, logged", []bool{m.w.loaded.Load(), strings.Contains(m.logged.String(), "read ready index")}, []bool{false, true})
	})
}

// lateWindow opens the window of a new group, whose lanes are not indexed yet.
func (m *manualService) lateWindow() *readyWindow {
	c := repository.DefaultGroupConfig("late")
	c.ID = 2
	m.apply(func(e *repository.EntryBuilder) { e.AddSetGroup(&c) })
	g := m.groupFor(c)
	g.ensureWindows()
	return g.windows[0].Load()
}

func TestBackfillRunsWhenTheWindowIsLowOrAtATick(t *testing.T) {
	withManualService(t, nil, func(t *testing.T, m *manualService) {
		m.cfg.WindowLanes, m.cfg.MaintainItems = 4, 2
		m.send(1, "a", "b", "c", "d", "e", "f")
		w := m.lateWindow()
		actorstest.Equal(t, "woken for a new window", m.leaderWoken(), true)
		step := func(what string, commands int, loaded bool, do func()) {
			t.Helper()
			do()
			actorstest.Equal(t, "commands, loaded "+what, []any{len(m.p.commands), w.loaded.Load()}, []any{commands, loaded})
		}
		refill := func() { m.leader.refillWindows(0) }
		step("while the window is empty", 1, false, refill)
		step("while one is in flight", 1, false, m.leader.RefreshWindows)
		m.commit()
		actorstest.Equal(t, "woken, limit adapted", []any{m.leaderWoken(), m.leader.itemLimit.Current(1000)}, []any{true, uint32(2)})
		step("with enough lanes", 0, true, refill)
		step("at a tick", 1, true, m.leader.RefreshWindows)
	})
}

func TestLowWindowAsksForTheNextPage(t *testing.T) {
	withManualService(t, nil, func(t *testing.T, m *manualService) {
		m.cfg.WindowLanes = 2
		m.leader.closeWindowLocked(m.w)
		m.send(1, "a", "b", "c")
		m.leader.takeLanes(m.g, repository.RankNormal, 1, nil) // without a window there is nothing to take
		m.leader.RefreshWindows()
		actorstest.Equal(t, "windows without workers", len(m.leader.windows), 0)
		h := m.waiter(SessionConfig{Worker: "w"})
		m.leader.closeWindowLocked(m.g.windows[0].Load())
		m.leader.RefreshWindows()
		m.leader.refillWindows(0)
		actorstest.Equal(t, "woken", woken(h), "w")
		m.leaderWoken()
		cb := m.newBatch()
		for i, want := range []bool{false, true} {
			m.leader.takeLanes(m.g, repository.RankNormal, 1, cb)
			actorstest.Equal(t, "picked, leader woken", []any{len(cb.picked), m.leaderWoken()}, []any{i + 1, want})
		}
		h.s.addWaiting()
		m.leader.finishLane(cb.picked[0].w, cb.picked[0].lane, keepLane, 0)
		actorstest.Equal(t, "woken for a lane that is put back", woken(h), "w")
		m.leader.endTerm(1)
		m.leader.finishLane(cb.picked[1].w, cb.picked[1].lane, keepLane, 0)
		actorstest.Equal(t, "lanes after the term", m.g.readyLanes.Load(), 0)
	})
}

func TestLoadedWindowWakesAllSessionsOnce(t *testing.T) {
	withManualService(t, nil, func(t *testing.T, m *manualService) {
		a, b := m.waiter(SessionConfig{Worker: "a"}), m.waiter(SessionConfig{Worker: "b", Variant: "other"})
		m.w.markLoaded()
		actorstest.Equal(t, "loaded before", woken(a, b), "")
		m.w.loaded.Store(false)
		m.w.markLoaded()
		actorstest.Equal(t, "loaded now", woken(a, b), "ab")
	})
}

package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// A lane whose grant fails is delayed, and then requested again.
func TestLaneRestsAfterARefusedGrant(t *testing.T) {
	for wait, code := range map[time.Duration]repository.Code{20 * time.Millisecond: repository.Void, 5 * time.Millisecond: repository.NotReady} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			d.send("r", 1)
			a := d.asker("w")
			actorstest.Pass(0)
			ws := &commandBatch{service: d.service}
			a.s.pickLanes(ws, 1)
			a.s.addGrant(ws, ws.picked[0], a.Connection, grantSize{}, 1000, false)
			ws.grants[0].done(&repository.GrantResult{Code: code}, nil)
			a.Close()
			w := d.open(SessionConfig{})
			actorstest.Pass(wait - time.Millisecond)
			w.nothing()
			actorstest.Pass(time.Millisecond)
			testkit.Equal(t, "afterwards", seqs(w.atOnce()), "[1]")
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
		testkit.Equal(t, "after five retries", seqs(w.atOnce()), "[1]")
	})
}

// numbered returns n names of repositories.
func numbered(n int) (repos []string) {
	for i := range n {
		repos = append(repos, fmt.Sprint("r", i))
	}
	return repos
}

package fair

import (
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestBorrowerSetsShareAsideForTheLaneThatWaited(t *testing.T) {
	b, a := newLedger(0), &repository.Allowance{Limit: cost(100), Share: cost(20), OnePerLease: true}
	expensive, cheap := Claim{Repo: "expensive", Cost: 90, Packets: 5}, Claim{Repo: "cheap", Cost: 10, Packets: 5}
	reserve := func(c Claim) int { n, _ := b.Reserve(a, c, 0); return n }
	testkit.Equal(t, "fits, waits", []any{reserve(expensive), b.MarkWaiting(expensive)}, []any{0, true})
	testkit.Equal(t, "behind it: fits, waits", []any{reserve(cheap), b.MarkWaiting(cheap)}, []any{0, false})
	testkit.Equal(t, "need", b.Request(a).Need, cost(90))
	a.Share = cost(100)
	b.Serve(a, 0)
	testkit.Equal(t, "grants", []int{reserve(cheap), reserve(cheap), reserve(expensive)}, []int{1, 0, 1})
}

func TestBorrowerGivesBackWhatOthersWaitFor(t *testing.T) {
	b, a := newLedger(0), &repository.Allowance{Limit: cost(100), Share: cost(80), Used: cost(10)}
	_, due := b.GiveBack(a, true, keepIdle)
	testkit.Equal(t, "due while nobody waits", due, false)
	b.Answered(a, &ShareRequest{}, &ShareAnswer{Cap: cost(30)})
	keep, _ := b.GiveBack(a, true, keepIdle)
	testkit.Equal(t, "kept with ready lanes", keep[repository.ResourceCost], uint64(20))
	b.GaveBack()
	keep, _ = b.GiveBack(a, false, keepIdle)
	testkit.Equal(t, "kept without", keep[repository.ResourceCost], uint64(0))
}

// The home derives its answer from the waiting lane's cost. If that answer replaced a less urgent lane, the next answer could
// bring the lane back, and so on without end.
func TestTurnFromTheHomeReplacesNoLessUrgentLane(t *testing.T) {
	b, a := newLedger(0), &repository.Allowance{Limit: cost(100), OnePerLease: true}
	normal := Claim{Repo: "normal", Priority: repository.PriorityNormal, Cost: 1, Packets: 1}
	fronts := Fronts{Repos: [repository.Priorities]string{repository.PriorityNormal: "normal", repository.PriorityLow: "low"}}
	for served := range uint64(4) {
		b.MarkWaiting(normal)
		b.Choose(a, fronts, 0)
		a.Share = cost(served + 1)
		b.Serve(a, 0)
		b.Reserve(a, normal, 0)
	}
	b.MarkWaiting(normal)
	testkit.Equal(t, "the low lane gets its turn", b.Choose(a, fronts, 0), true)
	q := b.Request(a)
	b.Answered(a, &q, &ShareAnswer{Cap: noCaps(), Turn: repository.PriorityNormal})
	testkit.Equal(t, "it is replaced", b.Choose(a, fronts, 0), false)
}

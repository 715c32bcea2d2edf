package fair

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// While a set of priorities all have ready lanes, each gets its share, whatever the sizes of the
// rounds.
func TestTurnsShares(t *testing.T) {
	const many = 1 << 20
	for _, c := range []struct{ ready, want [repository.Priorities]int }{
		{[repository.Priorities]int{many, many, many}, [repository.Priorities]int{1600, 400, 100}},
		{[repository.Priorities]int{many, many, 0}, [repository.Priorities]int{1680, 420, 0}},
		{[repository.Priorities]int{many, 0, many}, [repository.Priorities]int{1976, 0, 124}},
		{[repository.Priorities]int{0, many, many}, [repository.Priorities]int{0, 1680, 420}},
		{[repository.Priorities]int{0, 0, many}, [repository.Priorities]int{0, 0, 2100}},
	} {
		for _, want := range []int{1, 3, 64} {
			var turns PriorityScheduler
			var got [repository.Priorities]int
			for left := 2100; left > 0; left -= min(want, left) {
				for _, x := range turns.Split(c.ready, min(want, left), nil) {
					got[x.Priority] += x.Lanes
				}
			}
			for r := range got {
				if d := got[r] - c.want[r]; d < -1 || d > 1 {
					t.Errorf("ready %v in rounds of %d: %v of 2100, want %v", c.ready, want, got, c.want)
					break
				}
			}
		}
	}
}

// Whatever the other priorities do, a priority with ready lanes waits for at most 16 higher lanes
// and 4 of its neighbour's, and never exceeds its share for long. A returned turn comes again at
// once.
func TestTurnsAgainstRandomLoad(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var turns PriorityScheduler
		var waited [repository.Priorities]int
		high := 0 // since the last low lane, while high always had ready lanes
		for range rapid.IntRange(1, 400).Draw(t, "rounds") {
			var ready [repository.Priorities]int
			for r := range ready {
				ready[r] = rapid.SampledFrom([]int{0, 1, 1, 5}).Draw(t, "ready")
			}
			want := rapid.IntRange(1, 4).Draw(t, "want")
			got := turns.Split(ready, want, nil)
			sum, served := 0, [repository.Priorities]int{}
			for _, x := range got {
				if served[x.Priority] != 0 || x.Lanes < 1 || x.Lanes > ready[x.Priority] {
					t.Fatalf("ready %v, want %d: %v", ready, want, got)
				}
				served[x.Priority] = x.Lanes
				sum += x.Lanes
			}
			if all := ready[0] + ready[1] + ready[2]; sum != min(want, all) {
				t.Fatalf("ready %v, want %d: %v", ready, want, got)
			}
			for r := range ready {
				if waited[r] += sum; served[r] > 0 || ready[r] == 0 {
					waited[r] = 0
				}
				if limit := 21 + 4; waited[r] > limit { // a round counts as a whole
					t.Fatalf("priority %d waited for %d lanes", r, waited[r])
				}
			}
			idle := ready[repository.PriorityHigh] <= served[repository.PriorityHigh]
			if high += served[repository.PriorityHigh]; idle {
				high = 1 << 20
			}
			if low := served[repository.PriorityLow]; low > 0 {
				if low > 1+served[repository.PriorityHigh]/16 && !idle || high < 15 {
					t.Fatalf("%d low after %d high", low, high)
				}
				if !idle { // otherwise normal's later lanes brought low's next turn nearer
					high = 0
				}
			}
			if len(got) > 0 && rapid.IntRange(0, 5).Draw(t, "return") == 0 {
				r := got[len(got)-1].Priority
				turns.Refund(r)
				again := turns.Split([repository.Priorities]int{1, 1, 1}, 1, nil)
				if r != again[0].Priority && again[0].Priority > r {
					t.Fatalf("priority %v returned its turn, and priority %v had it", r, again[0].Priority)
				}
				high = 1 << 20
			}
		}
	})
}

func TestIdlePrioritySavesNoTurns(t *testing.T) {
	var s PriorityScheduler
	s.Split([repository.Priorities]int{repository.PriorityHigh: 999}, 500, nil)
	got := s.Split([repository.Priorities]int{repository.PriorityHigh: 999, repository.PriorityLow: 999}, 17, nil)
	testkit.Equal(t, "shares", slices.Equal(got, []PriorityShare{{repository.PriorityHigh, 16}, {repository.PriorityLow, 1}}), true)
}

// nextTurns returns the priorities of the next n lanes while all priorities are busy.
func nextTurns(s *PriorityScheduler, n int) (priorities string) {
	for range n {
		priorities += fmt.Sprint(int(s.Split([repository.Priorities]int{9, 9, 9}, 1, nil)[0].Priority))
	}
	return priorities
}

func TestHigherPriorityWinsATie(t *testing.T) {
	testkit.Equal(t, "priorities", nextTurns(&PriorityScheduler{}, 21), "000010000100001000012")
}

func TestRefundsDoNotAccumulate(t *testing.T) {
	var s PriorityScheduler
	nextTurns(&s, 42)
	for range 3 {
		s.Refund(repository.PriorityLow)
	}
	testkit.Equal(t, "priorities", nextTurns(&s, 22), "2000010000100001000012")
}

func TestPriorityKeepsOneTurnWhileItWaitsForALimit(t *testing.T) {
	var s PriorityScheduler
	s.KeepTurn(repository.PriorityLow)
	s.Split([repository.Priorities]int{repository.PriorityHigh: 99}, 99, nil)
	got := s.Split([repository.Priorities]int{repository.PriorityHigh: 9, repository.PriorityLow: 9}, 9, nil)
	if got[0] != (PriorityShare{repository.PriorityLow, 1}) {
		t.Fatalf("shares: %v", got)
	}
}

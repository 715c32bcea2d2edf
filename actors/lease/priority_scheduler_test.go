package lease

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
	for _, c := range []struct{ ready, want [repository.Ranks]int }{
		{[repository.Ranks]int{many, many, many}, [repository.Ranks]int{1600, 400, 100}},
		{[repository.Ranks]int{many, many, 0}, [repository.Ranks]int{1680, 420, 0}},
		{[repository.Ranks]int{many, 0, many}, [repository.Ranks]int{1976, 0, 124}},
		{[repository.Ranks]int{0, many, many}, [repository.Ranks]int{0, 1680, 420}},
		{[repository.Ranks]int{0, 0, many}, [repository.Ranks]int{0, 0, 2100}},
	} {
		for _, want := range []int{1, 3, 64} {
			var turns PriorityScheduler
			var got [repository.Ranks]int
			for left := 2100; left > 0; left -= min(want, left) {
				for _, x := range turns.Split(c.ready, min(want, left), nil) {
					got[x.Rank] += x.Lanes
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
		var waited [repository.Ranks]int
		high := 0 // since the last low lane, while high always had ready lanes
		for range rapid.IntRange(1, 400).Draw(t, "rounds") {
			var ready [repository.Ranks]int
			for r := range ready {
				ready[r] = rapid.SampledFrom([]int{0, 1, 1, 5}).Draw(t, "ready")
			}
			want := rapid.IntRange(1, 4).Draw(t, "want")
			got := turns.Split(ready, want, nil)
			sum, served := 0, [repository.Ranks]int{}
			for _, x := range got {
				if served[x.Rank] != 0 || x.Lanes < 1 || x.Lanes > ready[x.Rank] {
					t.Fatalf("ready %v, want %d: %v", ready, want, got)
				}
				served[x.Rank] = x.Lanes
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
					t.Fatalf("rank %d waited for %d lanes", r, waited[r])
				}
			}
			idle := ready[repository.RankHigh] <= served[repository.RankHigh]
			if high += served[repository.RankHigh]; idle {
				high = 1 << 20
			}
			if low := served[repository.RankLow]; low > 0 {
				if low > 1+served[repository.RankHigh]/16 && !idle || high < 15 {
					t.Fatalf("%d low after %d high", low, high)
				}
				if !idle { // otherwise normal's later lanes brought low's next turn nearer
					high = 0
				}
			}
			if len(got) > 0 && rapid.IntRange(0, 5).Draw(t, "return") == 0 {
				r := got[len(got)-1].Rank
				turns.Refund(r)
				again := turns.Split([repository.Ranks]int{1, 1, 1}, 1, nil)
				if r != again[0].Rank && again[0].Rank > r {
					t.Fatalf("rank %v returned its turn, and rank %v had it", r, again[0].Rank)
				}
				high = 1 << 20
			}
		}
	})
}

func TestIdlePrioritySavesNoTurns(t *testing.T) {
	var s PriorityScheduler
	s.Split([repository.Ranks]int{repository.RankHigh: 999}, 500, nil)
	got := s.Split([repository.Ranks]int{repository.RankHigh: 999, repository.RankLow: 999}, 17, nil)
	testkit.Equal(t, "shares", slices.Equal(got, []PriorityShare{{repository.RankHigh, 16}, {repository.RankLow, 1}}), true)
}

// nextTurns returns the ranks of the next n lanes while all priorities are busy.
func nextTurns(s *PriorityScheduler, n int) (ranks string) {
	for range n {
		ranks += fmt.Sprint(int(s.Split([repository.Ranks]int{9, 9, 9}, 1, nil)[0].Rank))
	}
	return ranks
}

func TestHigherPriorityWinsATie(t *testing.T) {
	testkit.Equal(t, "ranks", nextTurns(&PriorityScheduler{}, 21), "000010000100001000012")
}

func TestRefundsDoNotAccumulate(t *testing.T) {
	var s PriorityScheduler
	nextTurns(&s, 42)
	for range 3 {
		s.Refund(repository.RankLow)
	}
	testkit.Equal(t, "ranks", nextTurns(&s, 22), "2000010000100001000012")
}

func TestPriorityKeepsOneTurnWhileItWaitsForALimit(t *testing.T) {
	var s PriorityScheduler
	s.KeepTurn(repository.RankLow)
	s.Split([repository.Ranks]int{repository.RankHigh: 99}, 99, nil)
	got := s.Split([repository.Ranks]int{repository.RankHigh: 9, repository.RankLow: 9}, 9, nil)
	if got[0] != (PriorityShare{repository.RankLow, 1}) {
		t.Fatalf("shares: %v", got)
	}
}

package inflight

import (
	"slices"
	"testing"
)

// recordingSink records each call's results.
type recordingSink struct{ calls [][]int }

func (s *recordingSink) Results(rs []int) { s.calls = append(s.calls, slices.Clone(rs)) }

// Each sink receives its results in order and in one call, whatever the number of sinks.
func TestAnswersGoInOneCall(t *testing.T) {
	for _, n := range []int{1, maxScannedSinks - 1, maxScannedSinks, maxScannedSinks + 1, 5 * maxScannedSinks} {
		var g Gatherer[*recordingSink, int]
		for round := range 3 {
			sinks := make([]recordingSink, n)
			for i := range 3 * n {
				*g.Next(&sinks[i%n]) = i
			}
			g.Flush()
			for i, s := range sinks {
				if want := []int{i, i + n, i + 2*n}; len(s.calls) != 1 || !slices.Equal(s.calls[0], want) {
					t.Fatalf("%d sinks, round %d: sink %d got %v, want %v in one call", n, round, i, s.calls, want)
				}
			}
		}
	}
}

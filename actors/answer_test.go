package actors

import "testing"

// countingSink counts its calls and results.
type countingSink struct{ calls, results int }

func (s *countingSink) Results(rs []PublishResult) {
	s.calls++
	s.results += len(rs)
}

// However many streams an entry answers, each gets its results in one call.
func TestAnswersGoInOneCall(t *testing.T) {
	for _, n := range []int{1, linearSearchSinks - 1, linearSearchSinks, linearSearchSinks + 1, 5 * linearSearchSinks} {
		var a resultGatherer
		sinks := make([]countingSink, n)
		for round := range 3 {
			for i := range 4 * n {
				a.next(&sinks[i*7%n]).Index = uint64(i)
			}
			a.flush()
			for i := range sinks {
				if sinks[i].calls != round+1 {
					t.Fatalf("%d sinks, round %d: sink %d was called %d times", n, round, i, sinks[i].calls)
				}
			}
		}
		total := 0
		for i := range sinks {
			total += sinks[i].results
		}
		if total != 12*n {
			t.Errorf("%d sinks got %d results, want %d", n, total, 12*n)
		}
	}
}

package lease

import "github.com/waystation/waystation/actors/repository"

// strides is how far a lane of each priority puts its next one off: where all three
// have lanes that wait, of 21 lanes 16 are high, 4 normal and 1 low.
var strides = [repository.Ranks]uint64{repository.RankHigh: 1, repository.RankNormal: 4, repository.RankLow: 16}

// Portion is how many lanes of a priority are to be served.
type Portion struct {
	Rank  repository.Rank
	Lanes int
}

// Turns shares lanes out among the priorities, so that the higher ones get by far
// the most and none gets nothing. It is fair queueing: each priority has a time at
// which its next lane is due, and the earliest has its turn. Who has nothing to do
// saves nothing up. The zero value is ready.
type Turns struct {
	virtualTime uint64
	due         [repository.Ranks]uint64
	backlogged  [repository.Ranks]bool // had something to do when it was last looked at
}

// Split appends whose the next lanes are, want in all, in the order of their first
// turns. ready is how many lanes each priority has.
func (t *Turns) Split(ready [repository.Ranks]int, want int, dst []Portion) []Portion {
	first := len(dst)
	for range want {
		r, ok := t.next(&ready)
		if !ok {
			break
		}
		ready[r]--
		at := first
		for at < len(dst) && dst[at].Rank != r {
			at++
		}
		if at == len(dst) {
			dst = append(dst, Portion{Rank: r})
		}
		dst[at].Lanes++
	}
	return dst
}

func (t *Turns) next(ready *[repository.Ranks]int) (first repository.Rank, ok bool) {
	for r := range repository.Rank(repository.Ranks) {
		if ready[r] <= 0 {
			t.backlogged[r] = false
			continue
		}
		if !t.backlogged[r] {
			t.backlogged[r], t.due[r] = true, max(t.due[r], t.virtualTime+strides[r])
		}
		if !ok || t.due[r] < t.due[first] {
			first, ok = r, true
		}
	}
	if ok {
		t.virtualTime = t.due[first]
		t.due[first] += strides[first]
	}
	return first, ok
}

// Return gives a priority its turn back, one of whose lanes was taken and not served:
// it is next, and no more than that.
func (t *Turns) Return(r repository.Rank) {
	t.due[r] = max(t.due[r], t.virtualTime+strides[r]) - strides[r]
	t.backlogged[r] = true
}

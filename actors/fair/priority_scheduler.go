package fair

import "github.com/waystation/waystation/actors/repository"

// strides is the virtual time that one lane of each priority costs. If all three have ready lanes,
// 16 of 21 lanes are high, 4 normal and 1 low.
var strides = [repository.Priorities]uint64{repository.PriorityHigh: 1, repository.PriorityNormal: 4, repository.PriorityLow: 16}

// PriorityShare is how many lanes of one priority to serve.
type PriorityShare struct {
	Priority repository.Priority
	Lanes    int
}

// PriorityScheduler shares lanes among the priorities by weighted fair queueing, so that higher priorities get
// most lanes and none starves. Each priority has a virtual time at which its next lane is due, and
// the earliest is served. An idle priority accumulates no credit. The zero value is ready for use.
type PriorityScheduler struct {
	virtualTime uint64
	due         [repository.Priorities]uint64
	backlogged  [repository.Priorities]bool // the priority had ready lanes at the last check
	kept        [repository.Priorities]bool // the priorities whose next turn KeepTurn has preserved
}

// Split divides the next want lanes among the priorities, and appends the shares to dst in the
// order of their first turns. ready is the number of ready lanes of each priority.
func (t *PriorityScheduler) Split(ready [repository.Priorities]int, want int, dst []PriorityShare) []PriorityShare {
	first := len(dst)
	for range want {
		r, ok := t.takeTurn(&ready)
		if !ok {
			break
		}
		ready[r]--
		at := first
		for at < len(dst) && dst[at].Priority != r {
			at++
		}
		if at == len(dst) {
			dst = append(dst, PriorityShare{Priority: r})
		}
		dst[at].Lanes++
	}
	return dst
}

func (t *PriorityScheduler) takeTurn(ready *[repository.Priorities]int) (first repository.Priority, ok bool) {
	for r := range repository.Priority(repository.Priorities) {
		if ready[r] <= 0 {
			t.backlogged[r] = false
			continue
		}
		if t.kept[r] {
			t.backlogged[r], t.due[r] = true, max(t.due[r], t.virtualTime)
		} else if !t.backlogged[r] {
			t.backlogged[r], t.due[r] = true, max(t.due[r], t.virtualTime+strides[r])
		}
		if !ok || t.due[r] < t.due[first] {
			first, ok = r, true
		}
	}
	if ok {
		t.virtualTime, t.kept[first] = t.due[first], false
		t.due[first] += strides[first]
	}
	return first, ok
}

// Refund returns a turn to a priority whose lane was taken but not served. Refunds do not accumulate: at best, the priority is served next.
func (t *PriorityScheduler) Refund(r repository.Priority) {
	t.due[r] = max(t.due[r], t.virtualTime+strides[r]) - strides[r]
	t.backlogged[r] = true
}

// KeepTurn preserves a priority's next turn while a group limit delays its lanes. Such lanes do not count as ready, so without this call
// the priority would lose its turn. The partition would then return the loan for those lanes unused.
func (t *PriorityScheduler) KeepTurn(r repository.Priority) { t.kept[r] = true }

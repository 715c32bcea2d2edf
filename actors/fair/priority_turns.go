package fair

import "github.com/waystation/waystation/actors/repository"

// priorityTurns divides a group's limits among the priorities, 16 : 4 : 1 by cost. The most urgent packet goes first. Its cost
// earns credit for each lower priority that waits. A lower priority has the turn once its credit covers its next packet.
//
// So an urgent packet does not wait while budget is saved for a lower priority, unless that priority has the turn. Weighted fair
// queueing was rejected, because it lets cheap packets pass a more urgent, expensive one. The zero value is ready for use.
type priorityTurns struct {
	credit [repository.Priorities]int64 // in cost times stride
	// waitedPeriods is how long each priority has waited for budget since its last turn. Unused budget earns no credit, so a few urgent
	// packets could delay an expensive one for thousands of periods. Therefore a priority also has the turn after as many periods as its
	// stride. In that time, urgent packets that used the whole budget would have earned enough credit for any packet.
	waitedPeriods [repository.Priorities]float64
	// stagger, from 0 to 1, is subtracted from a packet's cost. It differs by partition, so that not all serve low priorities at once.
	stagger float64
}

// nextCosts holds the cost of each priority's next packet, or 0 if the priority has none.
type nextCosts [repository.Priorities]uint64

// mostUrgent returns the highest priority that has a packet.
func (c *nextCosts) mostUrgent() (r repository.Priority, ok bool) {
	for r := range repository.Priority(repository.Priorities) {
		if c[r] > 0 {
			return r, true
		}
	}
	return 0, false
}

// next returns the priority that goes next.
func (t *priorityTurns) next(costs *nextCosts) (r repository.Priority, ok bool) {
	first, ok := costs.mostUrgent()
	for r = first + 1; r < repository.Priorities; r++ {
		if costs[r] > 0 && t.hasTurn(r, costs[r]) {
			return r, true
		}
	}
	return first, ok
}

// hasTurn reports whether a packet of the given priority and cost goes before more urgent ones.
func (t *priorityTurns) hasTurn(r repository.Priority, cost uint64) bool {
	return float64(t.credit[r]) >= (float64(cost)-t.stagger)*float64(strides[r]) || t.isOverdue(r)
}

func (t *priorityTurns) isOverdue(r repository.Priority) bool {
	return t.waitedPeriods[r] >= float64(strides[r])
}

// charge records that packets of priority r were served at this cost. The last argument says which priorities were waiting.
func (t *priorityTurns) charge(r repository.Priority, cost uint64, waiting *nextCosts) {
	amount := int64(cost * strides[r])
	first, ok := waiting.mostUrgent()
	passed := ok && first < r
	for lower := r + 1; !passed && lower < repository.Priorities; lower++ {
		if waiting[lower] > 0 {
			t.credit[lower] += amount
		}
	}
	if t.credit[r] -= amount; !passed || t.isOverdue(r) {
		t.credit[r] = 0
	}
	t.waitedPeriods[r] = 0
}

// reset clears a priority's credit and its waiting time.
func (t *priorityTurns) reset(r repository.Priority) { t.credit[r], t.waitedPeriods[r] = 0, 0 }

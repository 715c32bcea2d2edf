package fair

import "github.com/waystation/waystation/actors/repository"

// priorityTurns divides a group's limits among the priorities, 16 : 4 : 1 by cost. The most urgent packet goes first, and earns
// credit for the less urgent priorities that wait. Such a priority has the turn once its credit covers its next packet.
//
// So a packet is not delayed by the saving for a less urgent one, until the latter has its turn. Weighted fair queueing would
// also let cheap packets pass a more urgent, expensive one. The zero value is ready for use.
type priorityTurns struct {
	credit [repository.Priorities]int64 // in cost times stride
	// stalled is how long each priority has waited for budget since its last turn, in periods. Budget that stays unused earns no
	// credit, so a few urgent packets could delay an expensive one for thousands of periods. So a priority also has the turn after
	// as many periods as its stride. By then, urgent packets that used the whole budget would have earned the credit for any packet.
	stalled [repository.Priorities]float64
	// lead brings the turns forward, by less than the cost 1. It differs between partitions, or all would serve their low priorities at once.
	lead float64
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
	return float64(t.credit[r]) >= (float64(cost)-t.lead)*float64(strides[r]) || t.isOverdue(r)
}

func (t *priorityTurns) isOverdue(r repository.Priority) bool {
	return t.stalled[r] >= float64(strides[r])
}

// take counts the cost of a priority's packets. The last argument says which priorities were waiting.
func (t *priorityTurns) take(r repository.Priority, cost uint64, among *nextCosts) {
	amount := int64(cost * strides[r])
	first, ok := among.mostUrgent()
	passed := ok && first < r
	for lower := r + 1; !passed && lower < repository.Priorities; lower++ {
		if among[lower] > 0 {
			t.credit[lower] += amount
		}
	}
	if t.credit[r] -= amount; !passed || t.isOverdue(r) {
		t.credit[r] = 0
	}
	t.stalled[r] = 0
}

// restart records that a priority is owed nothing.
func (t *priorityTurns) restart(r repository.Priority) { t.credit[r], t.stalled[r] = 0, 0 }

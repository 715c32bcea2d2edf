package groupcontrol

import (
	"context"

	"github.com/waystation/waystation/actors/repository"
)

// IsHeld reports whether a group is on hold, or is restarting gradually after a hold. If a leader does not answer, it also reads the
// local replicas.
func (c *Control) IsHeld(ctx context.Context, id repository.GroupID) (held bool) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	answers, err := c.askLeaders(ctx, id)
	for _, x := range answers {
		held = held || x.value.GetHeld()
	}
	if err == nil {
		return held
	}
	for p := range c.cfg.Layout().Live() {
		_ = c.cfg.Partition(p).View(func(m *repository.View) error { // an unreadable replica counts as not held
			here, _ := c.leader.hold(m, p, id)
			held = held || here
			return nil
		})
	}
	return held
}

// hold reads a group's hold from one partition. Only the partition that manages the group's limits knows when the gradual restart is over.
func (s *leaderService) hold(m *repository.View, p repository.PartitionID, id repository.GroupID) (held bool, untilMs int64) {
	a, _ := m.Allowance(id, s.nowMs())
	if a.Held {
		return true, a.Loan.Hold.UntilMs
	}
	return a.Loan.Hold.Trials() > 0 && p == a.Pool.HomeIn(s.layout()), 0
}

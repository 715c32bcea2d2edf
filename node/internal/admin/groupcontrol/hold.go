package groupcontrol

import (
	"context"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/feature"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Hold reports whether a group is on hold, or is restarting gradually after a hold. untilMs is the end of the hold, or 0 if
// that time has passed. If a leader does not answer, or might be too old to report holds, Hold also reads the local replicas.
func (c *Control) Hold(ctx context.Context, id repository.GroupID) (held bool, untilMs int64) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	answers, err := c.askLeaders(ctx, id)
	if err != nil || c.cfg.FeatureLevel() < feature.ResumeEndsHold {
		for p := range c.cfg.Layout().Live() {
			x := &peerv1.CountGroupResponse{}
			_ = c.cfg.Partition(p).View(func(m *repository.View) error { // an unreadable replica counts as not held
				x.Held, x.HeldUntilMs = c.leader.hold(m, p, id)
				return nil
			})
			answers = append(answers, answer[*peerv1.CountGroupResponse]{value: x})
		}
	}
	for _, x := range answers {
		held, untilMs = held || x.value.GetHeld(), max(untilMs, x.value.GetHeldUntilMs())
	}
	return held, untilMs
}

// hold reads a group's hold from one partition. Only the partition that manages the group's limits knows when the gradual restart is over.
func (s *leaderService) hold(m *repository.View, p repository.PartitionID, id repository.GroupID) (held bool, untilMs int64) {
	a, _ := m.Allowance(id, s.nowMs())
	if a.Held {
		return true, a.Loan.Hold.UntilMs
	}
	return a.Loan.Hold.Trials() > 0 && p == a.Pool.HomeIn(s.layout()), 0
}

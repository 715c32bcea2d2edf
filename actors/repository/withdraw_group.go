package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// cancelInGroup removes a packet from one group, and sets the outcome. It records the packet as skipped in that group, not as cancelled,
// because the other groups are not affected.
func (x *withdrawal) cancelInGroup(out *WithdrawOutcome) error {
	m, r, g := x.m, x.r, x.m.state.Group(x.cmd.Group)
	if err := x.find(); err != nil {
		return err
	}
	out.Seq, x.record = x.seq, record.Cancellation{}
	if g == nil || m.state.Replays(legacy.NoCancelInGroup) || g.Namespace.Cfg.ID != namespace.Of(r.ID) || !g.TakesRepo(r.ID) {
		return nil
	}
	l, err := m.state.CachedLane(g, r)
	if err != nil {
		return err
	}
	if out.Walking = g.WillMove(r, l); out.Walking {
		return nil
	}
	if err := x.leaveGroup(g); err != nil {
		return err
	}
	if !x.removed {
		earlier, found, err := m.state.ReadOutcome(g.Cfg.ID, x.cmd.Repo, x.seq, m.state.LogTimeMs)
		if out.Cancelled = found && earlier.Skipped == SkippedByCancel; out.Cancelled {
			out.Groups = []string{g.Cfg.Name}
		}
		return err
	}
	out.Cancelled, out.Groups, out.Leased = true, []string{g.Cfg.Name}, m.groupNames(x.record.Leased)
	m.eff.Results.Cancelled++
	m.storeUnprocessed(g, r, x.seqs, record.Outcome{Skipped: byte(SkippedByCancel)})
	return x.restartID()
}

// leaveGroup removes the published packet and its redriven copy from the group's lane.
func (x *withdrawal) leaveGroup(g *state.Group) error {
	for i := range x.copies {
		if c := &x.copies[i]; c.group == g.Cfg.ID {
			if err := x.removeCopy(c); err != nil {
				return err
			}
		}
	}
	if x.published.Info.Seq == 0 {
		return nil
	}
	l, waits, err := x.m.state.LoadLaneAndWaits(g, x.r, x.priority, x.seq)
	if !waits || err != nil {
		return err
	}
	if head, err := x.leaveLane(g, l, x.priority, &x.published); head || err != nil {
		return err
	}
	return x.m.takeFromLane(g, x.r, l, x.priority, []record.Packet{x.published})
}

package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// From feature.NeededStays on, a packet may stay stored long after its retention: a stateful group keeps it, or it blocks a lane. The
// sweep then handles each lane by itself, so that the other groups' packets still expire in time.
//
// In a lane that blocks at the retention, only the first packet becomes a dead letter, and the others wait behind it. When time deletes that
// dead letter, the next packet blocks the lane. So nothing is delivered until somebody decides. Yet each packet is deleted once the retention
// and the dead letters' retention have both passed for it.

// isHeld reports whether a packet waits in a lane that the sweep may not be able to remove it from.
func (m *Machine) isHeld(r *state.Repo, priority Priority, seq Seq) (bool, error) {
	if !m.state.Has(feature.NeededStays) {
		return false, nil
	}
	for _, g := range m.state.GroupsOf(r) {
		l, waits, err := m.state.LoadLaneAndWaits(g, r, priority, seq)
		if err != nil {
			return false, err
		}
		refuses := m.state.OverRetentionBytes() && m.state.OutlastsRetentionBytes(g)
		if waits && (refuses || l.BlockedSeq == seq || m.state.KeepsOrder(g, r.ID)) {
			return true, nil
		}
	}
	return false, nil
}

// sweepEachLane ends at most limit packets of a priority whose oldest packet is held. forMs is the time until the next check.
func (m *Machine) sweepEachLane(r *state.Repo, priority Priority, limit int) (ended int, forMs int64, err error) {
	forMs = m.state.NamespaceOf(r).MaxSweepDelayMs()
	for _, g := range m.state.GroupsOf(r) {
		n, ms, err := m.sweepLane(g, r, priority, limit-ended)
		if err != nil {
			return 0, 0, err
		}
		ended, forMs = ended+n, min(forMs, ms)
	}
	if m.state.OverRetentionBytes() { // moves the repository to the end of the age index, or every sweep by bytes would start with it
		forMs = int64(m.state.LimitsOf(r).RetentionMs)
	}
	return ended, forMs, nil
}

// sweepLane ends at most limit packets at the front of one lane. forMs is the time until the next check, and is never 0.
func (m *Machine) sweepLane(g *state.Group, r *state.Repo, priority Priority, limit int) (ended int, forMs int64, err error) {
	l, err := m.state.LoadLane(g, r)
	if err != nil {
		return 0, 0, err
	}
	for ; ended < limit; ended++ {
		h, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
		if err != nil || h.Info.Seq == 0 {
			return ended, g.Namespace.MaxSweepDelayMs(), err
		}
		if forMs, err = m.headStaysMs(g, r, l, priority, &h); forMs > 0 || err != nil {
			return ended, min(forMs, g.Namespace.MaxSweepDelayMs()), err
		}
		if m.blocksOnExpiry(g, r, l, priority, &h) {
			attempts := l.Heads[priority].ForPacket(h.Info.Seq)
			err = m.blockByRetention(g, r, l, priority, &h, &attempts, m.state.LogTimeMs)
		} else {
			err = m.endHead(g, r, l, priority, &h, ReasonRetention)
		}
		if err != nil {
			return ended, 0, err
		}
	}
	return ended, second, nil
}

// headStaysMs returns for how long the sweep must leave a lane's head alone. The head ends now if the result is not above 0.
func (m *Machine) headStaysMs(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, h *record.Packet) (int64, error) {
	blocks := g.BlocksAtRetention(r.ID)
	if m.state.KeepsPackets(g) || l.BlockedSeq == h.Info.Seq || blocks && l.IsHalted() {
		return g.Namespace.MaxSweepDelayMs(), nil
	}
	forMs := max(l.ExemptionMs(priority, h.Info.Seq), m.heldExemptionMs(r, h))
	if blocks && l.Token != 0 { // a lease of another priority may yet make its own packet the blocker
		forMs = max(forMs, second)
	}
	if m.state.OverRetentionBytes() && h.RedriveOf == 0 {
		if held, err := m.isHeld(r, priority, h.Info.Seq); !held || err != nil {
			return forMs, err
		}
	}
	return max(forMs, m.retainedUntilMs(g, l, priority, h)-m.state.LogTimeMs), nil
}

// blocksOnExpiry reports whether a lane's head would block the lane at the end of its retention.
func (m *Machine) blocksOnExpiry(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, h *record.Packet) bool {
	_, skipped := m.state.AfterMarks(g, r, l, priority, h, true)
	return skipped == 0 && g.BlocksAtRetention(r.ID) && !m.state.MayStopNewer(g, l, h)
}

// blockByRetention turns a lane's head into a dead letter of the given log time, which blocks the lane.
func (m *Machine) blockByRetention(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, h *record.Packet, attempts *record.HeadAttempts, atMs int64) error {
	l.BlockedSeq, l.BlockedPriority, l.Dirty = h.Info.Seq, priority, true
	m.touchLane(g, r, l)
	m.state.NoteSuspect(g.Cfg.ID, r.ID, state.LastingSuspect)
	return m.addDeadLetterAt(g, r, priority, h, ReasonRetention, attempts, atMs)
}

// passBlockOn lets the oldest waiting packet block a lane whose blocker time has just deleted. It first deletes at most limit packets that
// would be deleted as dead letters at once.
func (m *Machine) passBlockOn(g *state.Group, r *state.Repo, l *state.Lane, deleted Seq, limit int) (dropped int, err error) {
	for ; ; dropped++ {
		h, priority, err := m.oldestHead(g, r, l)
		if err != nil || h.Info.Seq == 0 || !m.blocksOnExpiry(g, r, l, priority, &h) {
			return dropped, err
		}
		atMs := min(m.retainedUntilMs(g, l, priority, &h), m.state.LogTimeMs)
		if dropped >= limit || atMs+int64(m.state.Cfg.DeadRetentionMs) > m.state.LogTimeMs {
			attempts := l.Heads[priority].ForPacket(h.Info.Seq)
			attempts.Failures = attempts.Failures.Add(Failure{
				AtMs:  m.state.LogTimeMs,
				Error: fmt.Sprintf("it waited behind packet %d, which was deleted unprocessed after the --dead-retention: redrive it to continue without the deleted packets", deleted),
			})
			return dropped, m.blockByRetention(g, r, l, priority, &h, &attempts, atMs)
		}
		m.dropExpired(g, r, &h)
		if err := m.advanceCursor(g, r, l, priority, h.Info.Seq); err != nil {
			return dropped, err
		}
	}
}

// oldestHead returns the lane's waiting packet with the lowest sequence. The sequence is 0 if nothing waits.
func (m *Machine) oldestHead(g *state.Group, r *state.Repo, l *state.Lane) (oldest record.Packet, at Priority, err error) {
	for priority := range Priority(Priorities) {
		h, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
		if err != nil {
			return oldest, at, err
		}
		if h.Info.Seq != 0 && (oldest.Info.Seq == 0 || h.Info.Seq < oldest.Info.Seq) {
			oldest, at = h, priority
		}
	}
	return oldest, at, nil
}

// unblockByDecision unblocks a lane because somebody has redriven, discarded, cancelled or superseded its blocker. That restarts the retention
// of the packets behind the blocker. Otherwise the next of them would block the lane again before a worker has it.
func (m *Machine) unblockByDecision(g *state.Group, r *state.Repo, l *state.Lane) {
	l.BlockedSeq, l.Dirty = 0, true
	if g.BlocksAtRetention(r.ID) {
		l.UnblockedMs = m.state.LogTimeMs
	}
}

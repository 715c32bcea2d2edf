package repository

import (
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// maxEarlierSeqs limits the sequences that are remembered of a repeatedly redriven packet.
const maxEarlierSeqs = 15

// earlierSeqsOf lists the sequences that a dead letter had before its current one, newest first.
func (m *Machine) earlierSeqsOf(dead *record.Dead) []Seq {
	if dead.RedriveOf == 0 {
		return nil
	}
	list := append([]Seq{dead.RedriveOf}, dead.EarlierSeqs[:min(len(dead.EarlierSeqs), maxEarlierSeqs-1)]...)
	if len(dead.EarlierSeqs) >= maxEarlierSeqs && !m.state.Replays(legacy.NoOriginalSeq) {
		list[maxEarlierSeqs-1] = dead.EarlierSeqs[maxEarlierSeqs-1] // keep the original sequence: other groups know only that one
	}
	return list
}

// redriveToTail queues a dead letter at the end of its lane, under a new sequence.
func (m *Machine) redriveToTail(g *state.Group, r *state.Repo, l *state.Lane, dead *record.Dead, redriveOf Seq) {
	r.LastSeq = max(r.LastSeq, state.SeqFloor(m.index)) + 1
	x := record.Redriven{
		Seq: r.LastSeq, RedriveOf: redriveOf, AcceptedMs: m.state.LogTimeMs, Ref: dead.Ref,
		DeadlineMs:  m.state.LogTimeMs + int64(g.Namespace.Limits.RetentionMs),
		EarlierSeqs: m.earlierSeqsOf(dead),
	}
	if dead.DeliverAtMs > m.state.LogTimeMs {
		x.DeliverAtMs = dead.DeliverAtMs
		l.DelayedRedriven++
	}
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.setNew(m.state.Keys.Redriven(g.Cfg.ID, r.ID, dead.Priority, x.Seq), m.vbuf)
	m.eff.setNew(m.state.Keys.Deadline(x.DeadlineMs, r.ID, dead.Priority, x.Seq), nil)
	m.addPayloadRef(&x.Ref, record.PayloadRedriven, g.Cfg.ID, r.ID, x.Seq)
	m.rememberRedrive(r, &x)
	l.Redriven[dead.Priority]++
	l.Missed = min(l.Missed, record.FirstSeq(x.RedriveOf, x.EarlierSeqs)-1) // it will be leased under its new sequence
	l.Dirty = true
	m.addWaiting(g, dead.Priority, 1)
	m.updateTakers(g, r, l)
	m.touchRepo(r)
	m.touchLane(g, r, l)
}

// deleteRedriven deletes a redriven packet, and its payload if that was the last reference.
func (m *Machine) deleteRedriven(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, x *record.Redriven) {
	m.eff.delete(m.state.Keys.Redriven(g.Cfg.ID, r.ID, priority, x.Seq))
	m.eff.delete(m.state.Keys.Deadline(x.DeadlineMs, r.ID, priority, x.Seq))
	m.dropPayloadRef(&x.Ref, record.PayloadRedriven, g.Cfg.ID, r.ID, x.Seq)
	l.Redriven[priority]--
	if x.DeliverAtMs != 0 {
		l.DelayedRedriven--
	}
	l.Dirty = true
}

// redrivenPageSize is how many redriven packets one scan reads: the default size of a batch.
const redrivenPageSize = 32

// deleteRedrivenThrough deletes the lane's redriven packets up to the sequence to. A redriven
// packet gets a sequence above all cursors, so the scan starts at the cursor. Below the cursor
// there are only tombstones, one for each earlier redrive.
func (m *Machine) deleteRedrivenThrough(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, to Seq) (passed uint64, err error) {
	for after := l.Cursors[priority]; after < to && l.Redriven[priority] > 0; {
		limit := int(min(uint64(to-after), redrivenPageSize)) // n sequences hold at most n packets
		list, err := m.state.ListRedriven(g, r, priority, after, limit)
		if err != nil {
			return passed, err
		}
		for i := range list {
			if list[i].Seq > to {
				return passed, nil
			}
			m.deleteRedriven(g, r, l, priority, &list[i])
			after = list[i].Seq
			passed++
		}
		if len(list) < limit {
			return passed, nil
		}
	}
	return passed, nil
}

// expireRedriven turns a redriven packet that is past its retention into a dead letter. If the
// packet is exempt, because it is leased or blocks its lane, keepMs is the time until the next
// check.
func (m *Machine) expireRedriven(r *state.Repo, priority Priority, seq Seq) (keepMs int64, err error) {
	for _, g := range m.state.GroupsOf(r) {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return 0, err
		}
		if l.Redriven[priority] == 0 {
			continue
		}
		x, err := m.state.LoadRedriven(g, r, priority, seq)
		if err != nil {
			return 0, err
		}
		if x == nil {
			continue
		}
		if keepMs := l.ExemptionMs(priority, seq); keepMs != 0 {
			return keepMs, nil
		}
		if keepMs := m.retentionLeftMs(g, l, priority, x); keepMs > 0 && !m.state.Replays(legacy.SweepTakesRedriven) {
			return keepMs, nil // the retention was extended, or a redrive in place has restarted it
		}
		if m.state.KeepsOrder(g, r.ID) { // at most the lane's head ends
			_, _, err := m.sweepLane(g, r, priority, 1)
			return g.Namespace.MaxSweepDelayMs(), err
		}
		return 0, m.deadLetterRedriven(g, r, l, priority, x, ReasonRetention)
	}
	return 0, m.expireRedrivenOfDeleted(r, priority, seq)
}

// expireRedrivenOfDeleted deletes a deleted group's redriven packet at the end of its retention, if
// the group's removal has not reached it yet.
func (m *Machine) expireRedrivenOfDeleted(r *state.Repo, priority Priority, seq Seq) error {
	for _, g := range m.state.DeletedGroups {
		if g.Namespace.Cfg.ID != namespace.Of(r.ID) {
			continue
		}
		x, err := m.state.LoadRedriven(g, r, priority, seq)
		if err != nil {
			return err
		}
		if x != nil {
			m.eff.delete(m.state.Keys.Redriven(g.Cfg.ID, r.ID, priority, seq))
			m.dropPayloadRef(&x.Ref, record.PayloadRedriven, g.Cfg.ID, r.ID, seq)
		}
	}
	return nil
}

// deadLetterRedriven turns a redriven packet into a dead letter, at any place in its lane.
func (m *Machine) deadLetterRedriven(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, x *record.Redriven, reason Reason) error {
	h := x.Packet()
	head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil {
		return err
	}
	attempts := l.Heads[priority].ForPacket(x.Seq)
	if err := m.addDeadLetter(g, r, priority, &h, reason, &attempts); err != nil {
		return err
	}
	if head.Info.Seq == x.Seq {
		return m.advanceCursor(g, r, l, priority, x.Seq)
	}
	m.deleteRedriven(g, r, l, priority, x)
	m.subtractWaiting(g, priority, 1)
	m.touchLane(g, r, l)
	return nil
}

// redriveInPlace restarts the retention of the dead letter that blocks a lane, and cancels its time
// to live.
func (m *Machine) redriveInPlace(g *state.Group, r *state.Repo, l *state.Lane, dead *record.Dead, seq Seq) error {
	if m.state.Replays(legacy.RedriveOnlyUnblocks) {
		return nil
	}
	x := record.InPlaceRedrive{Seq: seq, AtMs: m.state.LogTimeMs}
	if behind := l.InPlace[dead.Priority].After(seq); behind.Seq != 0 {
		x.Behind = &behind
	}
	if m.state.Replays(legacy.OneInPlace) {
		x = replayInPlace(l, dead, x)
	}
	l.InPlace[dead.Priority] = x
	if dead.RedriveOf == 0 {
		return nil
	}
	redriven, err := m.state.LoadRedriven(g, r, dead.Priority, seq)
	if err != nil || redriven == nil {
		return err
	}
	m.restartRetention(g, r, dead.Priority, redriven, m.state.LogTimeMs)
	return nil
}

// retentionExemptionMs returns for how long the lane protects a packet from the retention sweep, or
// 0.
func (m *Machine) retentionExemptionMs(r *state.Repo, l *state.Lane, priority Priority, seq Seq) int64 {
	atMs, redriven := l.RedrivenInPlaceAt(priority, seq)
	if forMs := l.ExemptionMs(priority, seq); forMs != 0 || !redriven || m.state.OverRetentionBytes() {
		return forMs
	}
	return max(atMs+int64(m.state.LimitsOf(r).RetentionMs)-m.state.LogTimeMs, 0)
}

// The retention of a published packet is checked against the current setting. A redriven packet has a stored deadline instead. So
// housekeeping recomputes all these deadlines when a retention setting changes. A task record stores the key at which this work
// continues.

// restartRetention sets a redriven packet's deadline to the given log time plus the retention.
func (m *Machine) restartRetention(g *state.Group, r *state.Repo, priority Priority, x *record.Redriven, fromMs int64) {
	m.eff.delete(m.state.Keys.Deadline(x.DeadlineMs, r.ID, priority, x.Seq))
	x.DeadlineMs = fromMs + int64(g.Namespace.Limits.RetentionMs)
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Redriven(g.Cfg.ID, r.ID, priority, x.Seq), m.vbuf)
	m.eff.set(m.state.Keys.Deadline(x.DeadlineMs, r.ID, priority, x.Seq), nil)
}

// retentionLeftMs returns the time until a redriven packet's retention ends; <= 0 means that it has ended. A longer
// retention applies at once, even if the stored deadline is not updated yet or a restore changed the setting.
func (m *Machine) retentionLeftMs(g *state.Group, l *state.Lane, priority Priority, x *record.Redriven) int64 {
	if m.state.Replays(legacy.FixedDeadlines) {
		return x.DeadlineMs - m.state.LogTimeMs
	}
	return max(x.DeadlineMs, l.RedrivenAtMs(priority, x)+int64(g.Namespace.Limits.RetentionMs)) - m.state.LogTimeMs
}

// retentionChanged starts or restarts the task that recomputes the deadlines of redriven packets.
func (m *Machine) retentionChanged() {
	if !m.state.Replays(legacy.FixedDeadlines) {
		m.eff.set(m.state.Keys.Meta(record.MetaNewRetention), nil)
	}
}

// updateRedrivenDeadlines recomputes the deadlines of further redriven packets, up to the given limit.
func (m *Machine) updateRedrivenDeadlines(limit int) error {
	task, table := state.CloneKey(m.state.Keys.Meta(record.MetaNewRetention)), state.CloneKey(m.state.Keys.Table(record.TableRedriven))
	from, pending, err := m.state.Get(task)
	if err != nil || !pending {
		return err
	}
	keys, err := m.state.ListKeys(append(state.CloneKey(table), from...), storage.PrefixEnd(table), limit+1)
	if len(keys) > limit {
		m.eff.set(task, keys[limit][len(table):])
	} else {
		m.eff.delete(task)
	}
	for i := 0; i < min(len(keys), limit) && err == nil; i++ {
		err = m.updateRedrivenDeadline(keys[i])
		m.eff.Results.WorkDone++
	}
	return err
}

func (m *Machine) updateRedrivenDeadline(key []byte) error {
	name, priority, seq, ok := record.SplitPrioritySeq(key[min(7, len(key)):])
	if !ok {
		return state.Corrupt(key, "redriven packet")
	}
	g := m.state.Group(GroupID(binary.BigEndian.Uint32(key[3:])))
	if g == nil {
		return nil // the group's removal deletes the packet
	}
	r, l, err := m.state.LoadRepoLane(g, name)
	if err != nil {
		return err
	}
	list, err := m.state.ListRedriven(g, r, priority, seq-1, 1)
	if err != nil || len(list) == 0 {
		return err
	}
	if x, fromMs := &list[0], l.RedrivenAtMs(priority, &list[0]); x.DeadlineMs != fromMs+int64(g.Namespace.Limits.RetentionMs) {
		m.restartRetention(g, r, priority, x, fromMs)
	}
	return nil
}

package repository

import (
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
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
	if len(dead.EarlierSeqs) >= maxEarlierSeqs && m.levelCorrected() {
		list[maxEarlierSeqs-1] = dead.EarlierSeqs[maxEarlierSeqs-1] // keep the original sequence: other groups know only that one
	}
	return list
}

// redriveToTail queues a dead letter at the end of its lane, under a new sequence.
func (m *Machine) redriveToTail(g *group, r *repo, l *lane, dead *record.Dead, redriveOf Seq) {
	r.LastSeq = max(r.LastSeq, seqFloor(m.index)) + 1
	x := record.Redriven{
		Seq: r.LastSeq, RedriveOf: redriveOf, AcceptedMs: m.logTimeMs, Ref: dead.Ref,
		DeadlineMs:  m.logTimeMs + int64(g.ns.limits.RetentionMs),
		EarlierSeqs: m.earlierSeqsOf(dead),
	}
	if dead.DeliverAtMs > m.logTimeMs {
		x.DeliverAtMs = dead.DeliverAtMs
		l.DelayedRedriven++
	}
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.setNew(m.keys.Redriven(g.Cfg.ID, r.id, dead.Priority, x.Seq), m.vbuf)
	m.eff.setNew(m.keys.Deadline(x.DeadlineMs, r.id, dead.Priority, x.Seq), nil)
	m.addPayloadRef(&x.Ref, record.PayloadRedriven, g.Cfg.ID, r.id, x.Seq)
	m.rememberRedrive(r, &x)
	l.Redriven[dead.Priority]++
	l.dirty = true
	m.addWaiting(g, dead.Priority, 1)
	m.updateTakers(g, r, l)
	m.touchRepo(r)
	m.touchLane(g, r, l)
}

// deleteRedriven deletes a redriven packet, and its payload if that was the last reference.
func (m *Machine) deleteRedriven(g *group, r *repo, l *lane, priority Priority, x *record.Redriven) {
	m.eff.delete(m.keys.Redriven(g.Cfg.ID, r.id, priority, x.Seq))
	m.eff.delete(m.keys.Deadline(x.DeadlineMs, r.id, priority, x.Seq))
	m.dropPayloadRef(&x.Ref, record.PayloadRedriven, g.Cfg.ID, r.id, x.Seq)
	l.Redriven[priority]--
	if x.DeliverAtMs != 0 {
		l.DelayedRedriven--
	}
	l.dirty = true
}

// redrivenPageSize is how many redriven packets one scan reads: the default size of a batch.
const redrivenPageSize = 32

// deleteRedrivenThrough deletes the lane's redriven packets up to the sequence to. A redriven
// packet gets a sequence above all cursors, so the scan starts at the cursor. Below the cursor
// there are only tombstones, one for each earlier redrive.
func (m *Machine) deleteRedrivenThrough(g *group, r *repo, l *lane, priority Priority, to Seq) (passed uint64, err error) {
	for after := l.Cursors[priority]; after < to && l.Redriven[priority] > 0; {
		limit := int(min(uint64(to-after), redrivenPageSize)) // n sequences hold at most n packets
		list, err := m.listRedriven(g, r, priority, after, limit)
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
func (m *Machine) expireRedriven(r *repo, priority Priority, seq Seq) (keepMs int64, err error) {
	for _, g := range m.groupsOf(r) {
		l, err := m.loadLane(g, r)
		if err != nil {
			return 0, err
		}
		if l.Redriven[priority] == 0 {
			continue
		}
		x, err := m.loadRedriven(g, r, priority, seq)
		if err != nil {
			return 0, err
		}
		if x == nil {
			continue
		}
		if keepMs := l.exemptionMs(priority, seq); keepMs != 0 {
			return keepMs, nil
		}
		if keepMs := m.retentionLeftMs(g, l, priority, x); keepMs > 0 && m.levelCorrected() {
			return keepMs, nil // the retention was extended, or a redrive in place has restarted it
		}
		return 0, m.deadLetterRedriven(g, r, l, priority, x, ReasonRetention)
	}
	return 0, m.expireRedrivenOfDeleted(r, priority, seq)
}

// expireRedrivenOfDeleted deletes a deleted group's redriven packet at the end of its retention, if
// the group's removal has not reached it yet.
func (m *Machine) expireRedrivenOfDeleted(r *repo, priority Priority, seq Seq) error {
	for _, g := range m.deletedGroups {
		if g.ns.Cfg.ID != namespace.Of(r.id) {
			continue
		}
		x, err := m.loadRedriven(g, r, priority, seq)
		if err != nil {
			return err
		}
		if x != nil {
			m.eff.delete(m.keys.Redriven(g.Cfg.ID, r.id, priority, seq))
			m.dropPayloadRef(&x.Ref, record.PayloadRedriven, g.Cfg.ID, r.id, seq)
		}
	}
	return nil
}

// deadLetterRedriven turns a redriven packet into a dead letter, at any place in its lane.
func (m *Machine) deadLetterRedriven(g *group, r *repo, l *lane, priority Priority, x *record.Redriven, reason Reason) error {
	h := x.Packet()
	head, err := m.nextWaiting(g, r, l, priority, l.Cursors[priority])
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
func (m *Machine) redriveInPlace(g *group, r *repo, l *lane, dead *record.Dead, seq Seq) error {
	if dead.RedriveOf == 0 || m.levelInstantMarks() {
		behind := l.InPlace[dead.Priority].After(seq)
		l.InPlace[dead.Priority] = record.InPlaceRedrive{Seq: seq, AtMs: m.logTimeMs}
		if behind.Seq != 0 && m.levelInstantMarks() {
			l.InPlace[dead.Priority].Behind = &behind
		}
	}
	if dead.RedriveOf == 0 {
		return nil
	}
	x, err := m.loadRedriven(g, r, dead.Priority, seq)
	if err != nil || x == nil {
		return err
	}
	m.restartRetention(g, r, dead.Priority, x, m.logTimeMs)
	return nil
}

// redrivenInPlaceAt returns the log time at which a waiting packet was redriven in place. ok is false for all other packets.
func (l *lane) redrivenInPlaceAt(priority Priority, seq Seq) (atMs int64, ok bool) {
	x := l.InPlace[priority].After(seq - 1)
	return x.AtMs, x.Seq == seq && seq != 0
}

func (l *lane) isRedrivenInPlace(priority Priority, seq Seq) bool {
	_, ok := l.redrivenInPlaceAt(priority, seq)
	return ok
}

// ttlExemptionMs returns for how long the lane protects a packet from its time to live, or 0.
func (l *lane) ttlExemptionMs(priority Priority, seq Seq) int64 {
	if l.isRedrivenInPlace(priority, seq) {
		return minute
	}
	return l.exemptionMs(priority, seq)
}

// retentionExemptionMs returns for how long the lane protects a packet from the retention sweep, or
// 0.
func (m *Machine) retentionExemptionMs(r *repo, l *lane, priority Priority, seq Seq) int64 {
	atMs, redriven := l.redrivenInPlaceAt(priority, seq)
	if forMs := l.exemptionMs(priority, seq); forMs != 0 || !redriven || m.overRetentionBytes() {
		return forMs
	}
	return max(atMs+int64(m.limitsOf(r).RetentionMs)-m.logTimeMs, 0)
}

// The retention of a published packet is checked against the current setting. A redriven packet has a stored
// deadline instead. So from LevelInstantMarks on, housekeeping recomputes all these deadlines when a retention
// setting changes. A task record stores the key at which this work continues.

// restartRetention sets a redriven packet's deadline to the given log time plus the retention.
func (m *Machine) restartRetention(g *group, r *repo, priority Priority, x *record.Redriven, fromMs int64) {
	m.eff.delete(m.keys.Deadline(x.DeadlineMs, r.id, priority, x.Seq))
	x.DeadlineMs = fromMs + int64(g.ns.limits.RetentionMs)
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.set(m.keys.Redriven(g.Cfg.ID, r.id, priority, x.Seq), m.vbuf)
	m.eff.set(m.keys.Deadline(x.DeadlineMs, r.id, priority, x.Seq), nil)
}

// redrivenAtMs returns when a packet was last redriven.
func (l *lane) redrivenAtMs(priority Priority, x *record.Redriven) int64 {
	if atMs, ok := l.redrivenInPlaceAt(priority, x.Seq); ok {
		return atMs
	}
	return x.AcceptedMs
}

// retentionLeftMs returns the time until a redriven packet's retention ends; <= 0 means that it has ended. A longer
// retention applies at once, even if the stored deadline is not updated yet or a restore changed the setting.
func (m *Machine) retentionLeftMs(g *group, l *lane, priority Priority, x *record.Redriven) int64 {
	if !m.levelInstantMarks() {
		return x.DeadlineMs - m.logTimeMs
	}
	return max(x.DeadlineMs, l.redrivenAtMs(priority, x)+int64(g.ns.limits.RetentionMs)) - m.logTimeMs
}

// retentionChanged starts or restarts the task that recomputes the deadlines of redriven packets.
func (m *Machine) retentionChanged() {
	if m.levelInstantMarks() {
		m.eff.set(m.keys.Meta(record.MetaNewRetention), nil)
	}
}

// updateRedrivenDeadlines recomputes the deadlines of further redriven packets, up to the given limit.
func (m *Machine) updateRedrivenDeadlines(limit int) error {
	task, table := cloneKey(m.keys.Meta(record.MetaNewRetention)), cloneKey(m.keys.Table(record.TableRedriven))
	from, pending, err := m.get(task)
	if err != nil || !pending {
		return err
	}
	keys, err := m.listKeys(append(cloneKey(table), from...), storage.PrefixEnd(table), limit+1)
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
		return corrupt(key, "redriven packet")
	}
	g := m.group(GroupID(binary.BigEndian.Uint32(key[3:])))
	if g == nil {
		return nil // the group's removal deletes the packet
	}
	r, l, err := m.loadRepoLane(g, name)
	if err != nil {
		return err
	}
	list, err := m.listRedriven(g, r, priority, seq-1, 1)
	if err != nil || len(list) == 0 {
		return err
	}
	if x, fromMs := &list[0], l.redrivenAtMs(priority, &list[0]); x.DeadlineMs != fromMs+int64(g.ns.limits.RetentionMs) {
		m.restartRetention(g, r, priority, x, fromMs)
	}
	return nil
}

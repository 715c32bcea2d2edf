package repository

import (
	"cmp"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// addDeadLetter stores a packet as a dead letter of the group. h holds the packet's attempts. The
// caller advances the cursor. A packet that a pending mark passes ends without a dead letter, unless a
// worker has failed it. An expired packet may also need none: see dropIfExpired.
func (m *Machine) addDeadLetter(g *state.Group, r *state.Repo, priority Priority, x *record.Packet, reason Reason, h *record.HeadAttempts) error {
	return m.addDeadLetterAt(g, r, priority, x, reason, h, m.state.LogTimeMs)
}

// addDeadLetterAt is addDeadLetter for a dead letter whose retention counts from the given log time.
func (m *Machine) addDeadLetterAt(g *state.Group, r *state.Repo, priority Priority, x *record.Packet, reason Reason, h *record.HeadAttempts, atMs int64) error {
	seq := x.Info.Seq
	if g.Walk != nil && (reason == ReasonExpired || reason == ReasonRetention || reason == ReasonParked) {
		if m.state.ReplayPasses(g, r.ID, x) {
			return nil
		}
		if l, err := m.state.CachedLane(g, r); err != nil || m.skipIfMarked(g, r, l, priority, x) {
			return err
		}
	}
	dropped, err := m.dropIfExpired(g, r, priority, x, reason)
	// After a seek, the packet may still have a dead letter from its earlier delivery, which the new one replaces. That cannot lose the
	// payload, because the packet itself is still stored.
	if err == nil && g.Walk != nil && g.Dead > 0 && (!dropped || m.state.Replays(legacy.ExpiryDeletesDead)) {
		err = m.deleteDeadIfAny(g, r.ID, seq)
	}
	if dropped || err != nil {
		return err
	}
	dead := record.Dead{
		Reason: reason, Priority: priority, Attempts: h.Attempts, AtMs: atMs, AcceptedMs: x.AcceptedMs,
		RedriveOf: x.RedriveOf, Ref: x.Ref, Failures: h.Failures, EarlierSeqs: x.EarlierSeqs,
	}
	if x.Info.DeliverAtMs > m.state.LogTimeMs && !m.state.Replays(legacy.RedriveDropsDelay) {
		l, err := m.state.CachedLane(g, r)
		if err != nil {
			return err
		}
		if l.EndedWait.Seq != seq {
			dead.DeliverAtMs = x.Info.DeliverAtMs
		}
	}
	m.vbuf = dead.Append(m.vbuf[:0])
	key := m.state.Keys.Dead(g.Cfg.ID, r.ID, seq)
	g.DeadFloor.NoteWrite(key)
	m.eff.set(key, m.vbuf)
	if !m.state.KeepsDeadLetter(g, r.ID, reason) {
		m.eff.set(m.state.Keys.DeadAge(atMs, g.Cfg.ID, r.ID, seq), nil)
	}
	m.addPayloadRef(&x.Ref, record.PayloadDead, g.Cfg.ID, r.ID, seq)
	m.spillSeparately(x.Ref)
	m.scheduleCheck(r)
	g.Dead++
	m.touchGroup(g)
	m.eff.Results.countEnded(g.Cfg.ID, reason, 1)
	return nil
}

// endHead turns a priority's first unsettled packet into a dead letter, with the packet's attempts. It then advances the cursor.
func (m *Machine) endHead(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, h *record.Packet, reason Reason) error {
	attempts := l.Heads[priority].ForPacket(h.Info.Seq)
	if err := m.addDeadLetter(g, r, priority, h, reason, &attempts); err != nil {
		return err
	}
	return m.advanceCursor(g, r, l, priority, h.Info.Seq)
}

// deleteDeadIfAny deletes a packet's dead letter, if it has one. It does not update the lane.
func (m *Machine) deleteDeadIfAny(g *state.Group, repo string, seq Seq) error {
	x, ok, err := m.state.LoadDead(g.Cfg.ID, repo, seq)
	if ok {
		m.deleteDeadLetter(g, repo, seq, &x)
	}
	return err
}

// deleteDeadLetter deletes a dead letter, and its payload if that was the last reference.
func (m *Machine) deleteDeadLetter(g *state.Group, repo string, seq Seq, x *record.Dead) {
	m.eff.delete(m.state.Keys.Dead(g.Cfg.ID, repo, seq))
	m.eff.delete(m.state.Keys.DeadAge(x.AtMs, g.Cfg.ID, repo, seq))
	m.dropPayloadRef(&x.Ref, record.PayloadDead, g.Cfg.ID, repo, seq)
	g.Dead -= min(1, g.Dead)
	m.touchGroup(g)
}

// sweepDead deletes at most limit dead letters that are past the dead letter retention.
func (m *Machine) sweepDead(limit int) error {
	list, err := m.listDue(record.TableDeadAge, m.state.LogTimeMs-int64(m.state.Cfg.DeadRetentionMs), limit)
	if err != nil {
		return err
	}
	for i := 0; i < len(list) && limit > 0; i++ {
		id := list[i].suffix
		name, seq, ok := record.SplitSeq(id[min(4, len(id)):])
		if !ok {
			return state.Corrupt(list[i].key, "dead letter age index")
		}
		m.eff.delete(list[i].key)
		dropped := 0
		gid := GroupID(binary.BigEndian.Uint32(id))
		if g := m.state.Group(gid); g != nil {
			dropped, err = m.expireDeadLetter(g, string(name), seq, limit-1)
		} else if g = m.state.DeletedGroup(gid); g != nil { // a deleted group's lanes need no update
			err = m.deleteDeadIfAny(g, string(name), seq)
		}
		if err != nil {
			return err
		}
		limit -= 1 + dropped
		m.eff.Results.WorkDone += 1 + dropped
	}
	return nil
}

// expireDeadLetter deletes a dead letter at the end of its retention, and at most limit packets that waited behind it: see passBlockOn.
func (m *Machine) expireDeadLetter(g *state.Group, repo string, seq Seq, limit int) (dropped int, err error) {
	x, r, l, err := m.loadDeadWithLane(g, repo, seq)
	if err != nil || x == nil || m.state.KeepsDeadLetter(g, repo, x.Reason) { // such a dead letter is from below feature.NeededStays
		return 0, err
	}
	blocked, unblockedMs := l.BlockedSeq == seq, l.UnblockedMs
	m.eff.Results.countDeleted(g.Namespace.Cfg.ID, g.Cfg.ID, DeletedDeadLetters)
	if _, err = m.discardDeadLetter(g, repo, seq); err != nil || !blocked || !g.BlocksAtRetention(repo) {
		return 0, err
	}
	l.UnblockedMs = unblockedMs // nobody has decided
	return m.passBlockOn(g, r, l, seq, limit)
}

// loadDeadWithLane loads a dead letter with its repository and lane; x is nil if there is none. If the group no longer
// blocks, the lane is unblocked first. So the outcome does not depend on how far unblockLanes has come.
func (m *Machine) loadDeadWithLane(g *state.Group, name string, seq Seq) (x *record.Dead, r *state.Repo, l *state.Lane, err error) {
	dead, ok, err := m.state.LoadDead(g.Cfg.ID, name, seq)
	if err != nil || !ok {
		return nil, nil, nil, err
	}
	r, l, err = m.loadFreedLane(g, []byte(name))
	if err == nil && g.Cfg.OrderPolicy != OrderBlock && !m.state.Replays(legacy.LateUnblocking) {
		err = m.unblockLane(g, []byte(name))
	}
	return &dead, r, l, err
}

// discardDeadLetter deletes a dead letter, and unblocks the lane if this dead letter blocks it.
func (m *Machine) discardDeadLetter(g *state.Group, repo string, seq Seq) (done bool, err error) {
	x, r, l, err := m.loadDeadWithLane(g, repo, seq)
	if err != nil || x == nil {
		return false, err
	}
	m.deleteDeadLetter(g, repo, seq, x)
	if l.BlockedSeq == seq {
		m.unblockByDecision(g, r, l)
		err = m.advanceCursor(g, r, l, l.BlockedPriority, seq)
	}
	if err != nil || m.state.Replays(legacy.LateMarks) {
		return true, err
	}
	return true, m.storeDiscarded(g, r, l, x.Packet(seq))
}

// storeDiscarded records that a packet's dead letter was discarded, so that the packet is not reported as done. It writes nothing if the
// packet has a result or waits again. If a seek or purge has also skipped the packet, that cause is recorded instead.
func (m *Machine) storeDiscarded(g *state.Group, r *state.Repo, l *state.Lane, p *record.Packet) error {
	x := PacketStatus{State: StateDone, Seq: publishedSeqOf(p)}
	if g.IsWalking() || m.WasSought(g.Cfg.ID) {
		if err := m.state.WaitingStatus(g, r, l, &x); err != nil || x.State == StateWaiting {
			return err
		}
	}
	if g.Walk != nil && x.Skipped == 0 {
		switch outcome, found, err := m.state.ReadOutcome(g.Cfg.ID, []byte(r.ID), x.Seq, m.state.LogTimeMs); {
		case err != nil || found && (outcome.Skipped == 0 || outcome.Skipped == state.SkippedBySuccessor):
			return err
		case found:
			x.Skipped = outcome.Skipped
		}
	}
	m.storeSkipped(g, r, p, cmp.Or(x.Skipped, SkippedByDiscard))
	return nil
}

// redriveDeadLetter queues a dead letter again. If it blocks its lane, it keeps its place and its
// sequence. Otherwise it goes to the end of the lane under a new sequence.
func (m *Machine) redriveDeadLetter(g *state.Group, repo string, seq Seq) (done bool, err error) {
	x, r, l, err := m.loadDeadWithLane(g, repo, seq)
	if err != nil || x == nil {
		return false, err
	}
	if l.BlockedSeq == seq {
		if err := m.redriveInPlace(g, r, l, x, seq); err != nil {
			return false, err
		}
		m.unblockByDecision(g, r, l)
		l.Heads[l.BlockedPriority] = record.HeadAttempts{}
		m.touchLane(g, r, l)
	} else {
		m.redriveToTail(g, r, l, x, seq)
	}
	m.deleteDeadLetter(g, repo, seq, x)
	return true, m.forgetOutcomesOf(g, r, x.Packet(seq))
}

// The payload of a dead letter or redriven packet outlives the run in which it was published. The
// payload table records these references, so that such a payload is spilled separately and deleted
// with its last reference.

// addPayloadRef records that a dead letter or a redriven packet still needs a payload. The argument `owner` says which of the two.
func (m *Machine) addPayloadRef(ref *Ref, owner byte, g GroupID, repo string, seq Seq) {
	m.countDeadBytes(repo, int64(ref.Size()))
	m.vbuf = record.AppendU32(m.vbuf[:0], ref.Length)
	m.eff.set(m.state.Keys.Payload(ref, owner, g, repo, seq), m.vbuf)
}

// dropPayloadRef deletes a reference, and the spilled payload if it was the last one.
func (m *Machine) dropPayloadRef(ref *Ref, owner byte, g GroupID, repo string, seq Seq) {
	m.countDeadBytes(repo, -int64(ref.Size()))
	m.eff.delete(m.state.Keys.Payload(ref, owner, g, repo, seq))
	if ref.Index <= m.state.Spilled && !m.hasPayloadRef(ref) {
		m.dropSeparateSpill(ref)
	}
}

// hasPayloadRef reports whether a reference to the payload remains. After a read error it returns
// true, so that the payload is kept.
func (m *Machine) hasPayloadRef(ref *Ref) bool {
	found, err := m.state.HasPrefix(m.state.Keys.PayloadPrefix(ref))
	return found || err != nil
}

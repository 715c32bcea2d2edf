package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// storeCancelRecord writes c under the packet's sequences.
func (m *Machine) storeCancelRecord(r *repo, c *record.Cancellation, seqs []Seq) error {
	m.writeCancelRecord(r, c.Seq, c)
	for _, seq := range seqs {
		if seq == c.Seq {
			continue
		}
		old, err := m.readCancelRecord(r.id, seq)
		if err != nil {
			return err
		}
		if old.AtMs < c.AtMs { // see rememberRedrive
			m.writeCancelRecord(r, seq, &record.Cancellation{Seq: c.Seq, AtMs: c.AtMs})
		}
	}
	return nil
}

// writeCancelRecord writes c under one sequence, and schedules its deletion.
func (m *Machine) writeCancelRecord(r *repo, seq Seq, c *record.Cancellation) {
	m.vbuf = c.Append(m.vbuf[:0])
	m.eff.set(m.keys.Cancelled(r.id, seq), m.vbuf)
	m.eff.set(m.keys.Recheck(c.AtMs+int64(m.limitsOf(r).DedupWindowMs), r.id, seq), nil)
}

// rememberRedrive makes a redriven packet's sequence refer to its first one, for as long as other groups
// can have the packet or a dead letter of it. Once the redriven packet is settled, a cancel or erase by
// its sequence would otherwise find nothing.
func (m *Machine) rememberRedrive(r *repo, x *record.Redriven) {
	if m.levelManaged() {
		m.writeCancelRecord(r, x.Seq, &record.Cancellation{Seq: record.FirstSeq(x.RedriveOf, x.EarlierSeqs), AtMs: x.DeadlineMs + int64(m.cfg.DeadRetentionMs)})
	}
}

// rememberDropped records that an unsettled packet was deleted together with its group. Without this record,
// a resend would be reported as a duplicate of a processed packet, even in a new group of the same name.
func (m *Machine) rememberDropped(r *repo, seq Seq, acceptedMs int64) {
	if !m.levelCombined() || acceptedMs+m.dedupWindowMs(r.id) <= m.logTimeMs {
		return
	}
	c := record.Cancellation{Seq: seq, AtMs: acceptedMs, Dropped: true}
	if groups := m.namespaceOf(r).groups; len(groups) > 0 {
		c.LastGroup = groups[len(groups)-1].Cfg.ID
	}
	m.writeCancelRecord(r, seq, &c)
}

// rememberDroppedCopy calls rememberDropped for a dead letter or redriven packet, unless the original is still stored for new groups.
func (m *Machine) rememberDroppedCopy(name []byte, p *record.Packet) error {
	if !m.levelCombined() || m.namespace(namespace.Of(name)) == nil {
		return nil
	}
	r, err := m.loadRepo(name)
	if err != nil {
		return err
	}
	seq := publishedSeqOf(p)
	if c, err := m.readCancelRecord(r.id, seq); c.AtMs != 0 || err != nil {
		return err
	}
	stored, _, err := m.findPublished(r, seq)
	if stored.Info.Seq == 0 {
		m.rememberDropped(r, seq, p.AcceptedMs)
	}
	return err
}

// recheckCancelRecord deletes a cancellation whose dedup window has ended. The window may have been
// lengthened since the check was scheduled.
func (m *Machine) recheckCancelRecord(r *repo, seq Seq) error {
	c, err := m.readCancelRecord(r.id, seq)
	if err != nil || c.AtMs == 0 {
		return err
	}
	if until := c.AtMs + int64(m.limitsOf(r).DedupWindowMs); until > m.logTimeMs {
		m.eff.set(m.keys.Recheck(until, r.id, seq), nil)
	} else {
		m.eff.delete(m.keys.Cancelled(r.id, seq))
	}
	return nil
}

// runRechecks does the checks that are due, for about limit records.
func (m *Machine) runRechecks(limit int) error {
	list, err := m.listDue(record.TableRecheck, m.logTimeMs, limit)
	for i := 0; i < len(list) && limit > 0 && err == nil; i++ {
		var n int
		n, err = m.recheck(&list[i], limit)
		limit -= max(n, 1)
		m.eff.Results.WorkDone += max(n, 1)
	}
	return err
}

func (m *Machine) recheck(task *timeIndexRecord, limit int) (n int, err error) {
	name, seq, ok := record.SplitSeq(task.suffix)
	if !ok {
		return 0, corrupt(task.key, "recheck index")
	}
	var r *repo // nil: the namespace's removal deletes the records
	if m.namespace(namespace.Of(name)) != nil {
		if r, err = m.loadRepo(name); err != nil {
			return 0, err
		}
	}
	if seq == 0 {
		return m.pruneWaitingIDs(r, task.key, limit)
	}
	if m.eff.delete(task.key); r == nil {
		return 1, nil
	}
	return 1, m.recheckCancelRecord(r, seq)
}

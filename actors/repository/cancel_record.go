package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// storeCancelRecord writes c under the packet's sequences.
func (m *Machine) storeCancelRecord(r *state.Repo, c *record.Cancellation, seqs []Seq) error {
	m.writeCancelRecord(r, c.Seq, c)
	for _, seq := range seqs {
		if seq == c.Seq {
			continue
		}
		old, err := m.state.ReadCancelRecord(r.ID, seq)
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
func (m *Machine) writeCancelRecord(r *state.Repo, seq Seq, c *record.Cancellation) {
	m.scheduleCheck(r)
	m.vbuf = c.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Cancelled(r.ID, seq), m.vbuf)
	m.eff.set(m.state.Keys.Recheck(c.AtMs+int64(m.state.LimitsOf(r).DedupWindowMs), r.ID, seq), nil)
}

// rememberRedrive makes a redriven packet's sequence refer to its first one, for as long as other groups
// can have the packet or a dead letter of it. Once the redriven packet is settled, a cancel or erase by
// its sequence would otherwise find nothing.
func (m *Machine) rememberRedrive(r *state.Repo, x *record.Redriven) {
	if m.state.Replays(legacy.NoWithdrawals) {
		return
	}
	m.writeCancelRecord(r, x.Seq, &record.Cancellation{Seq: record.FirstSeq(x.RedriveOf, x.EarlierSeqs), AtMs: x.DeadlineMs + int64(m.state.Cfg.DeadRetentionMs)})
}

// rememberDropped records that an unsettled packet was deleted together with its group. Without this record,
// a resend would be reported as a duplicate of a processed packet, even in a new group of the same name.
func (m *Machine) rememberDropped(r *state.Repo, seq Seq, acceptedMs int64) {
	if m.state.Replays(legacy.NoDroppedRecords) || acceptedMs+m.state.DedupWindowMs(r.ID) <= m.state.LogTimeMs {
		return
	}
	c := record.Cancellation{Seq: seq, AtMs: acceptedMs, Dropped: true}
	if groups := m.state.NamespaceOf(r).Groups; len(groups) > 0 {
		c.LastGroup = groups[len(groups)-1].Cfg.ID
	}
	m.writeCancelRecord(r, seq, &c)
}

// rememberDroppedCopy records that a dead letter or redriven packet was deleted with its group, unless the original is still stored.
func (m *Machine) rememberDroppedCopy(name []byte, p *record.Packet) error {
	if m.state.Replays(legacy.NoDroppedRecords) || m.state.Namespace(namespace.Of(name)) == nil {
		return nil
	}
	r, err := m.state.LoadRepo(name)
	if err != nil {
		return err
	}
	seq := publishedSeqOf(p)
	if c, err := m.state.ReadCancelRecord(r.ID, seq); c.AtMs != 0 || err != nil {
		return err
	}
	stored, _, err := m.state.FindPublished(r, seq)
	if stored.Info.Seq == 0 {
		m.rememberDropped(r, seq, p.AcceptedMs)
	}
	return err
}

// recheckCancelRecord deletes a cancellation whose dedup window has ended. The window may have been
// lengthened since the check was scheduled.
func (m *Machine) recheckCancelRecord(r *state.Repo, seq Seq) error {
	c, err := m.state.ReadCancelRecord(r.ID, seq)
	if err != nil || c.AtMs == 0 {
		return err
	}
	if until := c.AtMs + int64(m.state.LimitsOf(r).DedupWindowMs); until > m.state.LogTimeMs {
		m.eff.set(m.state.Keys.Recheck(until, r.ID, seq), nil)
	} else {
		m.eff.delete(m.state.Keys.Cancelled(r.ID, seq))
	}
	return nil
}

// runRechecks does the checks that are due, for about limit records.
func (m *Machine) runRechecks(limit int) error {
	list, err := m.listDue(record.TableRecheck, m.state.LogTimeMs, limit)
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
		return 0, state.Corrupt(task.key, "recheck index")
	}
	var r *state.Repo // nil: the namespace's removal deletes the records
	if m.state.Namespace(namespace.Of(name)) != nil {
		if r, err = m.state.LoadRepo(name); err != nil {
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

package repository

import "encoding/binary"

// renewed is the packet of a priority that was redriven in its place, and when: it is the first one that waits there.
// Its times to live are over and count no more, and its retention begins anew, as for a packet that is redriven at the
// lane's end.
type renewed struct {
	seq  Seq // 0: none
	atMs int64
}

// renew gives the dead letter that holds a lane the times of another life.
func (m *Machine) renew(g *group, r *repo, l *lane, dead *deadRecord, seq Seq) error {
	if dead.of == 0 {
		l.renewed[dead.rank] = renewed{seq, m.logTimeMs}
		return nil
	}
	list, err := m.redriven(g, r, dead.rank, seq-1, 1)
	if err != nil || len(list) == 0 || list[0].seq != seq {
		return err
	}
	x := &list[0]
	m.eff.delete(m.keyDeadline(x.deadlineMs, r.id, dead.rank, seq))
	x.deadlineMs = m.logTimeMs + int64(m.cfg.RetentionMs)
	m.vbuf = x.append(m.vbuf[:0])
	m.eff.set(m.keyAgain(g.cfg.ID, r.id, dead.rank, seq), m.vbuf)
	m.eff.set(m.keyDeadline(x.deadlineMs, r.id, dead.rank, seq), nil)
	return nil
}

// renews says whether the packet was redriven in its place.
func (l *lane) renews(rank Rank, seq Seq) bool { return l.renewed[rank].seq == seq && seq != 0 }

// outlives says for how long, in milliseconds, a packet must not expire because of the lane; 0: it may.
func (l *lane) outlives(rank Rank, seq Seq) int64 {
	if l.renews(rank, seq) {
		return minute
	}
	return l.exempts(rank, seq)
}

// retains says for how long, in milliseconds, the retention must not end a packet because of the lane; 0: it may.
func (m *Machine) retains(l *lane, rank Rank, seq Seq) int64 {
	if forMs := l.exempts(rank, seq); forMs != 0 || !l.renews(rank, seq) || m.overBytes() {
		return forMs
	}
	return max(l.renewed[rank].atMs+int64(m.cfg.RetentionMs)-m.logTimeMs, 0)
}

// Flags of what ends a lane's record. Builds that do not know them ignore it.
const (
	endDelayed = 1 << 0
	endRenewed = 1 << 1 // shifted by the rank
	endWorker  = 1 << 4
)

// appendEnd ends a lane's record with its optional parts.
func (l *lane) appendEnd(b []byte) []byte {
	flags := byte(0)
	if l.delayed != 0 {
		flags |= endDelayed
	}
	for k := range l.renewed {
		if l.renewed[k].seq != 0 {
			flags |= endRenewed << k
		}
	}
	if l.worker != nil {
		flags |= endWorker
	}
	if flags == 0 {
		return b
	}
	b = append(b, flags)
	if l.delayed != 0 {
		b = binary.AppendUvarint(b, l.delayed)
	}
	for k := range l.renewed {
		if x := &l.renewed[k]; x.seq != 0 {
			b = binary.AppendUvarint(b, uint64(x.seq))
			b = binary.AppendUvarint(b, uint64(x.atMs))
		}
	}
	if l.worker != nil {
		b = binary.AppendUvarint(l.worker.append(b), uint64(l.leasedMs))
	}
	return b
}

func (l *lane) decodeEnd(d *decoder) {
	if !d.more() {
		return
	}
	flags := d.byte()
	if flags&endDelayed != 0 {
		l.delayed = d.uvarint()
	}
	for k := range l.renewed {
		if flags&(endRenewed<<k) != 0 {
			l.renewed[k] = renewed{Seq(d.uvarint()), int64(d.uvarint())}
		}
	}
	if flags&endWorker != 0 {
		w := d.worker()
		l.worker, l.leasedMs = &w, int64(d.uvarint())
	}
}

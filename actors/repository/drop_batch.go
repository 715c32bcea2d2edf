package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// dropBatch collects packets of one repository and priority that a command removes from the middle
// of runs. A run may have thousands of packets and is rewritten as a whole, so they are removed
// together.
type dropBatch struct {
	r        *state.Repo
	priority Priority
	seqs     []Seq
}

func (d *dropBatch) add(r *state.Repo, priority Priority, seq Seq) {
	d.r, d.priority = r, priority
	d.seqs = append(d.seqs, seq)
}

// flushDropsUnless flushes the batch unless it is for this repository and priority.
func (m *Machine) flushDropsUnless(d *dropBatch, r *state.Repo, priority Priority) error {
	if d.r == r && d.priority == priority {
		return nil
	}
	return m.flushDrops(d)
}

// flushDrops removes the collected packets. Call it before any search for the next packet of their
// priority.
func (m *Machine) flushDrops(d *dropBatch) error {
	slices.Sort(d.seqs)
	for rest := d.seqs; len(rest) > 0; {
		n, err := m.dropFromRun(d.r, d.priority, rest)
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	d.seqs = d.seqs[:0]
	return nil
}

// dropFromRun removes packets from the run that holds seqs[0], and returns how many of seqs it
// consumed.
func (m *Machine) dropFromRun(r *state.Repo, priority Priority, seqs []Seq) (n int, err error) {
	w := m.state.IterateRuns(r, nil, priority, seqs[0])
	x, err := w.Next()
	if err != nil || x == nil {
		return len(seqs), err
	}
	first := r.Priorities[priority].First
	rest := *x
	rest.Packets = make([]record.RunPacket, 0, len(x.Packets))
	var dropped state.PacketTotals
	wasFirst := false
	for _, it := range x.Packets[x.IndexAbove(first-1):] {
		for n < len(seqs) && seqs[n] < it.Seq {
			n++
		}
		if n == len(seqs) || seqs[n] != it.Seq {
			rest.Packets = append(rest.Packets, it)
			continue
		}
		n++
		m.dropDeadline(r, priority, &it)
		dropped.Add(&it)
		wasFirst = wasFirst || it.Seq == first
	}
	if dropped.Packets == 0 {
		return max(n, 1), nil
	}
	m.dropRunCaches(r, priority)
	m.removeRun(r, priority, x)
	if len(rest.Packets) > 0 {
		m.storeRun(r, priority, &rest)
		m.rewrittenPackets += len(rest.Packets)
	} else {
		m.dropSpill(x)
	}
	m.subtractRetained(r, priority, dropped)
	if wasFirst {
		return n, m.updateFirst(r, priority, rest.Packets)
	}
	return n, nil
}

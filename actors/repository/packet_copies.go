package repository

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// packetCopies describes all records of one packet, in all groups.
type packetCopies struct {
	seq       Seq           // under which it was published
	seqs      []Seq         // all its known sequences, sorted
	published record.Packet // its sequence is 0 if the packet is no longer in a run
	priority  Priority      // of published
	copies    []packetCopy  // the dead letters come first
}

// packetCopy is a dead letter or a redriven packet.
type packetCopy struct {
	group    GroupID
	seq      Seq
	priority Priority
	dead     *record.Dead // exactly one of dead and redriven is set
	redriven *record.Redriven
}

func (p *packetCopies) addSeqs(list ...Seq) {
	for _, seq := range list {
		if seq != 0 {
			p.seqs = state.InsertSorted(p.seqs, seq)
		}
	}
}

// findCopies finds the records of the packet that has or had the sequence seq. ref locates its
// payload, or is zero. The payload table lists all dead letters and redriven packets of a payload.
func (m *Machine) findCopies(r *state.Repo, seq Seq, ref Ref) (p packetCopies, err error) {
	p.seq, p.seqs = seq, []Seq{seq}
	if p.published, p.priority, err = m.state.FindPublished(r, seq); err != nil {
		return p, err
	}
	if ref = cmp.Or(p.published.Ref, ref); ref == (Ref{}) {
		if ref, err = m.findMovedPayload(r, seq); err != nil || ref == (Ref{}) {
			return p, err
		}
	}
	if p.copies, err = m.listCopies(r, &ref); err != nil {
		return p, err
	}
	for _, c := range p.copies {
		if p.addSeqs(c.seq); c.dead != nil {
			p.addSeqs(append([]Seq{c.dead.RedriveOf}, c.dead.EarlierSeqs...)...)
		} else {
			p.addSeqs(append([]Seq{c.redriven.RedriveOf}, c.redriven.EarlierSeqs...)...)
		}
	}
	if p.seq = p.seqs[0]; p.seq != seq { // a redrive only raises the sequence
		p.published, p.priority, err = m.state.FindPublished(r, p.seq)
	}
	return p, err
}

// findMovedPayload returns the payload of a dead letter or redriven packet that has or had the
// sequence seq, or the zero Ref.
func (m *Machine) findMovedPayload(r *state.Repo, seq Seq) (ref Ref, err error) {
	for _, g := range m.groupsWithRecords(r) {
		if x, err := m.state.SearchDead(m.state.Scan, g, r.ID, seq, state.MaxRedrivenSearched); err != nil || x.Seq != 0 {
			return x.Ref, err
		}
		for priority := range Priority(Priorities) {
			list, err := m.state.ListRedriven(g, r, priority, seq-1, state.MaxRedrivenSearched)
			if err != nil {
				return ref, err
			}
			for i := range list {
				if x := &list[i]; x.Seq == seq || x.RedriveOf == seq || slices.Contains(x.EarlierSeqs, seq) {
					return x.Ref, nil
				}
			}
		}
	}
	return ref, nil
}

// groupsWithRecords returns the groups of a repository's namespace, including deleted ones whose
// records are still being removed.
func (m *Machine) groupsWithRecords(r *state.Repo) []*state.Group {
	ns := m.state.NamespaceOf(r)
	list := slices.Clone(ns.Groups)
	for _, g := range m.state.DeletedGroups {
		if g.Namespace == ns {
			list = append(list, g)
		}
	}
	return list
}

// listCopies reads the repository's dead letters and redriven packets that refer to a payload. Each
// group has at most one of either.
func (m *Machine) listCopies(r *state.Repo, ref *Ref) (list []packetCopy, err error) {
	prefix := m.state.Keys.PayloadPrefix(ref)
	keys, err := m.state.ListKeys(prefix, storage.PrefixEnd(prefix), math.MaxInt)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		k := key[len(prefix):] // the owner, the group, the repository and the sequence
		name, seq, ok := record.SplitSeq(k[min(5, len(k)):])
		if !ok {
			return nil, state.Corrupt(key, "payload table")
		}
		if string(name) != r.ID {
			continue // the proposer's Ref was wrong
		}
		c := packetCopy{group: GroupID(binary.BigEndian.Uint32(k[1:])), seq: seq}
		if ok, err = m.loadCopy(r, &c, k[0]); err != nil {
			return nil, err
		} else if !ok {
			return nil, state.Corrupt(key, "payload reference without its record")
		}
		list = append(list, c)
	}
	return list, nil
}

// loadCopy reads a packet's dead letter or its redriven copy into c. The argument `owner` says which of the two.
func (m *Machine) loadCopy(r *state.Repo, c *packetCopy, owner byte) (found bool, err error) {
	if owner == record.PayloadDead {
		dead, found, err := m.state.LoadDead(c.group, r.ID, c.seq)
		c.dead, c.priority = &dead, dead.Priority
		return found, err
	}
	for priority := range Priority(Priorities) {
		c.redriven, c.priority = &record.Redriven{Seq: c.seq}, priority
		if found, err := m.state.GetRecord(m.state.Keys.Redriven(c.group, r.ID, priority, c.seq), c.redriven.Decode); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

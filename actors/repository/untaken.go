package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// This file has what a publish and a sweep do with packets that no group takes. untaken.go of package state has the rule.

// noteUntaken handles a packet that was just accepted, and that no group takes.
func (b *repoPublish) noteUntaken(p *commandPacket) {
	m := b.m
	packets := m.newRuns[p.flags&record.PacketPriorityMask].Packets
	flags := &packets[len(packets)-1].Flags
	if len(p.id) > 0 && m.state.Has(feature.UntakenStays) && len(wire.ProvenanceOf(p.fields).Origin) > 0 { // every copy has an id
		*flags |= record.PacketIsCopy
	}
	if len(b.ns.Groups) > 0 && m.state.NeedsTaker(b.ns, b.r.ID, *flags) {
		m.state.SuspectUntaken(b.ns)
	} else {
		m.addSpare(b.ns, uint32(p.size))
	}
}

// noteLastGroup is called when a namespace loses its last group, so that its untaken packets keep their time.
func (m *Machine) noteLastGroup(ns *state.Namespace) {
	if m.state.Has(feature.UntakenStays) && ns.Counts.Packets() > 0 {
		ns.LastGroupMs = m.state.LogTimeMs
		m.touchNamespace(ns)
	}
}

// sweepFirst is sweepPacket for the first stored packet of a priority, and deletes the packet if it ends.
func (m *Machine) sweepFirst(r *state.Repo, priority Priority, x *record.Run, i, limit int) (ended int, nextCheckMs int64, err error) {
	h, ns := x.Packet(i), m.state.NamespaceOf(r)
	untaken, err := m.isUntaken(r, priority, &h)
	if err != nil {
		return 0, 0, err
	}
	if leftMs := m.state.UntakenUntilMs(ns, h.AcceptedMs) - m.state.LogTimeMs; untaken && leftMs > 0 && ns.HoldsUntaken(h.AcceptedMs) {
		ended, nextCheckMs, err = m.sweepBehindUntaken(r, priority, limit)
		if !m.state.OverRetentionBytes() { // otherwise every sweep by bytes would start with this repository
			recheckMs := m.state.LogTimeMs - int64(ns.Limits.RetentionMs) + min(leftMs, ns.MaxSweepDelayMs())
			nextCheckMs = min(nextCheckMs, max(h.AcceptedMs, recheckMs))
		}
		return ended, nextCheckMs, err
	}
	if ended, nextCheckMs, err = m.sweepPacket(r, priority, x, i, limit); nextCheckMs != 0 || err != nil {
		return ended, nextCheckMs, err
	}
	if untaken {
		m.eff.Results.countDeleted(ns.Cfg.ID, 0, DeletedUntaken)
	}
	if r.Priorities[priority].First <= h.Info.Seq { // no advanceCursor has deleted it
		m.dropFirst(r, priority, x, &h.Info)
	}
	return ended, 0, nil
}

func (m *Machine) isUntaken(r *state.Repo, priority Priority, x *record.Packet) (bool, error) {
	if !m.state.ExpectsTakers(m.state.NamespaceOf(r)) {
		return false, nil
	}
	c, err := m.state.ClaimsAbove(r, priority, x.Info.Seq-1)
	if err != nil {
		return false, err
	}
	return c.IsUntaken(x)
}

// sweepBehindUntaken sweeps the other packets of a priority whose first packet is untaken, and stays. Its work includes the packets
// that it has examined or rewritten.
func (m *Machine) sweepBehindUntaken(r *state.Repo, priority Priority, limit int) (work int, nextCheckMs int64, err error) {
	for work < limit {
		seq, examined, err := m.firstSweepable(r, priority, limit-work)
		if work += examined; err != nil || work == limit || seq == math.MaxUint64 {
			return work, m.state.LogTimeMs, err
		}
		x, err := m.state.ProbeRun(r, priority, seq)
		if err != nil {
			return work, 0, err
		}
		one := record.Run{Index: x.Index, AcceptedMs: x.AcceptedMs, Base: x.Base, Packets: []record.RunPacket{x.Packets[x.IndexAbove(seq-1)]}} // x is only a buffer
		untaken, err := m.isUntaken(r, priority, new(one.Packet(0)))                                                                           // if it arrived after the last group was deleted
		if err != nil {
			return work, 0, err
		}
		rewritten := m.rewrittenPackets
		ended, nextCheckMs, err := m.sweepPacket(r, priority, &one, 0, limit-work)
		if work += ended; nextCheckMs != 0 || err != nil {
			return work, nextCheckMs, err
		}
		if untaken {
			m.eff.Results.countDeleted(namespace.Of(r.ID), 0, DeletedUntaken)
		}
		if err := m.deleteUnclaimed(r, priority, []Seq{seq}); err != nil {
			return work, 0, err
		}
		work = min(work+(m.rewrittenPackets-rewritten)/state.PacketsPerRecord, limit)
	}
	return work, m.state.LogTimeMs, nil
}

// firstSweepable returns a priority's first packet that waits in a lane or could be evicted, or math.MaxUint64. If it has passed as many
// packets as the limit allows, the result is not valid, and the next call continues the search.
func (m *Machine) firstSweepable(r *state.Repo, priority Priority, limit int) (first Seq, passed int, err error) {
	ns := m.state.NamespaceOf(r)
	e := m.state.NewEviction(ns, r)
	e.Allowed = limit
	if first, err = e.Peek(priority); err != nil {
		return 0, 0, err
	}
	for _, g := range m.state.GroupsOf(r) {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return 0, 0, err
		}
		head, err := m.state.PublishedAfter(g, r, l, priority, l.Cursors[priority])
		if err != nil {
			return 0, 0, err
		}
		if head.Info.Seq != 0 {
			first = min(first, head.Info.Seq)
		}
	}
	return first, limit - e.Allowed, m.evict(e, ns) // it has chosen nothing, so this only stores the search's progress
}

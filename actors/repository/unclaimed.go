package repository

import (
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A stored packet is unclaimed if it waits in no lane. Usually the cursors show that, and
// advanceCursor deletes the packets in the pass that settles them. This file has the general case:
// some groups filter by kind, the namespace keeps settled packets, or a seek may need them again.

// advanceAndRelease is advanceCursor for the general case.
func (m *Machine) advanceAndRelease(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, to Seq) error {
	list, err := m.state.ListPublished(g, r, l, priority, l.Cursors[priority], to, math.MaxInt)
	if err != nil {
		return err
	}
	passed := uint64(0)
	for i := range list {
		if g.HasCounted(r.ID, priority, list[i].Info.Seq, list[i].Ref.Index) {
			passed++
		}
		m.deleteTaken(g, r, l, priority, list[i].Info.Seq)
	}
	sparse, more := l.IsSparse(priority), l.ByKind // such a cursor need not reach the priority's last sequence
	if !more {
		next, err := m.state.ListPublished(g, r, l, priority, to, math.MaxUint64, 1)
		if more = len(next) > 0; err != nil {
			return err
		}
	}
	if err := m.setCursor(g, r, l, priority, to, passed, more); err != nil {
		return err
	}
	m.updateTakers(g, r, l)
	return m.releasePassed(g, r, priority, list, sparse)
}

// releasePassed handles packets that have just left the group's lane. If no other group waits for a packet, it is deleted, or stays stored
// for the namespace's keep time. Set sparse if other stored packets may lie between the listed ones.
func (m *Machine) releasePassed(g *state.Group, r *state.Repo, priority Priority, list []record.Packet, sparse bool) error {
	if len(list) == 0 {
		return nil
	}
	c, err := m.state.ClaimsAbove(r, priority, list[0].Info.Seq-1)
	if err != nil {
		return err
	}
	var gone []Seq
	kept, previous, heldMs := record.KeptRange{Repo: r.ID, Priority: priority}, -1, g.Namespace.HeldFromMs(r)
	for i := range list {
		x := &list[i]
		switch claimed, err := c.Has(x.Info.Seq); {
		case err != nil:
			return err
		case claimed:
		case g.Namespace.Limits.KeepMs == 0 && x.AcceptedMs < heldMs || m.isOverdue(g.Namespace, x) && m.heldExemptionMs(r, x) == 0:
			if gone = append(gone, x.Info.Seq); g.Removal.Since != 0 && x.Info.Flags&record.PacketHasID != 0 {
				m.rememberDropped(r, x.Info.Seq, x.AcceptedMs)
			}
		default:
			adjacent := previous == i-1 && (!sparse || x.Info.Seq == kept.Last+1)
			m.extendKept(r, &kept, x.Info.Seq, adjacent)
			m.addSpare(g.Namespace, x.Info.Size())
			previous = i
		}
	}
	m.keep(r, &kept)
	return m.deleteUnclaimed(r, priority, gone)
}

// isOverdue reports whether a packet is past its own time to live or its retention.
func (m *Machine) isOverdue(ns *state.Namespace, x *record.Packet) bool {
	return x.Info.ExpireMs != 0 && x.Info.ExpireMs <= m.state.LogTimeMs || x.AcceptedMs+int64(ns.Limits.RetentionMs) <= m.state.LogTimeMs
}

// deleteUnclaimed deletes unclaimed packets, given in order. It ignores those that are not stored.
// The oldest ones of the priority go without a rewrite of their runs.
func (m *Machine) deleteUnclaimed(r *state.Repo, priority Priority, seqs []Seq) error {
	for s := &r.Priorities[priority]; len(seqs) > 0; seqs = seqs[1:] {
		if s.Count == 0 {
			return nil
		}
		w := m.state.IterateRuns(r, nil, priority, s.First)
		if seqs[0] > s.First+state.PacketsPerScan {
			w.PerScan = 1 // do not read ahead, because the scan might iterate over the tombstones of deleted runs
		}
		x, err := w.Next()
		if err != nil || x == nil {
			return err
		}
		oldest := x.Packets[x.IndexAbove(s.First-1)]
		if oldest.Seq < seqs[0] {
			break
		}
		if oldest.Seq == seqs[0] {
			m.dropFirst(r, priority, x, &oldest)
		}
	}
	return m.flushDrops(&dropBatch{r, priority, seqs})
}

// removeAndRelease takes packets out of a deleted group's lane, up to the given limit, and deletes or keeps those that no other group needs.
func (m *Machine) removeAndRelease(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, limit int) (n int, done bool, err error) {
	limit = max(limit, 1)
	list, err := m.state.ListPublished(g, r, l, priority, l.Cursors[priority], math.MaxUint64, limit)
	if err != nil {
		return 0, false, err
	}
	for ; n < len(list) && list[n].Ref.Index <= g.Removal.Since; n++ {
		l.Cursors[priority] = list[n].Info.Seq
		m.deleteTaken(g, r, l, priority, list[n].Info.Seq)
	}
	list = list[:n]
	if l.ByKind && !m.state.Replays(legacy.TakenRemain) {
		list, err = m.onlyStored(r, priority, list)
	}
	if err != nil {
		return 0, false, err
	}
	return n, n < limit, m.releasePassed(g, r, priority, list, l.IsSparse(priority))
}

// onlyStored removes the packets that are no longer stored from the list. A cancel or an expiry leaves the taken records of a
// deleted group. Releasing such a packet would end it a second time, and replace the record of why it has ended.
func (m *Machine) onlyStored(r *state.Repo, priority Priority, list []record.Packet) ([]record.Packet, error) {
	stored := list[:0]
	for _, p := range list {
		switch found, err := m.state.HasStored(r, priority, p.Info.Seq-1, p.Info.Seq); {
		case err != nil:
			return nil, err
		case found:
			stored = append(stored, p)
		}
	}
	return stored, nil
}

// A full backlog evicts its oldest unclaimed packets to make room for a new packet. A packet is unclaimed if no group takes it, or if all
// its groups have settled it. A namespace without groups evicts nothing, because all its packets wait for the first group. From
// feature.UntakenStays on, most untaken packets are exempt.

// freed sums up the chosen packets that are not deleted yet.
func (b *repoPublish) freed() state.PacketTotals {
	if b.eviction == nil {
		return state.PacketTotals{}
	}
	return b.eviction.Freed
}

// isFull reports whether the backlog limit refuses a packet, once the chosen packets are evicted.
func (b *repoPublish) isFull(length int) bool {
	freed := b.freed()
	packets, bytes := b.r.RetainedPackets()-freed.Packets, b.r.Bytes-freed.Bytes
	return packets >= b.ns.Limits.BacklogPackets || bytes+uint64(length) > b.ns.Limits.BacklogBytes && bytes > 0
}

// makeRoom reports whether a packet fits into the full backlog after evictions.
func (b *repoPublish) makeRoom(length int) (fits bool, err error) {
	m := b.m
	if m.state.Replays(legacy.NoEviction) || len(b.ns.Groups) == 0 {
		return false, nil
	}
	pending := slices.ContainsFunc(m.newRuns[:], func(x record.Run) bool { return len(x.Packets) > 0 })
	if fits, err = b.chooseEvictions(length); fits || err != nil || !pending {
		return fits, err
	}
	// The packets that this command has accepted may be unclaimed too, but the search finds only
	// stored runs.
	if err := b.evict(); err != nil {
		return false, err
	}
	if err := m.storeRuns(b.r); err != nil {
		return false, err
	}
	m.resetNewRuns()
	return b.chooseEvictions(length)
}

// chooseEvictions chooses packets until a new one fits. If all unclaimed packets together do not make
// enough room, or if Limits.DiskBytes would still refuse the packet, it chooses none.
func (b *repoPublish) chooseEvictions(length int) (fits bool, err error) {
	m := b.m
	if b.eviction == nil {
		b.eviction = m.state.NewEviction(b.ns, b.r)
	}
	e := b.eviction
	allowed := state.EvictionsPerEntry + state.EvictionsPerPacket*len(m.eff.Results.Publish) - m.examinedForEviction
	before := *e
	e.Allowed, fits = allowed, true
	for fits && err == nil && b.isFull(length) {
		fits, err = e.ChooseOldest()
	}
	m.examinedForEviction += allowed - e.Allowed
	refused := !fits && e.Allowed > 0 || fits && !b.ns.HasRoomFor(length, e.Freed.Bytes)
	if refused && e.Freed != before.Freed {
		*e = before
	}
	return fits, err
}

// evict deletes the old packets that were chosen to make room for this command's packets, if any.
func (b *repoPublish) evict() error {
	e := b.eviction
	if e == nil {
		return nil
	}
	b.eviction = nil
	b.m.eff.Results.Evicted += int(e.Freed.Packets)
	return b.m.evict(e, b.ns)
}

// evict deletes the chosen packets, and stores where the next search starts.
func (m *Machine) evict(e *state.Eviction, ns *state.Namespace) error {
	m.subtractSpare(ns, e.Freed.Bytes)
	for priority := range Priority(Priorities) {
		x := &e.Priorities[priority]
		if x.PastUntaken {
			m.setPastUntaken(e.R, priority, x.After)
		} else if t := e.R.Takers; t != nil && x.After > t.Searched[priority] {
			t.Searched[priority] = x.After
			m.touchRepo(e.R)
		}
		if err := m.deleteUnclaimed(e.R, priority, x.Chosen); err != nil {
			return err
		}
	}
	return nil
}

func (m *Machine) setPastUntaken(r *state.Repo, priority Priority, seq Seq) {
	if r.PastUntaken == nil {
		r.PastUntaken = new([Priorities]Seq)
	}
	if r.PastUntaken[priority] != seq {
		r.PastUntaken[priority] = seq
		m.touchRepo(r)
	}
}

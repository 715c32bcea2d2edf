package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// applySweep enforces retention. It ends at most limit packets and limit dead letters.
func (m *Machine) applySweep(limit int) error {
	sweep := m.sweepByAge
	if m.state.OverRetentionBytes() {
		sweep = m.sweepByBytes
	}
	if err := sweep(limit); err != nil {
		return err
	}
	return m.sweepDead(limit)
}

// sweepByAge ends the packets that are past their namespace's retention. If other namespaces are due,
// the default one gets half of the limit, so that it cannot starve them.
func (m *Machine) sweepByAge(limit int) error {
	share := limit
	if m.state.Overview.RetentionIsDue(m.state.LogTimeMs) {
		share = limit / 2
	}
	list, err := m.listAgeRecords(0, m.state.LogTimeMs-int64(m.state.DefaultNamespace.Limits.RetentionMs), share)
	if err != nil {
		return err
	}
	s, err := m.sweepAges(list, share)
	if err != nil {
		return err
	}
	used, err := m.sweepNamespaces(limit - s.used)
	m.eff.Results.WorkDone += s.used + used
	return err
}

// sweepByBytes ends the oldest packets, whatever their age and namespace.
func (m *Machine) sweepByBytes(limit int) error {
	list, err := m.listOldestAges(m.state.Stats.SweptMs, m.state.LogTimeMs, limit)
	if err != nil {
		return err
	}
	s, err := m.sweepAges(list, limit)
	if err != nil {
		return err
	}
	m.setSweepCursor(max(s.nextMs, m.state.Stats.SweptMs), s.ended > 0, s.used < limit)
	m.eff.Results.WorkDone += s.ended
	return nil
}

// sweptAges is the outcome of sweepAges. The counts are weighted: see packetWeight.
type sweptAges struct {
	used   int   // of the limit; a repository in which nothing ends counts as 1
	ended  int   // packets
	nextMs int64 // the time after the last record that was examined; 0: none was
}

// sweepAges sweeps the repositories of age index records in order, until limit is used up.
func (m *Machine) sweepAges(list []ageRecord, limit int) (s sweptAges, err error) {
	for i := 0; i < len(list) && s.used < limit; i++ {
		a := &list[i]
		s.nextMs = a.atMs + 1
		if m.state.Namespace(a.ns) == nil { // the namespace's removal deletes the packets
			s.used, a.names = s.used+countNames(a.names), nil
		}
		for len(a.names) > 0 && s.used < limit {
			name, err := a.popRepo()
			if err != nil {
				return s, err
			}
			r, err := m.state.LoadRepo(name)
			if err != nil {
				return s, err
			}
			if r.AgeIndexMs != a.atMs && m.state.MayForget(name) { // the repository was forgotten after a sweep had moved its age record
				s.used++
				continue
			}
			weight := packetWeight(m.state.GroupsOf(r))
			n, err := m.sweepRepo(r, a.atMs, max((limit-s.used)/weight, 1))
			if err != nil {
				return s, err
			}
			s.used += max(n*weight, 1)
			s.ended += n * weight
		}
		m.storeRemainingAges(a)
	}
	return s, nil
}

// setSweepCursor stores where the next sweep by bytes starts. If this sweep could end nothing,
// because the packets are leased or block their lanes, the next one starts after them. Otherwise
// they would hide all other packets from the sweep.
func (m *Machine) setSweepCursor(next int64, ended, through bool) {
	switch {
	case through || !m.state.OverRetentionBytes():
		next = 0
	case ended:
		next = m.state.Stats.SweptMs
	}
	if next != m.state.Stats.SweptMs {
		m.state.Stats.SweptMs, m.statsDirty = next, true
	}
}

// maxSweptPerRepo is how many packets of one repository a sweep by bytes ends before it turns to
// the next repository.
const maxSweptPerRepo = 64

// sweepRepo ends at most limit old packets of a repository. It then adds the repository to the age
// index again, under the time of its oldest remaining packet.
func (m *Machine) sweepRepo(r *state.Repo, at int64, limit int) (ended int, err error) {
	if m.state.OverRetentionBytes() {
		limit = min(limit, maxSweptPerRepo)
	}
	oldest := m.state.LogTimeMs
	for priority := range Priority(Priorities) {
		n, next, err := m.sweepPriority(r, priority, limit-ended)
		if err != nil {
			return 0, err
		}
		ended += n
		oldest = min(oldest, next)
	}
	m.scheduleCheck(r) // finishRepo would not find the moved age record
	r.AgeIndexMs = 0
	if r.RetainedPackets() > 0 {
		r.AgeIndexMs = oldest
		if ended == limit {
			r.AgeIndexMs = at // stopped by the limit: more may be due
		}
		m.storeAgeRecord(m.state.NamespaceOf(r), r.AgeIndexMs, record.AppendBytes(m.vbuf[:0], r.ID))
	}
	m.touchRepo(r)
	return ended, nil
}

// sweepPriority expires a priority's oldest packets, up to the given limit. It returns the time under which the repository belongs in the
// index by age. That is the log time if no packet remains, or if the limit was reached.
func (m *Machine) sweepPriority(r *state.Repo, priority Priority, limit int) (ended int, oldest int64, err error) {
	s := &r.Priorities[priority]
	if s.Count == 0 {
		return 0, m.state.LogTimeMs, nil
	}
	// Ending a packet iterates over runs too, so this iterator needs its own cache.
	w := state.RunIterator{State: &m.state, R: r, Priority: priority, Cache: &m.sweepRuns, PerScan: state.PacketsPerScan}
	w.Cache.Reset(s.First)
	for {
		x, err := w.Next()
		if err != nil || x == nil {
			return ended, m.state.LogTimeMs, err
		}
		for i := x.IndexAbove(s.First - 1); i < len(x.Packets); i++ {
			if ended == limit {
				return ended, m.state.LogTimeMs, nil
			}
			s.First = x.Packets[i].Seq // no retained packet is below it
			n, nextCheckMs, err := m.sweepFirst(r, priority, x, i, limit-ended)
			if err != nil {
				return ended, 0, err
			}
			if ended += n; nextCheckMs != 0 {
				m.touchRepo(r)
				return ended, nextCheckMs, nil
			}
		}
	}
}

// sweepPacket ends a packet that is first in all its lanes, if it is past its retention. The packet becomes
// a dead letter in each group that has not settled it. If it stays, nextCheckMs is its new time in
// the age index. Redriven packets that wait before it end first and count towards limit. If they
// use the limit up, the packet stays for the next sweep.
func (m *Machine) sweepPacket(r *state.Repo, priority Priority, x *record.Run, i, limit int) (ended int, nextCheckMs int64, err error) {
	retentionMs := int64(m.state.LimitsOf(r).RetentionMs)
	if x.AcceptedMs+retentionMs > m.state.LogTimeMs && !m.state.OverRetentionBytes() {
		return 0, x.AcceptedMs, nil
	}
	h := x.Packet(i)
	seq := h.Info.Seq
	forMs, err := m.extendedRetentionMs(r, priority, &h)
	held := false
	if forMs == 0 && err == nil {
		held, err = m.isHeld(r, priority, seq)
	}
	if held {
		ended, forMs, err = m.sweepEachLane(r, priority, limit)
	} else if forMs == 0 && err == nil {
		forMs, err = m.sweepExemptionMs(r, priority, seq)
	}
	if forMs = max(forMs, m.heldExemptionMs(r, &h)); forMs != 0 || err != nil {
		return ended, max(x.AcceptedMs, m.state.LogTimeMs-retentionMs+forMs), err
	}
	if !m.state.Replays(legacy.SweepTakesRedriven) {
		if ended, err = m.sweepRedriven(r, priority, seq, limit); err != nil || ended == limit {
			return ended, m.state.LogTimeMs, err
		}
	}
	if err := m.sweepInLanes(r, priority, &h); err != nil {
		return 0, 0, err
	}
	return ended + 1, 0, nil
}

// sweepInLanes expires a packet in every lane in which it waits. With legacy.SweepTakesRedriven it also expires the redriven packets
// ahead of that packet.
func (m *Machine) sweepInLanes(r *state.Repo, priority Priority, h *record.Packet) error {
	for _, g := range m.state.GroupsOf(r) {
		l, waits, err := m.state.LoadLaneAndWaits(g, r, priority, h.Info.Seq)
		if err != nil {
			return err
		}
		if !waits {
			continue
		}
		if _, err := m.sweepRedrivenOfLane(g, r, l, priority, h.Info.Seq, math.MaxInt); err != nil {
			return err
		}
		if err := m.endHead(g, r, l, priority, h, ReasonRetention); err != nil {
			return err
		}
	}
	return nil
}

// sweepRedriven ends at most limit redriven packets that wait before a sequence.
func (m *Machine) sweepRedriven(r *state.Repo, priority Priority, before Seq, limit int) (ended int, err error) {
	for _, g := range m.state.GroupsOf(r) {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return ended, err
		}
		n, err := m.sweepRedrivenOfLane(g, r, l, priority, before, limit-ended)
		if ended += n; err != nil {
			return ended, err
		}
	}
	return ended, nil
}

func (m *Machine) sweepRedrivenOfLane(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, before Seq, limit int) (ended int, err error) {
	if m.state.KeepsOrder(g, r.ID) { // their deadlines lead to sweepLane
		return 0, nil
	}
	for ; l.Redriven[priority] > 0 && ended < limit; ended++ {
		list, err := m.state.ListRedriven(g, r, priority, l.Cursors[priority], 1)
		if err != nil || len(list) == 0 || list[0].Seq > before {
			return ended, err
		}
		if err := m.deadLetterRedriven(g, r, l, priority, &list[0], ReasonRetention); err != nil {
			return ended, err
		}
	}
	return ended, nil
}

// sweepExemptionMs returns for how long any lane protects a packet, or a redriven packet before it,
// from the sweep. It checks only each lane's first redriven packet: a lane that protects any of
// them protects the first.
func (m *Machine) sweepExemptionMs(r *state.Repo, priority Priority, seq Seq) (forMs int64, err error) {
	exemption := func(l *state.Lane, priority Priority, seq Seq) int64 {
		return m.retentionExemptionMs(r, l, priority, seq)
	}
	if forMs, err = m.longestExemption(r, priority, seq, exemption); forMs != 0 || err != nil {
		return forMs, err
	}
	for _, g := range m.state.GroupsOf(r) {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return 0, err
		}
		if l.Redriven[priority] == 0 {
			continue
		}
		list, err := m.state.ListRedriven(g, r, priority, l.Cursors[priority], 1)
		if err != nil {
			return 0, err
		}
		if len(list) > 0 && list[0].Seq < seq {
			forMs = max(forMs, l.ExemptionMs(priority, list[0].Seq))
			if !m.state.Replays(legacy.SweepTakesRedriven) && !m.state.OverRetentionBytes() { // a redrive in place may have restarted its retention
				forMs = max(forMs, list[0].DeadlineMs-m.state.LogTimeMs)
			}
		}
	}
	return forMs, nil
}

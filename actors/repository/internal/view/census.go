package view

import (
	"bytes"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// Scope is one group, one namespace, or all.
type Scope struct {
	All       bool
	Namespace namespace.ID
	Group     record.GroupID // of that namespace; 0: all its groups
}

// GroupTotal holds the counts of a group that need no read.
type GroupTotal struct {
	ID              record.GroupID
	Name            string // stored name
	Unsettled, Dead uint64
	Counting        bool // Unsettled is not final: see [GroupProgress]
}

// GroupTotals returns the totals of the groups in scope. If the scope is all namespaces, it skips the non-default namespaces that have no
// packets and no paused group.
func (m *View) GroupTotals(scope Scope) (list []GroupTotal) {
	groups := m.state.GroupsToReport()
	if g := m.state.Group(scope.Group); g != nil {
		groups = slices.Values([]*state.Group{g})
	} else if scope.Group != 0 {
		return nil
	} else if !scope.All {
		groups = slices.Values(m.groupsIn(scope.Namespace))
	}
	for g := range groups {
		list = append(list, GroupTotal{g.Cfg.ID, g.Cfg.Name, m.unsettledTotal(g), g.Dead, !g.IsCountFinal()})
	}
	return list
}

// LeasedPackets counts the unsettled packets under the open leases of each of these groups.
func (m *View) LeasedPackets(groups []GroupTotal) (map[record.GroupID]uint64, error) {
	counts := make(map[record.GroupID]uint64, len(groups))
	for i := range groups {
		counts[groups[i].ID] = 0
	}
	var leases []Lease
	var only record.GroupID
	if len(groups) == 1 {
		only = groups[0].ID
	}
	err := m.leasesIn(m.prefixOf(record.TableLease, only), func(l Lease) bool {
		if _, wanted := counts[l.Group]; wanted {
			leases = append(leases, l)
		}
		return true
	})
	var grant GrantResult
	for i := 0; i < len(leases) && err == nil; i++ {
		_, err = m.OpenGrant(leases[i].Group, []byte(leases[i].Repo), &grant)
		counts[leases[i].Group] += uint64(len(grant.Packets))
	}
	return counts, err
}

// prefixOf returns the prefix of a group's keys in a table that is sorted by group. For group 0 it returns that of the whole table.
func (m *View) prefixOf(table byte, id record.GroupID) []byte {
	if id == 0 {
		return state.CloneKey(m.state.Keys.Table(table))
	}
	return m.state.Keys.GroupPrefix(table, id)
}

// RepoLoad is what a repository's record says about its packets.
type RepoLoad struct {
	Name          string // stored name
	Stored, Bytes uint64 // without redriven packets
	NotBeforeMs   int64  // no stored packet was accepted before this log time
	Redriven      bool   // it may also have redriven packets
	HasGroups     bool   // its namespace has a group
}

// RepoScan is the progress of a pass over the repositories that have packets. The state must not change
// during the pass. The pass for one group skips most repositories that the group does not take.
type RepoScan struct {
	Scope
	Prefix string // of the plain names; only with one namespace

	ranges   []state.KeyRange // that are left to read
	redriven map[string]bool  // nil before the first page
}

// Done reports whether the pass is complete.
func (s *RepoScan) Done() bool { return s.redriven != nil && len(s.ranges) == 0 }

// ScanRepos reads the next limit repositories of s, and visits those that have packets. visit may call
// the other queries.
func (m *View) ScanRepos(s *RepoScan, limit int, visit func(*RepoLoad) error) error {
	if s.redriven == nil {
		if err := m.beginRepoScan(s); err != nil || s.Done() {
			return err
		}
	}
	page, err := m.readRepoPage(s, limit)
	defer m.state.UseNearReader()()
	for i := 0; i < len(page) && err == nil; i++ {
		if ns := m.state.Namespace(namespace.Of(page[i].Name)); ns != nil { // otherwise it is being removed
			page[i].HasGroups = len(ns.Groups) > 0
			if page[i].NotBeforeMs <= m.state.LogTimeMs-int64(ns.Limits.RetentionMs)+ns.MaxSweepDelayMs() || m.state.Cfg.RetentionBytes != 0 {
				page[i].NotBeforeMs = 1 // the sweep may have postponed its look at a packet that is leased, blocks a lane or is retained longer
			}
			err = visit(&page[i])
		}
		m.state.Repos.Trim()
	}
	return err
}

func (m *View) beginRepoScan(s *RepoScan) error {
	switch g := m.state.Group(s.Group); {
	case g != nil:
		s.ranges = m.state.RepoRanges(g)
	case s.All:
		table := m.prefixOf(record.TableRepo, 0)
		s.ranges = []state.KeyRange{{Lower: table, Upper: storage.PrefixEnd(table)}}
	case s.Group == 0:
		lower, upper := m.repoRange(s.Namespace, s.Prefix)
		s.ranges = []state.KeyRange{{Lower: lower, Upper: upper}}
	}
	s.redriven = map[string]bool{} // the record of a repository does not show them
	return m.state.ScanPrefix(m.prefixOf(record.TableRedriven, s.Group), func(k, _ []byte) error {
		name, _, ok := record.SplitRepo(k[min(7, len(k)):])
		if !ok {
			return state.Corrupt(k, "redriven packet")
		}
		if !s.redriven[string(name)] {
			s.redriven[string(name)] = true
		}
		return nil
	})
}

func (m *View) readRepoPage(s *RepoScan, limit int) (page []RepoLoad, err error) {
	var r record.Repo
	keys := &s.ranges[0]
	err = state.ScanChecked(m.state.Reader.Scan, keys.Lower, keys.Upper, func(k, v []byte) (bool, error) {
		if limit--; limit < 0 {
			keys.Lower = bytes.Clone(k)
			return false, nil
		}
		inlineName := r.Producers.InlineName // reuse the string to save an allocation
		r = r.Emptied()
		r.Producers.InlineName = inlineName
		name, _, ok := record.SplitRepo(k[record.RepoHashOffset:])
		if !ok || r.Decode(v) != nil {
			return false, state.Corrupt(k, "repository")
		}
		if redriven := s.redriven[string(name)]; redriven || r.RetainedPackets() > 0 {
			page = append(page, RepoLoad{Name: string(name), Stored: r.RetainedPackets(), Bytes: r.Bytes, NotBeforeMs: r.AgeIndexMs, Redriven: redriven})
		}
		return true, nil
	})
	if limit >= 0 {
		s.ranges = s.ranges[1:]
	}
	return page, err
}

// RepoLoad describes one repository, as ScanRepos does.
func (m *View) RepoLoad(name string) (RepoLoad, error) {
	r, err := m.state.PeekRepo([]byte(name))
	if err != nil {
		return RepoLoad{}, err
	}
	return RepoLoad{Name: name, Stored: r.RetainedPackets(), Bytes: r.Bytes, NotBeforeMs: r.AgeIndexMs, HasGroups: len(m.groupsIn(namespace.Of(name))) > 0}, nil
}

// LaneLoad describes the unsettled packets of a lane.
type LaneLoad struct {
	Group      record.GroupID
	Unsettled  uint64
	OldestMs   int64 // log time at which the oldest packet was accepted, redriven or due; 0 if no packet is due yet
	Delayed    bool  // all packets wait for a delivery time, the debounce or the end of a back-off
	Debounced  bool  // Delayed is true, and the first packet of some priority is debounced
	BackingOff bool  // Delayed is true because of a back-off
}

// EachLaneLoad visits a repository's lanes that have unsettled packets at the log time now: that of
// one group, or all if only is 0. It may read all runs of the repository.
func (m *View) EachLaneLoad(name string, only record.GroupID, now int64, visit func(LaneLoad)) error {
	r, err := m.state.LoadRepo([]byte(name))
	if err != nil {
		return err
	}
	defer m.state.Repos.Trim()
	var counts []LaneCount
	var loads []LaneLoad
	for _, g := range m.state.GroupsOf(r) {
		if only != 0 && g.Cfg.ID != only || g.IsCountFinal() && m.unsettledTotal(g) == 0 {
			continue
		}
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return err
		}
		load, err := m.describeLane(g, r, l, now)
		if err != nil {
			return err
		}
		if load.OldestMs != 0 || load.Delayed && state.HasAnyWaiting(r, l) {
			counts, loads = append(counts, m.beginCount(g, r, l)), append(loads, load)
		}
	}
	for i := range loads { // afterwards, because Count may evict r
		for !counts[i].WaitingDone() {
			if err := m.Count(&counts[i], math.MaxInt); err != nil {
				return err
			}
		}
		loads[i].Unsettled = counts[i].Waiting
		visit(loads[i])
	}
	return nil
}

// describeLane returns a lane's load without its count.
func (m *View) describeLane(g *state.Group, r *state.Repo, l *state.Lane, now int64) (x LaneLoad, err error) {
	x.Group, x.Delayed = g.Cfg.ID, true
	for priority := range record.Priority(record.Priorities) {
		if !state.HasWaiting(r, l, priority) {
			continue
		}
		head, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
		if err != nil {
			return x, err
		}
		if due := max(head.AcceptedMs, head.Info.DeliverAtMs); head.Info.Seq != 0 && head.Info.DeliverAtMs <= now && (x.OldestMs == 0 || due < x.OldestMs) {
			x.OldestMs = due
		}
		debounceMs, err := m.state.DebouncedUntil(g, r, l, priority, head.Info.Seq, head.AcceptedMs)
		if err != nil {
			return x, err
		}
		x.Delayed, x.Debounced = x.Delayed && max(head.Info.DeliverAtMs, debounceMs) > now, x.Debounced || debounceMs > now
	}
	x.Delayed = l.Token == 0 && !l.IsHalted() && (x.Delayed || l.BackoffEndMs() > now)
	x.Debounced, x.BackingOff = x.Debounced && x.Delayed, x.Delayed && l.BackoffEndMs() > now
	return x, nil
}

// OldestStored returns the log time at which a repository's oldest stored packet was accepted, or 0.
func (m *View) OldestStored(name string) (int64, error) {
	first, err := m.Packets([]byte(name), 0, 1, nil)
	if len(first) == 0 {
		return 0, err
	}
	return first[0].AcceptedMs, err
}

// unsettledTotal returns how many packets a group has not settled.
func (m *View) unsettledTotal(g *state.Group) (sum uint64) {
	for _, n := range m.state.WaitingCounts(g) {
		sum += n
	}
	return sum
}

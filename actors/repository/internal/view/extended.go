package view

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// A packet is extended if it waits for a group from which Config.RetentionBytes takes nothing: a stateful group, one that blocks at the
// retention, or one whose time to live overrides the retention, as in a queue of SQS.

// WouldOutlastRetention reports whether a group's time to live would keep a new packet beyond the retention. The repository's name is the stored name.
func (m *View) WouldOutlastRetention(repo, kind []byte) bool {
	return slices.ContainsFunc(m.AppendTakers(nil, repo, kind), func(id record.GroupID) bool { return m.state.ExtendsRetention(m.state.Group(id)) })
}

// Extends reports whether a group's packets are extended.
func (m *View) Extends(id record.GroupID) bool {
	g := m.state.Group(id)
	return g != nil && m.state.OutlastsRetentionBytes(g)
}

// WouldExtend reports whether a new packet would be extended. The repository's name is the stored name.
func (m *View) WouldExtend(repo, kind []byte) bool {
	for _, list := range m.takerLists(repo, kind) {
		if slices.ContainsFunc(list, m.state.OutlastsRetentionBytes) {
			return true
		}
	}
	return false
}

// extendedShare is the part of Config.RetentionBytes that extended packets may use. The sweep by bytes cannot end them, so it would
// end every other packet at once if they used all.
const extendedShare = 0.75

// IsFullOfExtended reports whether the partition has no room for more extended packets. It may visit all groups.
func (m *View) IsFullOfExtended() bool { return m.FullOfExtendedBy() != "" }

// FullOfExtendedBy returns the stored name of the group with the most extended packets, or "" if the partition has room for more. The state
// counts a group's packets, but not their bytes. So it takes them to have the average size.
func (m *View) FullOfExtendedBy() (group string) {
	packets, bytes := m.Retained()
	limit := extendedShare * float64(m.state.Cfg.RetentionBytes+m.state.Stats.ExtraRetentionBytes)
	if m.state.Cfg.RetentionBytes == 0 || float64(bytes) < limit {
		return ""
	}
	x := m.countExtended()
	if float64(bytes)*float64(x.most)/float64(packets) < limit {
		return ""
	}
	return x.largest
}

// canSweepByBytes reports whether the partition exceeds Config.RetentionBytes, and may have a packet that the sweep can end.
func (m *View) canSweepByBytes() bool {
	packets, _ := m.Retained()
	return m.state.OverRetentionBytes() && m.countExtended().likely+m.state.Untaken.Packets < packets
}

// extendedCount estimates the number of extended packets from the groups' totals, which may include the same packets.
type extendedCount struct {
	most    uint64 // if no two groups wait for the same packet
	likely  uint64 // if only the groups without a filter do
	largest string // the stored name of the group with the most
}

func (m *View) countExtended() (x extendedCount) {
	var largest, unfiltered uint64
	var ns namespace.ID
	for g := range m.state.GroupsToReport() { // sorted by namespace
		if !m.state.OutlastsRetentionBytes(g) {
			continue
		}
		if g.Namespace.Cfg.ID != ns {
			ns, unfiltered = g.Namespace.Cfg.ID, 0
		}
		n := m.unsettledTotal(g)
		x.most += n
		if n > largest {
			largest, x.largest = n, g.Cfg.Name
		}
		if g.IsFiltered() {
			x.likely += n
		} else if n > unfiltered {
			x.likely += n - unfiltered
			unfiltered = n
		}
	}
	return x
}

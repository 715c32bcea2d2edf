package view

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// A packet is extended if it waits for a group whose time to live overrides the retention, as in a queue of SQS.

// WouldExtend reports whether a new packet would be extended. The repository's name is the stored name.
func (m *View) WouldExtend(repo, kind []byte) bool {
	return slices.ContainsFunc(m.AppendTakers(nil, repo, kind), func(id record.GroupID) bool { return m.state.ExtendsRetention(m.state.Group(id)) })
}

// extendedShare is the part of Config.RetentionBytes that extended packets may use. The sweep by bytes cannot end them, so it would
// end every other packet at once if they used all.
const extendedShare = 0.75

// IsFullOfExtended reports whether the partition has no room for more extended packets. The state counts a group's packets, but
// not their bytes. So it takes them to have the average size.
func (m *View) IsFullOfExtended() bool {
	packets, bytes := m.Retained()
	limit := extendedShare * float64(m.state.Cfg.RetentionBytes+m.state.Stats.ExtraRetentionBytes)
	return m.state.Cfg.RetentionBytes > 0 && float64(bytes) >= limit && float64(bytes)*float64(m.extendedPackets())/float64(packets) >= limit
}

// canSweepByBytes reports whether the partition exceeds Config.RetentionBytes, and has a packet that the sweep may end.
func (m *View) canSweepByBytes() bool {
	packets, _ := m.Retained()
	return m.state.OverRetentionBytes() && m.extendedPackets() < packets
}

// extendedPackets counts the packets that the sweep by bytes must leave alone. A packet counts once for each group that extends it.
func (m *View) extendedPackets() (n uint64) {
	for g := range m.state.BusyGroups() {
		if m.state.Has(feature.ExtendedRetention) && m.state.ExtendsRetention(g) {
			n += m.unsettledTotal(g)
		}
	}
	return n
}

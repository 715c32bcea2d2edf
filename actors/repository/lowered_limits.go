package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// This file maintains Namespace.Lowered, from which the workers' room is counted: see internal/state/workers_room.go.

// reportsDueMs is how long the other partitions may take to report their bytes under a new disk limit.
const reportsDueMs = 30_000

// isStricter reports whether a disk limit or a backlog limit is lower than before.
func isStricter(now, old *Limits) bool {
	return now.BacklogPackets < old.BacklogPackets || now.BacklogBytes < old.BacklogBytes ||
		now.DiskBytes != 0 && (old.DiskBytes == 0 || now.DiskBytes < old.DiskBytes)
}

// noteLowered records what a namespace stores, after one of its limits was lowered.
func (m *Machine) noteLowered(ns *state.Namespace) {
	if !m.state.Replays(legacy.NoLoweredLimits) {
		ns.Lowered = record.LoweredLimits{AtMs: max(m.state.LogTimeMs, 1), Packets: ns.Counts.Packets(), Bytes: limitedBytes(ns)}
		m.touchNamespace(ns)
	}
}

// noteLoweredInCluster is noteLowered for a change of the cluster's backlog limits.
func (m *Machine) noteLoweredInCluster() {
	note := func(ns *state.Namespace) {
		if ns.Counts.Packets() > 0 && !ns.IsDropped() {
			m.noteLowered(m.state.FindNamespace(ns.Cfg.ID)) // ns may be a read-only copy
		}
	}
	note(&m.state.DefaultNamespace)
	for ns := range m.state.OtherNamespaces() {
		note(ns)
	}
}

// limitedBytes is at least the amount that any limit on bytes applies to.
func limitedBytes(ns *state.Namespace) uint64 { return max(ns.UsedBytes(), ns.Counts.Bytes) }

// followReport follows a report of the other partitions' bytes. The first reports tell what those stored before the change.
func (m *Machine) followReport(ns *state.Namespace) {
	if x := &ns.Lowered; x.AtMs != 0 && m.state.LogTimeMs < x.AtMs+reportsDueMs {
		x.Bytes = max(x.Bytes, limitedBytes(ns))
	}
	m.shrinkWorkersRoom(ns)
}

// shrinkWorkersRoom lets the workers' room follow a shrinking backlog, so that it returns to its usual size.
func (m *Machine) shrinkWorkersRoom(ns *state.Namespace) {
	if x := &ns.Lowered; x.Packets > ns.Counts.Packets() || x.Bytes > limitedBytes(ns) {
		x.Packets, x.Bytes = min(x.Packets, ns.Counts.Packets()), min(x.Bytes, limitedBytes(ns))
		m.touchNamespace(ns)
	}
}

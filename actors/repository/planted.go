package repository

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// These functions are deliberate bugs for tests: each delays a write until the entry after the packet's entry.

// delayID replaces rememberID when the deliberate bug invariant.DedupApart is enabled.
func (m *Machine) delayID(repo string, id []byte, x record.ID) {
	kept := bytes.Clone(id)
	m.delayedWrites = append(m.delayedWrites, func() { m.writeID(repo, kept, x) })
}

// delayScheduleTime replaces storeScheduleTime when the deliberate bug invariant.ScheduleApart is enabled.
func (m *Machine) delayScheduleTime(id uint64, at ScheduleTime) {
	m.delayedWrites = append(m.delayedWrites, func() { m.storeScheduleTime(id, at) })
}

// makeDelayedWrites makes the writes that the previous entry has postponed.
func (m *Machine) makeDelayedWrites() {
	for _, write := range m.delayedWrites {
		write()
	}
	m.delayedWrites = nil
}

package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// adaptHoldsAndValues adapts the records that were written at feature.Superseding to the rules of feature.SupersedeByAge.
func (m *Machine) adaptHoldsAndValues() error {
	m.raiseForgottenSeq(state.SeqFloor(m.index) + unrecordedSeqs)
	for _, slot := range m.state.GroupSlots {
		g := m.state.Group(slot.ID)
		if err := m.dropHeldDelays(g); err != nil {
			return err
		}
		if m.state.Supersedes(g) {
			m.queueCompare(g, TenantScope{})
			m.touchGroup(g)
		}
	}
	return nil
}

// beginKeyEras gives a scope to the keys of all later packets. A new partition has delivered nothing yet, so its earlier packets get one too.
func (m *Machine) beginKeyEras(isNew bool) {
	era := record.KeyEra{After: m.index, Salt: uint64(m.state.LogTimeMs)}
	if isNew {
		era.After = 0
	}
	m.state.KeyEras = record.KeyEras{era}
	m.eff.set(m.state.Keys.Meta(record.MetaKeyEras), m.state.KeyEras.Append(nil))
}

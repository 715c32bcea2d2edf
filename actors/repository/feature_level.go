package repository

import "github.com/waystation/waystation/actors/repository/internal/state"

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

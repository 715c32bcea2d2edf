package repository

import "github.com/waystation/waystation/actors/repository/internal/state"

// enterLevelCombined adapts the records that were written at LevelCostly to the rules of LevelCombined.
func (m *Machine) enterLevelCombined() error {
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

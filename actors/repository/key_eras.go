package repository

import "github.com/waystation/waystation/actors/repository/internal/record"

// beginKeyEras gives a scope to the keys of all later packets. A new partition has delivered nothing yet, so its earlier packets get one too.
func (m *Machine) beginKeyEras(isNew bool) {
	era := record.KeyEra{After: m.index, Salt: uint64(m.state.LogTimeMs)}
	if isNew {
		era.After = 0
	}
	m.state.KeyEras = record.KeyEras{era}
	m.eff.set(m.state.Keys.Meta(record.MetaKeyEras), m.state.KeyEras.Append(nil))
}

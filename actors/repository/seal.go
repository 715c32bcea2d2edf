package repository

import "github.com/waystation/waystation/actors/repository/internal/record"

// AddSeal adds the command that ends the partition, so that it can be split. Every later entry is void: it changes only the applied index
// and the raft configuration. Commands in the seal's own entry are still applied, so it should have no others.
func (e *EntryBuilder) AddSeal() { e.add(cmdSeal, nil) }

func (m *Machine) applySeal() error {
	m.state.Seal = record.Seal{Index: m.index, Term: m.term}
	m.eff.set(m.state.Keys.Meta(record.MetaSealed), m.state.Seal.Append(m.vbuf[:0]))
	return nil
}

package view

import "github.com/waystation/waystation/storage"

// Sealed returns the position of the entry that has ended the partition. ok is false if there is none.
func (m *View) Sealed() (at storage.LogPosition, ok bool) {
	return storage.LogPosition(m.state.Seal), m.state.Seal.Index != 0
}

package repository

import (
	"fmt"

	"github.com/waystation/waystation/internal/decode"
)

// A split halves Config.RetentionBytes, but one child may have all of the parent's packets. So the heirs of each of the cluster's first
// partitions keep its share together: each may exceed its own part by what the others leave unused. A child starts with all that its parent
// was allowed, and its leader then follows the other heirs' use (node/internal/admin/disklimit).

// AddExtraRetention adds a command that sets how many bytes the partition may retain above Config.RetentionBytes.
func (e *EntryBuilder) AddExtraRetention(bytes uint64) { e.addNumbers(cmdExtraRetention, bytes) }

func (m *Machine) applyExtraRetention(body []byte) error {
	d := decode.New(body)
	bytes := d.Uvarint()
	if d.Err() != nil {
		return fmt.Errorf("decode extra retention: %w", d.Err())
	}
	m.state.Stats.ExtraRetentionBytes, m.statsDirty = bytes, true
	return nil
}

// halveRetention returns a child's part of its parent's Config.RetentionBytes.
func halveRetention(bytes uint64) uint64 {
	return max(bytes/2, min(bytes, 1)) // 0 would mean no limit
}

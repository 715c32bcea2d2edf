package repository

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// maxDeadSearched limits how many dead letters findDeadInGroup examines.
const maxDeadSearched = 100

// Buried returns the first group in which a packet is a dead letter, and its sequence there. That
// differs from seq if the packet was redriven and failed again. Buried reads nothing if no group
// has dead letters.
func (m *Machine) Buried(repo []byte, seq Seq) (group string, at Seq, err error) {
	for _, g := range m.groups {
		if g.dead == 0 {
			continue
		}
		if at, err = m.findDeadInGroup(g, repo, seq); at != 0 || err != nil {
			return g.cfg.Name, at, err
		}
	}
	return "", 0, nil
}

// findDeadInGroup returns the packet's sequence among one group's dead letters, or 0.
func (m *Machine) findDeadInGroup(g *group, repo []byte, seq Seq) (at Seq, err error) {
	prefix := bytes.Clone(appendU32(m.key(tableDead), uint32(g.cfg.ID)))
	lower := appendU64(appendRepo(bytes.Clone(prefix), string(repo)), uint64(seq))
	_, upper := deadRange(prefix, repo, nil)
	n := 0
	failed := m.scanDead(m.state.Scan, g.cfg.ID, lower, upper, func(k, v []byte) bool {
		number := Seq(binary.BigEndian.Uint64(k[len(k)-8:]))
		var x deadRecord
		if number != seq {
			if err = x.decode(v); err != nil {
				err = &CorruptError{bytes.Clone(k), "dead letter"}
				return false
			}
		}
		if number == seq || x.redriveOf == seq || slices.Contains(x.earlierSeqs, seq) {
			at = number
		}
		n++
		return at == 0 && n < maxDeadSearched
	})
	if failed != nil {
		err = failed
	}
	return at, err
}

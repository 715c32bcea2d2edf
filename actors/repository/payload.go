package repository

import (
	"bytes"
	"encoding/binary"
)

// The payload of a dead letter or redriven packet outlives the run in which it was published. The
// payload table records these references, so that such a payload is spilled separately and deleted
// with its last reference.

// addPayloadRef records a reference to a payload. owner is payloadDead or payloadRedriven.
func (m *Machine) addPayloadRef(ref *Ref, owner byte, g GroupID, repo string, seq Seq) {
	m.vbuf = appendU32(m.vbuf[:0], ref.Length)
	m.eff.set(m.keyPayload(ref, owner, g, repo, seq), m.vbuf)
}

// dropPayloadRef deletes a reference, and the spilled payload if it was the last one.
func (m *Machine) dropPayloadRef(ref *Ref, owner byte, g GroupID, repo string, seq Seq) {
	m.eff.delete(m.keyPayload(ref, owner, g, repo, seq))
	if ref.Index <= m.spilled && !m.hasPayloadRef(ref) {
		m.eff.delete(m.keySpill(ref.Index, ref.Offset, spillSingle))
	}
}

// hasPayloadRef reports whether a reference to the payload remains. After a read error it returns
// true, so that the payload is kept.
func (m *Machine) hasPayloadRef(ref *Ref) (found bool) {
	lower := bytes.Clone(appendU32(appendU64(m.key(tablePayload), ref.Index), ref.Offset))
	err := m.scan(lower, prefixEnd(lower), func(_, _ []byte) bool {
		found = true
		return false
	})
	return found || err != nil
}

// spillPayloads copies the entry's payloads that the payload table refers to.
func (s *spiller) spillPayloads() error {
	m := s.m
	lower := bytes.Clone(appendU64(m.key(tablePayload), s.index))
	type span struct{ offset, length uint32 }
	var spans []span
	bad := false
	err := m.state.Scan(lower, prefixEnd(lower), func(k, v []byte) bool {
		if bad = len(v) != 4; bad {
			return false
		}
		x := span{binary.BigEndian.Uint32(k[len(lower):]), binary.BigEndian.Uint32(v)}
		if n := len(spans); n == 0 || spans[n-1] != x { // skip further references to the same payload
			spans = append(spans, x)
		}
		return true
	})
	if bad {
		return &CorruptError{lower, "payload table"}
	}
	if err != nil {
		return err
	}
	for _, x := range spans {
		data, err := s.entryBytes(x.offset, x.offset+x.length)
		if err != nil {
			return err
		}
		m.vbuf = append(binary.BigEndian.AppendUint32(m.vbuf[:0], x.offset), data...)
		m.eff.set(m.keySpill(s.index, x.offset, spillSingle), m.vbuf)
	}
	return nil
}

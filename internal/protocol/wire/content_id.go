package wire

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
)

// ContentIDLen is the length of a ContentID.
const ContentIDLen = 2 * sha256.Size

// ContentID computes the id of a packet that sets id_by_content. The id is a SHA-256 hash in hex. The hash covers the
// encoding as one byte, the kind, the content, and the metadata's keys and values sorted by key. Each string is prefixed
// with its length as eight big-endian bytes, so that different packets never have the same hash input.
func ContentID(encoding uint8, kind string, content []byte, metadata map[string]string) string {
	h := sha256.New()
	add := func(b []byte) {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(b))))
		h.Write(b)
	}
	h.Write([]byte{encoding})
	add([]byte(kind))
	add(content)
	for _, k := range slices.Sorted(maps.Keys(metadata)) {
		add([]byte(k))
		add([]byte(metadata[k]))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// DeriveID computes the packet's ID from its content if IDByContent is true. An existing id is accepted if it equals the
// derived id, so a sender may compute the id itself. The error is a *FieldError. Call Reencode to update Raw.
func (p *Packet) DeriveID() error {
	if !p.IDByContent {
		return nil
	}
	metadata := map[string]string{}
	p.EachMetadata(func(k, v []byte) bool {
		metadata[string(k)] = string(v)
		return true
	})
	id := ContentID(p.Encoding, string(p.Kind), p.Content, metadata)
	if len(p.ID) > 0 && string(p.ID) != id {
		return fieldErrorf("packet_id", "is given together with id_by_content, which derives the id: leave one of them out")
	}
	p.ID = []byte(id)
	return nil
}

package record

import "github.com/waystation/waystation/internal/protocol/wire"

// Fingerprint tells a resend from another packet with the same id.
type Fingerprint struct {
	Content uint32 // the CRC-32C of the content
	Kind    uint32 // a hash of the kind, or 0 if the kind is unknown
}

// FingerprintOf returns the fingerprint of a packet with the given content checksum and kind, which may be empty.
func FingerprintOf(contentCRC uint32, kind []byte) Fingerprint {
	return Fingerprint{contentCRC, wire.ContentCRC(kind)>>4 | 1} // the hash fits a varint of four bytes
}

// Differs reports whether the two packets are known to have different contents or kinds.
func (f Fingerprint) Differs(other Fingerprint) bool {
	return f.Content != other.Content || f.Kind != other.Kind && f.Kind != 0 && other.Kind != 0
}

package wire

import "unicode/utf8"

// PlainSettlement is the common kind of Settlement, which sets only the fields below. Repo points into the request's bytes.
type PlainSettlement struct {
	Repo                 []byte
	Sequence, LeaseToken uint64
	// Outcome is the value of the protobuf enum.
	Outcome int32
	Count   uint32
}

// CutPlainSettlement decodes the first field of a WorkRequest, and returns the bytes after it. ok is
// false unless that field is a valid plain settlement.
func CutPlainSettlement(request []byte) (v PlainSettlement, rest []byte, ok bool) {
	outer := scan(request)
	if !outer.next() || outer.key != 2<<3|bytes {
		return v, nil, false
	}
	s := scan(outer.bytes)
	for s.next() {
		switch {
		case s.key == 1<<3|bytes && utf8.Valid(s.bytes):
			v.Repo = s.bytes
		case s.key == 2<<3|varint:
			v.Sequence = s.value
		case s.key == 3<<3|varint:
			v.LeaseToken = s.value
		case s.key == 4<<3|varint:
			v.Outcome = int32(s.value)
		case s.key == 14<<3|varint:
			v.Count = uint32(s.value)
		default:
			return v, nil, false
		}
	}
	return v, outer.rest, !s.malformed
}

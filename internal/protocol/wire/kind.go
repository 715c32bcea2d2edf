package wire

// KindOf returns the kind of raw, a CodePacket, as [Packet.Parse] would, but checks no other field.
// The result aliases raw. It is nil if the packet has no kind or is not protobuf.
func KindOf(raw []byte) (kind []byte) {
	s := scan(raw)
	for s.next() {
		if s.key == 8<<3|bytes {
			kind = s.bytes
		}
	}
	if s.malformed {
		return nil
	}
	return kind
}

// CostOf returns the cost of an encoded CodePacket, which is at least 1. It checks no other field.
func CostOf(raw []byte) uint32 { return max(1, uint32(lastVarint(raw, costKey))) }

// FirstWins reports whether an encoded CodePacket has first_wins. It checks no other field.
func FirstWins(raw []byte) bool { return lastVarint(raw, firstWinsKey) != 0 }

func lastVarint(message []byte, key uint64) (v uint64) {
	for s := scan(message); s.next(); {
		if s.key == key {
			v = s.value
		}
	}
	return v
}

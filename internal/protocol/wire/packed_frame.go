package wire

import "slices"

// A frame or a delivery may contain a packed packet instead of a CodePacket, if the receiver accepts packed packets.
// Package codec negotiates this.

const packetsKey = 1<<3 | bytes

// paddedLength is the fixed size of a packed packet's length prefix. The space is reserved before packing, when the
// length is still unknown. Protobuf allows a varint to be longer than necessary.
const paddedLength = 4

// PackFrame appends a valid PublishStreamRequest to dst, and packs each packet that shrinks enough. All other bytes
// are copied unchanged. If it packs no packet, it appends nothing and returns false.
func PackFrame(dst, frame []byte) ([]byte, bool) {
	b, copied, packed := dst, 0, false
	for s, at := scan(frame), 0; s.next(); at = len(frame) - len(s.rest) {
		if s.key != packetsKey || !mayPackPacket(s.bytes) {
			continue
		}
		b, copied = append(b, frame[copied:at]...), at
		start := len(b) + 1 + paddedLength
		with, ok := Pack(append(b, byte(packetsKey), 0, 0, 0, 0), s.bytes)
		if !ok {
			continue
		}
		n := len(with) - start
		copy(with[start-paddedLength:], []byte{byte(n) | 0x80, byte(n>>7) | 0x80, byte(n>>14) | 0x80, byte(n >> 21)})
		b, copied, packed = with, len(frame)-len(s.rest), true
	}
	if !packed {
		return dst, false
	}
	return append(b, frame[copied:]...), true
}

// mayPackPacket reports whether an encoded packet is worth compressing: its content is large, not yet compressed and not random.
func mayPackPacket(packet []byte) bool {
	if len(packet) < minPackedContent || IsPacked(packet) {
		return false
	}
	_, _, content := findContent(packet)
	return MayPack(content) && !hasEncoding(packet)
}

func hasEncoding(packet []byte) bool { return lastVarint(packet, 7<<3|varint) != 0 }

// StatedSize adds up the uncompressed sizes that the compressed packets of a frame declare. It returns 0 if no
// packet is compressed. Pass the packets as WalkFrame has returned them, before they are decompressed.
func StatedSize(packets []Packet) (size int) {
	for i := range packets {
		if IsPacked(packets[i].Raw) {
			size += UnpackedSize(packets[i].Raw)
		}
	}
	return size
}

// UnpackFrame decompresses and parses the packed packets in a result of WalkFrame. It first checks their declared
// sizes against the limits, and then calls allocate at most once. It sets Bad in each packet that is too large or does
// not expand to its declared size.
func (l *Limits) UnpackFrame(packets []Packet, allocate func(size int) []byte) {
	plain, expanded := 0, 0
	for i := range packets {
		if p := &packets[i]; IsPacked(p.Raw) {
			expanded += p.admitPacked(l)
		} else {
			plain += len(p.Raw)
		}
	}
	var tooLarge *FieldError
	var free []byte
	if len(packets) > 1 && plain+expanded > l.FrameBytes {
		tooLarge = l.frameTooLarge(plain + expanded)
	} else if expanded > 0 {
		free = allocate(expanded)[:0]
	}
	for i := range packets {
		switch p := &packets[i]; {
		case p.Packed == nil:
		case tooLarge != nil:
			p.Packed, p.Bad = nil, tooLarge
		default:
			free = p.unpack(free)
		}
	}
}

// admitPacked checks a packed packet's declared size. On success it sets Packed and returns the size. Otherwise it sets Bad and returns 0.
func (p *Packet) admitPacked(l *Limits) int {
	v, err := ParsePacked(p.Raw)
	switch {
	case err != nil:
		return 0 // WalkFrame has already marked the packet as malformed
	case v.ContentSize > l.Content:
		_ = p.parse(v.Fields) // parse the other fields, so that the refusal can name the repository and the id
		p.Bad = tooLong("content", v.ContentSize, l.Content)
		return 0
	}
	p.Packed = p.Raw
	return v.Size()
}

// unpack expands Packed into the spare capacity of the given buffer, parses the result, and returns the remaining capacity.
func (p *Packet) unpack(free []byte) []byte {
	packed := p.Packed
	v, _ := ParsePacked(packed) // admitPacked has already parsed these bytes
	raw, err := v.Unpack(free)
	if err != nil {
		p.Packed, p.Bad = nil, fieldErrorf("content", "is packed, and does not expand to the %d bytes that it states: it was damaged on its way; send it again", v.ContentSize)
		return free
	}
	_ = p.parse(slices.Clip(raw)) // an error is also stored in Bad
	// Keep the compressed form only if it is smaller, and its compressed block expands to exactly the content field. Otherwise
	// a reader of the stored, compressed packet could see other fields than those that were validated after decompression.
	if from, _, _ := findContent(raw); p.Bad == nil && from == v.contentAt && len(p.Content) == v.ContentSize && len(packed) < len(raw) {
		p.Packed = packed
	}
	return raw[len(raw):]
}

// UnpackedSize returns the size that the packet in b has after unpacking. If it is not packed, that is len(b).
func UnpackedSize(b []byte) int {
	if v, err := ParsePacked(b); err == nil {
		return v.Size()
	}
	return len(b)
}

// OtherFields returns all fields of a packed packet except its content. A packet that is not packed is returned unchanged. The result aliases b.
func OtherFields(b []byte) []byte {
	if v, err := ParsePacked(b); err == nil {
		return v.Fields
	}
	return b
}

// Unpacker expands the packets of one received message into new memory.
type Unpacker struct {
	// Room limits the total size, in bytes, of the packets that are still to be unpacked.
	Room int
}

// Unpack decompresses a packed packet. It returns any other packet unchanged.
func (u *Unpacker) Unpack(b []byte) ([]byte, error) {
	if !IsPacked(b) {
		return b, nil
	}
	if u.Room -= UnpackedSize(b); u.Room < 0 {
		return nil, fieldErrorf("deliveries", "expand to more bytes than a message may have")
	}
	return Unpack(nil, b)
}

package wire

import "unicode/utf8"

// Packet is a view of one encoded CodePacket. Its slices alias the encoded bytes, must not be
// changed, and are valid as long as the buffer is. A Packet may be reused for any number of Parse
// calls.
type Packet struct {
	// Raw is the whole CodePacket, as it was sent.
	Raw []byte
	// Repo is repo_id, ID packet_id, Producer position.producer.
	Repo, Content, ID, Producer, Kind, Traceparent []byte
	// SentAs is the sender's spelling of Repo, if the relay stored the packet under another name.
	SentAs []byte
	// Epoch and Sequence are the position, with Producer.
	Epoch, Sequence uint64
	// HasPosition and HasCRC report whether the sender set these fields.
	HasPosition, HasCRC bool
	// Priority and Encoding are the values of the protobuf enums; 255 for any value that does not
	// fit.
	Priority, Encoding uint8
	// CRC is content_crc32c as sent. Validate sets it if the sender did not.
	CRC uint32
	// TTLMs and DeliverAfterMs are milliseconds, rounded away from zero; 0: not set.
	TTLMs, DeliverAfterMs int64
	// CreatedAtMs is milliseconds since the Unix epoch; 0: not set.
	CreatedAtMs int64
	// MetadataPairs counts the pairs as sent, including repeated keys. MetadataBytes is the total
	// size of their keys and values.
	MetadataPairs, MetadataBytes int
	// Bad is the error if the packet did not parse. The other fields are then incomplete, and
	// Validate returns Bad.
	Bad *FieldError
}

// packetTimes accumulates a packet's time fields, each of which may be split over several
// occurrences.
type packetTimes struct {
	ttl, deliverAfter, created protoTime
}

// Parse decodes raw, a CodePacket, into p, which then aliases raw. The error is a *FieldError for
// invalid protobuf or invalid UTF-8. Lengths and values are checked by Validate.
func (p *Packet) Parse(raw []byte) error {
	if err := p.parse(raw); err != nil {
		return err
	}
	return nil
}

func (p *Packet) parse(raw []byte) *FieldError {
	*p = Packet{Raw: raw}
	var m packetTimes
	s := scan(raw)
	for s.next() {
		var err *FieldError
		switch s.key {
		case 6<<3 | varint:
			p.Priority = s.enum()
		case 7<<3 | varint:
			p.Encoding = s.enum()
		case 13<<3 | fixed32:
			p.CRC, p.HasCRC = uint32(s.value), true
		default:
			if s.key&7 == bytes {
				err = p.parseBytes(s.key>>3, s.bytes, &m)
			}
		}
		if err != nil {
			p.Bad = err
			return err
		}
	}
	if s.malformed {
		p.Bad = notProtobuf("packet")
		return p.Bad
	}
	p.TTLMs = m.ttl.durationMs()
	p.DeliverAfterMs = m.deliverAfter.durationMs()
	p.CreatedAtMs = m.created.timestampMs()
	return nil
}

func (p *Packet) parseBytes(number uint64, v []byte, m *packetTimes) *FieldError {
	switch number {
	case 1:
		return setString(&p.Repo, v, "repo_id")
	case 2:
		p.Content = v
	case 3:
		return p.countMetadata(v)
	case 4:
		return setString(&p.ID, v, "packet_id")
	case 5:
		return p.parsePosition(v)
	case 8:
		return setString(&p.Kind, v, "kind")
	case 9:
		return checkNested(m.ttl.merge(v), "time_to_live")
	case 10:
		return checkNested(m.deliverAfter.merge(v), "deliver_after")
	case 11:
		return checkNested(m.created.merge(v), "created_at")
	case 12:
		return setString(&p.Traceparent, v, "traceparent")
	case 14:
		return setString(&p.SentAs, v, "sent_as")
	}
	return nil
}

func setString(dst *[]byte, v []byte, field string) *FieldError {
	if !utf8.Valid(v) {
		return notUTF8(field)
	}
	*dst = v
	return nil
}

func checkNested(ok bool, field string) *FieldError {
	if !ok {
		return notProtobuf(field)
	}
	return nil
}

func (p *Packet) parsePosition(message []byte) *FieldError {
	p.HasPosition = true
	s := scan(message)
	for s.next() {
		switch s.key {
		case 1<<3 | bytes:
			if err := setString(&p.Producer, s.bytes, "position.producer"); err != nil {
				return err
			}
		case 2<<3 | varint:
			p.Epoch = s.value
		case 3<<3 | varint:
			p.Sequence = s.value
		}
	}
	return checkNested(!s.malformed, "position")
}

func (p *Packet) countMetadata(entry []byte) *FieldError {
	k, v, err := parsePair(entry)
	if err != nil {
		return err
	}
	p.MetadataPairs++
	p.MetadataBytes += len(k) + len(v)
	return nil
}

func parsePair(entry []byte) (k, v []byte, err *FieldError) {
	s := scan(entry)
	for s.next() && err == nil {
		switch s.key {
		case 1<<3 | bytes:
			err = setString(&k, s.bytes, "metadata")
		case 2<<3 | bytes:
			err = setString(&v, s.bytes, "metadata")
		}
	}
	if s.malformed && err == nil {
		err = notProtobuf("metadata")
	}
	return k, v, err
}

// EachMetadata calls visit with each pair in the order sent, until it returns false. The slices
// alias Raw. If a key occurs more than once, its last value is the valid one.
func (p *Packet) EachMetadata(visit func(k, v []byte) bool) {
	if p.MetadataPairs == 0 {
		return
	}
	s := scan(p.Raw)
	for s.next() {
		if s.key != 3<<3|bytes {
			continue
		}
		if k, v, err := parsePair(s.bytes); err != nil || !visit(k, v) {
			return
		}
	}
}

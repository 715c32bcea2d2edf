package transport

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// maxEntries limits the entries of a message, and so the memory that decoding allocates beyond the
// received bytes.
const maxEntries = 1 << 17

// messageAlloc holds a message and the values that its pointer fields point to. That needs one
// allocation, or part of one, where protobuf needs ten.
type messageAlloc struct {
	m                                                        pb.Message
	typ                                                      pb.MessageType
	to, from, term, logTerm, index, commit, vote, rejectHint uint64
	reject                                                   bool
}

type entryAlloc struct {
	e           pb.Entry
	term, index uint64
	typ         pb.EntryType
}

// wireField is one protobuf field: a varint or bytes.
type wireField struct {
	tag  uint64
	num  uint64
	data []byte
}

// nextField parses the first field of b. It supports only varints and bytes, the only wire types
// that these messages use.
func nextField(b []byte) (f wireField, rest []byte, ok bool) {
	tag, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return f, nil, false
	}
	b = b[n:]
	f.tag = tag
	switch protowire.Type(tag & 7) {
	case protowire.VarintType:
		f.num, n = protowire.ConsumeVarint(b)
	case protowire.BytesType:
		f.data, n = protowire.ConsumeBytes(b)
	default:
		return f, nil, false
	}
	if n < 0 {
		return f, nil, false
	}
	return f, b[n:], true
}

// decodeMessage decodes b into c, which must be zero. If owned is set, the message takes ownership
// of b and its payloads point into it; otherwise they are copied. A message with other fields than
// the hand-written decoder knows is decoded by protobuf.
func decodeMessage(c *messageAlloc, b []byte, owned bool) error {
	entries, ok := c.decodeScalars(b)
	if !ok {
		*c = messageAlloc{}
		if err := proto.Unmarshal(b, &c.m); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		if len(c.m.Entries) > maxEntries {
			return fmt.Errorf("%w: %d entries", errFrame, len(c.m.Entries))
		}
		return nil
	}
	if entries > maxEntries {
		return fmt.Errorf("%w: %d entries", errFrame, entries)
	}
	if !owned && (entries > 0 || c.m.Context != nil) {
		b = bytes.Clone(b)
	}
	if entries > 0 || c.m.Context != nil {
		return c.decodeBytes(b, entries)
	}
	return nil
}

// decodeScalars decodes the scalar fields and counts the entries. It returns false if it meets an
// unknown or malformed field.
func (c *messageAlloc) decodeScalars(b []byte) (entries int, ok bool) {
	m := &c.m
	for len(b) > 0 {
		var f wireField
		if f, b, ok = nextField(b); !ok {
			return 0, false
		}
		switch f.tag {
		case tagType:
			c.typ = pb.MessageType(f.num)
			m.Type = &c.typ
		case tagTo:
			m.To = setField(&c.to, f.num)
		case tagFrom:
			m.From = setField(&c.from, f.num)
		case tagTerm:
			m.Term = setField(&c.term, f.num)
		case tagLogTerm:
			m.LogTerm = setField(&c.logTerm, f.num)
		case tagIndex:
			m.Index = setField(&c.index, f.num)
		case tagEntry:
			entries++
		case tagCommit:
			m.Commit = setField(&c.commit, f.num)
		case tagReject:
			c.reject = protowire.DecodeBool(f.num)
			m.Reject = &c.reject
		case tagRejectHint:
			m.RejectHint = setField(&c.rejectHint, f.num)
		case tagContext:
			m.Context = f.data
		case tagVote:
			m.Vote = setField(&c.vote, f.num)
		default:
			return 0, false
		}
	}
	return entries, true
}

func setField(at *uint64, v uint64) *uint64 {
	*at = v
	return at
}

// decodeBytes decodes the entries and the context, which point into b.
func (c *messageAlloc) decodeBytes(b []byte, entries int) error {
	cells := make([]entryAlloc, entries)
	if entries > 0 {
		c.m.Entries = make([]*pb.Entry, 0, entries)
	}
	for len(b) > 0 {
		f, rest, ok := nextField(b)
		if !ok {
			return errFrame
		}
		b = rest
		switch f.tag {
		case tagContext:
			c.m.Context = f.data[:len(f.data):len(f.data)]
		case tagEntry:
			cell := &cells[len(c.m.Entries)]
			if err := cell.decode(f.data); err != nil {
				return err
			}
			c.m.Entries = append(c.m.Entries, &cell.e)
		}
	}
	return nil
}

func (c *entryAlloc) decode(b []byte) error {
	whole := b
	for len(b) > 0 {
		f, rest, ok := nextField(b)
		if !ok {
			return c.decodeWithProtobuf(whole)
		}
		b = rest
		switch f.tag {
		case tagEntryType:
			c.typ = pb.EntryType(f.num)
			c.e.Type = &c.typ
		case tagEntryTerm:
			c.e.Term = setField(&c.term, f.num)
		case tagEntryIndex:
			c.e.Index = setField(&c.index, f.num)
		case tagEntryData:
			c.e.Data = f.data[:len(f.data):len(f.data)]
		default:
			return c.decodeWithProtobuf(whole)
		}
	}
	return nil
}

func (c *entryAlloc) decodeWithProtobuf(b []byte) error {
	*c = entryAlloc{}
	if err := proto.Unmarshal(b, &c.e); err != nil {
		return fmt.Errorf("%w: %w", errFrame, err)
	}
	return nil
}

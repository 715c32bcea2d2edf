package transport

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/storage"
)

// zeroCopyBytes is the size from which a payload is written without a copy. For a smaller payload,
// copying is cheaper than another element in the vectored write.
const zeroCopyBytes = 4 << 10

// Field tags of raftpb.Message and raftpb.Entry: the field number, with the wire type in the lowest
// bits. The encoder silently drops any field that is not listed here, so TestEncodingCoversRaftpb
// fails when a new version of raft adds one.
const (
	wireVarint = 0
	wireBytes  = 2

	tagType       = 1<<3 + wireVarint
	tagTo         = 2<<3 + wireVarint
	tagFrom       = 3<<3 + wireVarint
	tagTerm       = 4<<3 + wireVarint
	tagLogTerm    = 5<<3 + wireVarint
	tagIndex      = 6<<3 + wireVarint
	tagEntry      = 7<<3 + wireBytes
	tagCommit     = 8<<3 + wireVarint
	tagReject     = 10<<3 + wireVarint
	tagRejectHint = 11<<3 + wireVarint
	tagContext    = 12<<3 + wireBytes
	tagVote       = 13<<3 + wireVarint

	tagEntryType  = 1<<3 + wireVarint
	tagEntryTerm  = 2<<3 + wireVarint
	tagEntryIndex = 3<<3 + wireVarint
	tagEntryData  = 4<<3 + wireBytes
)

// handEncodable reports whether m has only fields that the hand-written encoder supports. That
// holds for all messages between replicas except MsgSnap.
func handEncodable(m *pb.Message) bool { return m.Snapshot == nil && len(m.Responses) == 0 }

// sizeMessage returns the size of m as protobuf encodes it.
func sizeMessage(m *pb.Message) int {
	if !handEncodable(m) {
		return proto.Size(m)
	}
	n := 0
	if m.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(*m.Type))
	}
	n += sizeField(m.To) + sizeField(m.From) + sizeField(m.Term) + sizeField(m.LogTerm) + sizeField(m.Index)
	for _, e := range m.Entries {
		n += 1 + protowire.SizeBytes(sizeEntry(e))
	}
	n += sizeField(m.Commit) + sizeField(m.RejectHint) + sizeField(m.Vote)
	if m.Reject != nil {
		n += 2
	}
	if m.Context != nil {
		n += 1 + protowire.SizeBytes(len(m.Context))
	}
	return n
}

func sizeEntry(e *pb.Entry) int {
	if e == nil {
		return 0
	}
	n := sizeField(e.Term) + sizeField(e.Index)
	if e.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(*e.Type))
	}
	if e.Data != nil {
		n += 1 + protowire.SizeBytes(len(e.Data))
	}
	return n
}

func sizeField(v *uint64) int {
	if v == nil {
		return 0
	}
	return 1 + protowire.SizeVarint(*v)
}

// frameEncoder builds one frame of messages as a list of pieces for a vectored write: parts of its
// own buffer, and large payloads in place. The payloads must not change until the frame is written.
// The encoder is reused for the next frame.
type frameEncoder struct {
	buf        []byte
	pieceStart int // buf[:pieceStart] is already in pieces
	pieces     [][]byte
	size       int // total bytes in pieces
	count      uint32
}

// begin starts a frame.
func (e *frameEncoder) begin() {
	clear(e.pieces)
	e.buf = append(e.buf[:0], make([]byte, headerSize+4)...)
	e.pieces, e.pieceStart, e.size, e.count = e.pieces[:0], 0, 0, 0
}

// add appends a message. size must be sizeMessage(m).
func (e *frameEncoder) add(g storage.RaftGroupID, m *pb.Message, size int) error {
	e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(g))
	e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(size))
	e.count++
	if handEncodable(m) {
		e.appendMessage(m)
		return nil
	}
	before := len(e.buf)
	b, err := proto.MarshalOptions{}.MarshalAppend(e.buf, m)
	if err != nil || len(b)-before != size {
		return fmt.Errorf("marshal message of %d bytes to %d: %w", size, len(b)-before, err)
	}
	e.buf = b
	return nil
}

// end completes the frame and returns its pieces, which are valid until begin.
func (e *frameEncoder) end() [][]byte {
	e.endPiece()
	first := e.pieces[0]
	binary.BigEndian.PutUint32(first[headerSize:], e.count)
	crc := putHeader(first, frameMessages, e.size-headerSize)
	crc = crc32.Update(crc, castagnoli, first[headerSize:])
	for _, p := range e.pieces[1:] {
		crc = crc32.Update(crc, castagnoli, p)
	}
	binary.BigEndian.PutUint32(first[8:], crc)
	return e.pieces
}

// endPiece adds the rest of buf to pieces. A piece stays valid if buf is reallocated later, because
// it is never written again, except for the header, which end writes through the piece.
func (e *frameEncoder) endPiece() {
	if piece := e.buf[e.pieceStart:]; len(piece) > 0 {
		e.pieces = append(e.pieces, piece)
		e.size += len(piece)
		e.pieceStart = len(e.buf)
	}
}

// appendMessage encodes a handEncodable message. Like protobuf, it writes the fields in order of
// their numbers.
func (e *frameEncoder) appendMessage(m *pb.Message) {
	b := e.buf
	if m.Type != nil {
		b = protowire.AppendVarint(append(b, tagType), uint64(*m.Type))
	}
	b = appendField(b, tagTo, m.To)
	b = appendField(b, tagFrom, m.From)
	b = appendField(b, tagTerm, m.Term)
	b = appendField(b, tagLogTerm, m.LogTerm)
	b = appendField(b, tagIndex, m.Index)
	e.buf = b
	for _, entry := range m.Entries {
		e.appendEntry(entry)
	}
	b = appendField(e.buf, tagCommit, m.Commit)
	if m.Reject != nil {
		b = append(b, tagReject, byte(protowire.EncodeBool(*m.Reject)))
	}
	b = appendField(b, tagRejectHint, m.RejectHint)
	if m.Context != nil {
		b = protowire.AppendBytes(append(b, tagContext), m.Context)
	}
	e.buf = appendField(b, tagVote, m.Vote)
}

func (e *frameEncoder) appendEntry(x *pb.Entry) {
	b := protowire.AppendVarint(append(e.buf, tagEntry), uint64(sizeEntry(x)))
	if x == nil {
		e.buf = b
		return
	}
	if x.Type != nil {
		b = protowire.AppendVarint(append(b, tagEntryType), uint64(*x.Type))
	}
	b = appendField(b, tagEntryTerm, x.Term)
	b = appendField(b, tagEntryIndex, x.Index)
	if x.Data != nil {
		b = protowire.AppendVarint(append(b, tagEntryData), uint64(len(x.Data)))
	}
	if len(x.Data) < zeroCopyBytes {
		e.buf = append(b, x.Data...)
		return
	}
	e.buf = b
	e.endPiece()
	e.pieces = append(e.pieces, x.Data)
	e.size += len(x.Data)
}

func appendField(b []byte, tag byte, v *uint64) []byte {
	if v == nil {
		return b
	}
	return protowire.AppendVarint(append(b, tag), *v)
}

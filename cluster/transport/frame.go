package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// In this package a frame is a network frame, with this layout:
//
//	length  u32  of the body
//	kind    u8
//	zero    3 bytes
//	crc     u32  CRC32C of the eight bytes before it and of the body
//	body
//
// All numbers outside raft messages are big endian.
const headerSize = 12

// maxBody limits every frame's body, regardless of the configuration.
const maxBody = 256 << 20

type frameKind uint8

const (
	// frameMessages: count u32, then count times group u32, size u32, message.
	frameMessages frameKind = 1
	// framePing and framePong: a pingBody.
	framePing frameKind = 2
	framePong frameKind = 3
	// frameSnapHeader: group u32, then the message.
	frameSnapHeader frameKind = 4
	// frameSnapChunk: the next bytes of the snapshot.
	frameSnapChunk frameKind = 5
	// frameSnapEnd: the snapshot's length u64 and CRC32C u32.
	frameSnapEnd frameKind = 6
	// frameSnapAbort: the sender's error, as text.
	frameSnapAbort frameKind = 7
	// frameSnapResult: code u8 (0 is success), text.
	frameSnapResult frameKind = 8
	// frameKeepalive has no body. It shows that the other end of a snapshot or append connection is alive.
	frameKeepalive frameKind = 9
	// frameSnapTurn: empty. The receiver is ready for the snapshot's header.
	frameSnapTurn frameKind = 10
	// frameRestPing is a ping after which the next frame may take up to maxRest longer.
	frameRestPing frameKind = 11
)

// errFrame means that the received bytes are not a valid frame.
var errFrame = errors.New("bad frame")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type frameHeader struct {
	size int
	kind frameKind
	crc  uint32
}

// putHeader writes a header's length and kind, and returns their CRC. The caller continues the CRC
// over the body and stores it.
func putHeader(b []byte, kind frameKind, size int) (crcSeed uint32) {
	binary.BigEndian.PutUint32(b, uint32(size))
	binary.BigEndian.PutUint32(b[4:], uint32(kind)<<24)
	return crc32.Update(0, castagnoli, b[:8])
}

// parseHeader parses a header. limit is the largest acceptable body.
func parseHeader(b []byte, limit int) (h frameHeader, crcSeed uint32, err error) {
	size := binary.BigEndian.Uint32(b)
	if uint64(size) > uint64(limit) {
		return h, 0, fmt.Errorf("%w: %d bytes, the limit is %d", errFrame, size, limit)
	}
	if b[5]|b[6]|b[7] != 0 {
		return h, 0, fmt.Errorf("%w: header %x", errFrame, b[:headerSize])
	}
	h = frameHeader{size: int(size), kind: frameKind(b[4]), crc: binary.BigEndian.Uint32(b[8:])}
	return h, crc32.Update(0, castagnoli, b[:8]), nil
}

// appendFrame appends a whole frame to b, copying the body.
func appendFrame(b []byte, kind frameKind, body ...byte) []byte {
	at := len(b)
	b = append(b, make([]byte, headerSize)...)
	crc := putHeader(b[at:], kind, len(body))
	binary.BigEndian.PutUint32(b[at+8:], crc32.Update(crc, castagnoli, body))
	return append(b, body...)
}

// readFrame reads a whole frame. The body is in buf if it fits.
func readFrame(r io.Reader, buf []byte, limit int) (kind frameKind, body []byte, err error) {
	var head [headerSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	h, crc, err := parseHeader(head[:], limit)
	if err != nil {
		return 0, nil, err
	}
	return readBody(r, h, crc, buf)
}

func readBody(r io.Reader, h frameHeader, crc uint32, buf []byte) (frameKind, []byte, error) {
	if cap(buf) < h.size {
		buf = make([]byte, h.size)
	}
	body := buf[:h.size]
	if _, err := io.ReadFull(r, body); err != nil {
		return 0, nil, noEOF(err)
	}
	if crc32.Update(crc, castagnoli, body) != h.crc {
		return 0, nil, fmt.Errorf("%w: checksum differs, kind %d, %d bytes", errFrame, h.kind, h.size)
	}
	return h.kind, body, nil
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF, for reads where more data must follow.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

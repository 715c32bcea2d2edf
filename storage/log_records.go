package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The LogKV verifies a checksum over each record. This file decodes values that have passed it.

const crcSize = 4

var (
	errChecksum = errors.New("checksum mismatch")
	errLength   = errors.New("wrong length")
	errMissing  = errors.New("record missing")
)

// checkRecordLength returns the value, or a *CorruptError if its length is not want. A negative
// want accepts any length.
func checkRecordLength(key, value []byte, want int) ([]byte, error) {
	if want >= 0 && len(value) != want {
		return nil, corruptLog(key, fmt.Errorf("%w: %d bytes", errLength, len(value)))
	}
	return value, nil
}

func corruptLog(key []byte, err error) error {
	return &CorruptError{Store: "log", Key: append([]byte(nil), key...), What: describeLogKey(key), Err: err}
}

const (
	hardStateSize = 3 * 8
	replicaSize   = 8 + 1
	positionSize  = 2 * 8
)

func putHardState(dst []byte, h HardState) {
	binary.BigEndian.PutUint64(dst, h.Term)
	binary.BigEndian.PutUint64(dst[8:], h.Vote)
	binary.BigEndian.PutUint64(dst[16:], h.Commit)
}

func parseHardState(b []byte) HardState {
	return HardState{
		Term: binary.BigEndian.Uint64(b), Vote: binary.BigEndian.Uint64(b[8:]), Commit: binary.BigEndian.Uint64(b[16:]),
	}
}

func putPosition(dst []byte, p LogPosition) {
	binary.BigEndian.PutUint64(dst, p.Index)
	binary.BigEndian.PutUint64(dst[8:], p.Term)
}

func parsePosition(b []byte) LogPosition {
	return LogPosition{Index: binary.BigEndian.Uint64(b), Term: binary.BigEndian.Uint64(b[8:])}
}

// entryChunk is the decoded value of one chunk. Every chunk repeats the entry's header: that costs
// 21 bytes in 8 KiB, and lets a chunk be validated alone.
type entryChunk struct {
	kind  uint8
	size  uint32 // of the whole entry
	term  uint64
	start uint64 // stored bytes of the group's log before this entry
	data  []byte
}

func putChunkHeader(dst []byte, c *entryChunk) {
	dst[0] = c.kind
	binary.BigEndian.PutUint32(dst[1:], c.size)
	binary.BigEndian.PutUint64(dst[5:], c.term)
	binary.BigEndian.PutUint64(dst[13:], c.start)
}

// parseChunk decodes a chunk, and checks its length against the chunk number in its key.
func parseChunk(key, b []byte) (entryChunk, error) {
	if len(b) < chunkHeaderSize || len(key) != entryKeySize {
		return entryChunk{}, corruptLog(key, errLength)
	}
	c := entryChunk{
		kind: b[0], size: binary.BigEndian.Uint32(b[1:]), term: binary.BigEndian.Uint64(b[5:]),
		start: binary.BigEndian.Uint64(b[13:]), data: b[chunkHeaderSize:],
	}
	if len(c.data) != chunkLen(int(c.size), int(binary.BigEndian.Uint32(key[13:]))) {
		return entryChunk{}, corruptLog(key, errLength)
	}
	return c, nil
}

// chunkLen returns the data length of chunk n of an entry of size bytes, or -1 if there is no such
// chunk.
func chunkLen(size, n int) int {
	if n >= chunkCount(size) {
		return -1
	}
	return min(chunkDataSize, size-n*chunkDataSize)
}

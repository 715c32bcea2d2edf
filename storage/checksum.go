package storage

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc64"
)

// RangeChecksum is the checksum of a key range. Replicas at the same applied index compare their
// checksums: equal checksums mean equal records.
type RangeChecksum struct {
	CRC64     uint64 // ECMA, over each record's lengths, key and value, in order
	RangeSize        // the records that were summed
}

const (
	checksumBytesPerCtxCheck = 1 << 20
	checksumBufferBytes      = 32 << 10
)

// Checksum sums the records of r in [lower, upper) in key order. It leaves out the keys for which
// skip returns true, such as records that are local to a replica; skip may be nil. r must not
// change during the call, so pass a snapshot, and read the applied index from the same snapshot.
// Checksum uses little memory, and returns ctx's error soon after ctx ends.
func Checksum(ctx context.Context, r Reader, lower, upper []byte, skip func(key []byte) bool) (RangeChecksum, error) {
	s := checksummer{ctx: ctx, skip: skip, table: crc64.MakeTable(crc64.ECMA)}
	err := r.Scan(lower, upper, s.visit)
	s.flush()
	if s.err != nil {
		err = s.err
	}
	if err != nil {
		return RangeChecksum{}, fmt.Errorf("checksum: %w", err)
	}
	return s.sum, nil
}

type checksummer struct {
	ctx           context.Context //nolint:containedctx // it lives as long as one call
	skip          func(key []byte) bool
	table         *crc64.Table
	sum           RangeChecksum
	buf           []byte // bytes not yet summed: the CRC is fast only on long inputs
	untilCtxCheck int    // bytes to read before ctx is checked again
	err           error
}

func (s *checksummer) visit(key, value []byte) bool {
	if s.untilCtxCheck -= len(key) + len(value) + 1; s.untilCtxCheck < 0 {
		s.untilCtxCheck = checksumBytesPerCtxCheck
		if s.err = s.ctx.Err(); s.err != nil {
			return false
		}
	}
	if s.skip != nil && s.skip(key) {
		return true
	}
	s.buf = binary.BigEndian.AppendUint32(s.buf, uint32(len(key)))
	s.buf = binary.BigEndian.AppendUint32(s.buf, uint32(len(value)))
	s.buf = append(append(s.buf, key...), value...)
	if len(s.buf) >= checksumBufferBytes {
		s.flush()
	}
	s.sum.Keys++
	s.sum.Bytes += uint64(len(key) + len(value))
	return true
}

func (s *checksummer) flush() {
	s.sum.CRC64 = crc64.Update(s.sum.CRC64, s.table, s.buf)
	s.buf = s.buf[:0]
}

package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
)

// The checksums are right in these tests, so only the checks of the structure can refuse the input.

func TestSealOfAnotherLengthIsRefused(t *testing.T) {
	for _, want := range []*stageSummary{{}, {tableSizes: []uint64{300, 4}, keys: 5, first: []byte("ab"), last: []byte("cd")}} {
		whole := want.encode()
		for n := 4; n <= len(whole)+1; n++ {
			b := append(slices.Clone(whole), 0)[:n:n]
			binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
			if got, err := parseSeal(b); n == len(whole) {
				equal(t, "seal", got, want)
			} else {
				isError(t, fmt.Sprint(n, " bytes"), err, errSeal)
			}
		}
	}
}

func TestOperationsMustFillTheirFrame(t *testing.T) {
	var b []byte
	for _, o := range []frameOp{{kind: opEntry, size: 58}, {kind: opDelete, key: []byte("k")}, {kind: opDeleteRange, key: []byte("a"), value: []byte("bc")}} {
		b = o.appendTo(b)
	}
	for n := range len(b) + 2 {
		for _, body := range []uint32{99, 100, 101} {
			for ops := 3; ops <= 4; ops++ {
				err := (&segmentFrame{bodyLen: body}).parseOps(append(slices.Clone(b), 0)[:n:n], ops)
				equal(t, fmt.Sprint("bytes, body, operations: ", n, body, ops), err == nil, n == len(b) && body == 100 && ops == 3)
			}
		}
	}
	for _, kind := range []byte{0, opDeleteRange + 1} {
		_, _, err := parseOp(append([]byte{kind}, make([]byte, 30)...))
		isError(t, "unknown operation", err, errFrame)
	}
}

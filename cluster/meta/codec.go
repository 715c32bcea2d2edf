package meta

import (
	"encoding/binary"
	"errors"
)

var errMalformed = errors.New("broken encoding")

const version1 = 1

// maxName is the longest name in bytes. A name's length is encoded in one byte.
const maxName = 255

func appendName(b []byte, s string) []byte {
	return append(append(b, byte(len(s))), s...)
}

func appendBytes(b, v []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
}

// decoder reads encoded fields in order. After an error every read returns zero, and finish returns
// the error.
type decoder struct {
	b      []byte
	failed bool
}

// newDecoder reads the version byte of b. An unknown version is an error.
func newDecoder(b []byte) *decoder {
	d := &decoder{b: b}
	if d.u8() != version1 {
		d.failed = true
	}
	return d
}

func (d *decoder) take(n int) []byte {
	if d.failed || n > len(d.b) {
		d.failed = true
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) u8() byte {
	if v := d.take(1); v != nil {
		return v[0]
	}
	return 0
}

// u8InRange reads a byte that must be between from and to, inclusive.
func (d *decoder) u8InRange(from, to byte) byte {
	v := d.u8()
	if v < from || v > to {
		d.failed = true
	}
	return v
}

func (d *decoder) bool() bool { return d.u8InRange(0, 1) == 1 }

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func (d *decoder) u16() uint16 {
	if v := d.take(2); v != nil {
		return binary.BigEndian.Uint16(v)
	}
	return 0
}

func (d *decoder) u32() uint32 {
	if v := d.take(4); v != nil {
		return binary.BigEndian.Uint32(v)
	}
	return 0
}

func (d *decoder) u64() uint64 {
	if v := d.take(8); v != nil {
		return binary.BigEndian.Uint64(v)
	}
	return 0
}

func (d *decoder) id() (id [16]byte) {
	copy(id[:], d.take(len(id)))
	return id
}

func (d *decoder) name() string { return string(d.take(int(d.u8()))) }

// bytes reads a length-prefixed byte string and returns a copy.
func (d *decoder) bytes() []byte {
	n := d.u32()
	if int64(n) > int64(len(d.b)) {
		d.failed = true
		return nil
	}
	return append([]byte{}, d.take(int(n))...)
}

// finish returns an error if a read failed or bytes are left over.
func (d *decoder) finish() error {
	if d.failed || len(d.b) > 0 {
		return errMalformed
	}
	return nil
}

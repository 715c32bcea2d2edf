package meta

import (
	"encoding/binary"
	"errors"

	"github.com/waystation/waystation/internal/decode"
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

// decoder adds meta's own field types to a decode.Decoder.
type decoder struct{ decode.Decoder }

// newDecoder reads the version byte of b. An unknown version is an error.
func newDecoder(b []byte) *decoder {
	d := &decoder{decode.New(b)}
	d.Version(version1)
	return d
}

// u8InRange reads a byte that must be between from and to, inclusive.
func (d *decoder) u8InRange(from, to byte) byte {
	v := d.Byte()
	if v < from || v > to {
		d.Fail()
	}
	return v
}

func (d *decoder) bool() bool { return d.u8InRange(0, 1) == 1 }

func (d *decoder) id() (id [16]byte) {
	copy(id[:], d.Take(uint64(len(id))))
	return id
}

func (d *decoder) name() string { return string(d.Take(uint64(d.Byte()))) }

// bytes reads a length-prefixed byte string and returns a copy.
func (d *decoder) bytes() []byte { return append([]byte{}, d.Take(uint64(d.Uint32()))...) }

// finish returns an error if a read failed or bytes are left over.
func (d *decoder) finish() error {
	if d.Err() != nil || d.More() {
		return errMalformed
	}
	return nil
}

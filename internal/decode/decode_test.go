package decode_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/testkit"
)

func fixed[T any](r io.Reader, order binary.ByteOrder) (any, error) {
	var v T
	err := binary.Read(r, order, &v)
	return v, err
}

// read performs one read operation twice: with the Decoder and with the standard library.
func read(op byte, d *decode.Decoder, r *bytes.Reader) (got, want any, err error) {
	switch op % 9 {
	case 0:
		want, err = r.ReadByte()
		return d.Byte(), want, err
	case 1:
		want, err = binary.ReadUvarint(r)
		return d.Uvarint(), want, err
	case 2:
		want, err = binary.ReadVarint(r)
		return d.Varint(), want, err
	case 3:
		want, err = fixed[uint32](r, binary.LittleEndian)
		return d.Little32(), want, err
	case 4:
		want, err = fixed[uint16](r, binary.BigEndian)
		return d.Uint16(), want, err
	case 5:
		want, err = fixed[uint32](r, binary.BigEndian)
		return d.Uint32(), want, err
	case 6:
		want, err = fixed[uint64](r, binary.BigEndian)
		return d.Uint64(), want, err
	}
	n, err := binary.ReadUvarint(r)
	if op%9 == 7 {
		if n > 300 {
			err = io.ErrUnexpectedEOF
		}
		return d.UvarintUpTo(300), n, err
	}
	if n > uint64(r.Len()) {
		err = io.ErrUnexpectedEOF
	}
	field, _ := io.ReadAll(io.LimitReader(r, int64(n)))
	return string(d.Bytes()), string(field), err
}

// FuzzDecoder checks that any sequence of reads gives the same results as the standard library. After the first error,
// every read must return zero.
func FuzzDecoder(f *testing.F) {
	valid := "\x07\x81\x01\x03abcdefghijklmnopqr\xac\x02\x02ok"
	for n := range len(valid) + 1 {
		f.Add([]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 0}, []byte(valid[:n]))
	}
	for _, op := range []byte{1, 2, 7, 8} {
		for _, data := range []string{"\x80", "\xad\x02", strings.Repeat("\xff", 9) + "\x01\x01", strings.Repeat("\xff", 10) + "\x01\x01"} {
			f.Add([]byte{op, 0}, []byte(data))
		}
	}
	f.Fuzz(func(t *testing.T, ops, data []byte) {
		d, r, failed := decode.New(data), bytes.NewReader(data), false
		for _, op := range ops {
			got, want, err := read(op, &d, r)
			if failed = failed || err != nil; failed {
				none := decode.New(nil)
				want, _, _ = read(op, &none, bytes.NewReader(nil))
				r.Reset(nil)
			}
			testkit.Equal(t, "value", got, want)
			testkit.Equal(t, "failed", d.Err() != nil, failed)
			testkit.Equal(t, "unread", []any{len(d.Rest()), len(data) - d.Offset(), d.More()}, []any{r.Len(), r.Len(), r.Len() > 0})
		}
	})
}

func TestVersionAndTag(t *testing.T) {
	for data, want := range map[string]string{
		"":             "false 0 unexpected end of data",
		"\x02\x08\x05": "false 0 unknown version 2",
		"\x01\x08\x05": "true 5 <nil>",
		"\x01\x09":     "false 9 <nil>",
	} {
		d := decode.New([]byte(data))
		d.Version(1)
		testkit.Prints(t, "tag, byte and error", want, d.Tag(8), d.Byte(), d.Err())
	}
}

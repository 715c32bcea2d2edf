package storage

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// These streams have correct checksums and wrong content.
func TestRangeReaderChecksContent(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*RangeWriter)
		want  error
	}{
		"a key twice":    {func(w *RangeWriter) { w.last = nil; w.Add([]byte("b"), nil) }, ErrOrder},
		"a lower key":    {func(w *RangeWriter) { w.last = nil; w.Add([]byte("a"), nil) }, ErrOrder},
		"a short value":  {func(w *RangeWriter) { w.buf = append(w.buf, 1, 'c', 2, 'v') }, errLength},
		"total of keys":  {func(w *RangeWriter) { w.amount.Keys++ }, errTotals},
		"total of bytes": {func(w *RangeWriter) { w.amount.Bytes++ }, errTotals},
		"short totals":   {func(w *RangeWriter) { w.flush(chunkEnd) }, errLength},
		"unknown kind":   {func(w *RangeWriter) { w.flush(9) }, ErrFormat},
	} {
		var stream bytes.Buffer
		w := NewRangeWriter(&stream)
		noError(t, w.Add([]byte("b"), nil))
		c.spoil(w)
		noError(t, w.Close())
		_, err := readStream(&stream)
		isError(t, name, err, c.want)
	}
}

func TestImportEndsWhenTheStageFails(t *testing.T) {
	s, _ := openSpiedState(t, vfs.NewMem())
	st := fill(t, s, 1, 0)
	noError(t, st.Discard())
	_, err := ImportRange(bytes.NewReader(rangeStream(t, 3)), st)
	isError(t, "import", err, ErrClosed)
}

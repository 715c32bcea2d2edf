package storage

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// These streams have correct checksums and wrong content.
func TestRangeReaderChecksContent(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*rangeWriter)
		want  error
	}{
		"a key twice":    {func(w *rangeWriter) { w.lastKey = nil; w.Add([]byte("b"), nil) }, ErrOrder},
		"a lower key":    {func(w *rangeWriter) { w.lastKey = nil; w.Add([]byte("a"), nil) }, ErrOrder},
		"a short value":  {func(w *rangeWriter) { w.buf = append(w.buf, 1, 'c', 2, 'v') }, errLength},
		"total of keys":  {func(w *rangeWriter) { w.total.Keys++ }, errTotals},
		"total of bytes": {func(w *rangeWriter) { w.total.Bytes++ }, errTotals},
		"short totals":   {func(w *rangeWriter) { w.writeChunk(rangeChunkEnd) }, errLength},
		"unknown kind":   {func(w *rangeWriter) { w.writeChunk(9) }, ErrFormat},
	} {
		var stream bytes.Buffer
		w := newRangeWriter(&stream)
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

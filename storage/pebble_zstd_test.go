package storage

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// In a build with cgo, Pebble uses internal/pebblezstd for zstd compression.
func TestPebbleReadsItsZstdTables(t *testing.T) {
	options := &pebble.Options{FS: vfs.NewMem()}
	options.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.ZstdCompression }
	db, err := pebble.Open("", options)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	random := make([]byte, 300_000)
	rand.Read(random)
	for key, value := range map[string][]byte{"text": bytes.Repeat([]byte("packet "), 50_000), "short": make([]byte, 200), "random": random} {
		if err := errors.Join(db.Set([]byte(key), value, nil), db.Flush()); err != nil {
			t.Fatal(err)
		}
		got, closer, err := db.Get([]byte(key))
		if err != nil || !bytes.Equal(got, value) {
			t.Fatalf("%s: read %d bytes, want the %d that were written: %v", key, len(got), len(value), err)
		}
		closer.Close()
	}
}

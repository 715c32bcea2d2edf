package storage_test

import (
	"encoding/binary"
	"testing"

	"github.com/waystation/waystation/storage"
)

// BenchmarkStateLanes reads three records of each of 300,000 lanes, as a backlog's delivery does: each
// by itself, and of sixteen lanes at a time with one cursor.
func BenchmarkStateLanes(b *testing.B) {
	const (
		lanes    = 300_000
		atOnce   = 16
		distance = 16 // between lanes that are read one after the other
	)
	s := benchState(b)
	value := noise(100)
	key := func(table byte, lane int) []byte {
		return binary.BigEndian.AppendUint64([]byte{0, 1, table}, uint64(lane))
	}
	for i := 0; i < lanes; i += 100 {
		batch := s.NewBatch()
		for lane := i; lane < i+100; lane++ {
			for table := range byte(3) {
				batch.Set(key(table, lane), value)
			}
		}
		if err := batch.Commit(); err != nil {
			b.Fatal(err)
		}
	}
	if err := s.Flush(); err != nil {
		b.Fatal(err)
	}
	read := func(r storage.Reader, from int) {
		for table := range byte(3) {
			for i := range atOnce {
				lane := (from + i*distance) % lanes
				if table < 2 {
					if _, err := r.Get(key(table, lane)); err != nil {
						b.Fatal(err)
					}
					continue
				}
				found := false
				err := r.Scan(key(table, lane), key(table, lane+1), func(_, _ []byte) bool { found = true; return false })
				if err != nil || !found {
					b.Fatalf("lane %d: found %v, %v", lane, found, err)
				}
			}
		}
	}
	for name, reader := range map[string]func() (storage.Reader, func() error){
		"single": func() (storage.Reader, func() error) { return s, func() error { return nil } },
		"near":   func() (storage.Reader, func() error) { n := s.NewSeekReader(); return n, n.Close },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				r, done := reader()
				read(r, i*atOnce*distance)
				if err := done(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/atOnce, "ns/lane")
		})
	}
}

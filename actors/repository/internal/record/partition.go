package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
)

// Stats are the partition's totals. Every entry that changes them stores them.
type Stats struct {
	PacketCounts // of the default namespace
	NextBucket   uint32
	// SweptMs is the packet time at which the sweep resumes when the partition is too large. No older packet can be removed now.
	SweptMs int64
	// ExtraRetentionBytes is how much the partition may retain above Config.RetentionBytes.
	ExtraRetentionBytes uint64
}

// Append encodes the statistics, the log time, and the n buckets of the default namespace.
func (s *Stats) Append(b []byte, logTimeMs int64, n int, bucket func(i int) *Bucket) []byte {
	b = append(b, Version1)
	b = binary.AppendUvarint(b, uint64(logTimeMs))
	b = AppendUvarints(b, s.Retained[:]...)
	b = binary.AppendUvarint(b, s.Bytes)
	b = binary.AppendUvarint(b, uint64(s.NextBucket))
	b = binary.AppendUvarint(b, uint64(n))
	for i := range n {
		x := bucket(i)
		b = binary.AppendUvarint(b, uint64(x.ID))
		b = binary.AppendUvarint(b, uint64(x.StartMs))
		b = binary.AppendUvarint(b, uint64(x.EndMs))
		b = binary.AppendUvarint(b, uint64(x.UntilMs))
	}
	b = binary.AppendUvarint(b, uint64(s.SweptMs))
	if b = AppendUvarints(b, s.Accepted[:]...); s.ExtraRetentionBytes != 0 {
		b = binary.AppendUvarint(b, s.ExtraRetentionBytes)
	}
	return b
}

// Decode reads what Append wrote.
func (s *Stats) Decode(b []byte) (logTimeMs int64, buckets []Bucket, err error) {
	d := decode.New(b)
	d.Version(Version1)
	logTimeMs = int64(d.Uvarint())
	readUvarints(&d, s.Retained[:])
	s.Bytes, s.NextBucket = d.Uvarint(), uint32(d.Uvarint())
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		buckets = append(buckets, Bucket{
			ID: uint32(d.Uvarint()), StartMs: int64(d.Uvarint()), EndMs: int64(d.Uvarint()), UntilMs: int64(d.Uvarint()),
		})
	}
	s.SweptMs = int64(d.Uvarint())
	readUvarints(&d, s.Accepted[:])
	if s.ExtraRetentionBytes = 0; d.More() {
		s.ExtraRetentionBytes = d.Uvarint()
	}
	return logTimeMs, buckets, d.Err()
}

// ScheduleTime is one time of a schedule.
type ScheduleTime struct {
	AtMs  int64  // log time; 0: none
	Local string // opaque to this package: see schedule.Time
}

// Append appends the encoding to b.
func (t ScheduleTime) Append(b []byte) []byte {
	return AppendBytes(binary.AppendUvarint(b, uint64(t.AtMs)), t.Local)
}

// ReadScheduleTime decodes a record written by ScheduleTime.Append.
func ReadScheduleTime(d *decode.Decoder) ScheduleTime {
	return ScheduleTime{int64(d.Uvarint()), string(d.Bytes())}
}

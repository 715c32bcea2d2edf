package meta

import (
	"bytes"
	"encoding/binary"

	"github.com/waystation/waystation/internal/enum"
)

const (
	tableSchedule         = 11
	tableScheduleRevision = 12
)

// Schedule is the record of a schedule. It is immutable.
type Schedule struct {
	// ID is the revision that created the schedule, so it is never reused.
	ID      uint64
	Name    string // stored name
	Version uint32
	// Definition is opaque to this package.
	Definition []byte
	// SinceMs is the log time after which the schedule's times count.
	SinceMs int64
	// Partition publishes the packets, and stores the last published time. If it is retired, the heir that has the repository does.
	Partition uint16
	// Moving is set after Partition has changed, until the partition From has handed over the last
	// time. No partition publishes meanwhile.
	Moving bool
	From   uint16
	// LastMs and LastLocal are the last time that was handed over.
	LastMs    int64
	LastLocal string
}

// Schedules are all schedules of the cluster.
type Schedules = Catalog[*Schedule]

func (s *Schedule) storedName() string { return s.Name }
func (s *Schedule) record() Record     { return scheduleRecord(s) }
func (*Schedule) revisionTable() byte  { return tableScheduleRevision }

func scheduleRecord(s *Schedule) Record {
	b := binary.BigEndian.AppendUint64([]byte{version1}, s.ID)
	b = binary.BigEndian.AppendUint32(b, s.Version)
	b = binary.BigEndian.AppendUint64(b, uint64(s.SinceMs))
	b = binary.BigEndian.AppendUint16(b, s.Partition)
	b = binary.BigEndian.AppendUint16(append(b, enum.Bit[byte](s.Moving)), s.From)
	b = appendName(binary.BigEndian.AppendUint64(b, uint64(s.LastMs)), s.LastLocal)
	return Record{append(tablePrefix(tableSchedule), s.Name...), appendBytes(b, s.Definition)}
}

func parseSchedule(k, b []byte) (*Schedule, error) {
	d := newDecoder(b)
	s := &Schedule{
		Name: string(bytes.TrimPrefix(k, tablePrefix(tableSchedule))), ID: d.Uint64(), Version: d.Uint32(), SinceMs: int64(d.Uint64()),
		Partition: d.Uint16(), Moving: d.bool(), From: d.Uint16(), LastMs: int64(d.Uint64()), LastLocal: d.name(), Definition: d.bytes(),
	}
	return s, d.finish()
}

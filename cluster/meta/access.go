package meta

import (
	"bytes"
	"encoding/binary"
)

const (
	tableAccess         = 13
	tableAccessRevision = 14
)

// AccessRecord stores a key, a namespace's limits, a shared limit or a cluster setting. Package node/internal/access defines
// the names and data of all records except ZoneSettings and the shared limits. Apply treats the records as opaque, except in share.go.
type AccessRecord struct {
	// Name is a stored name, so the record is deleted with its namespace.
	Name string
	// ID is the revision that created the record. It is never reused.
	ID      uint64
	Version uint32
	// UsedMs is the last use that a node has reported, in Unix milliseconds.
	UsedMs int64
	Data   []byte
}

// Access holds all access records of the cluster. The catalog's revision stays the same if only a record's UsedMs changes.
type Access = Catalog[*AccessRecord]

func (r *AccessRecord) storedName() string { return r.Name }
func (r *AccessRecord) record() Record     { return accessRecord(r) }
func (*AccessRecord) revisionTable() byte  { return tableAccessRevision }

func accessRecord(r *AccessRecord) Record {
	b := binary.BigEndian.AppendUint64([]byte{version1}, r.ID)
	b = binary.BigEndian.AppendUint32(b, r.Version)
	b = binary.BigEndian.AppendUint64(b, uint64(r.UsedMs))
	return Record{append(tablePrefix(tableAccess), r.Name...), appendBytes(b, r.Data)}
}

func parseAccess(k, b []byte) (*AccessRecord, error) {
	d := newDecoder(b)
	r := &AccessRecord{Name: string(bytes.TrimPrefix(k, tablePrefix(tableAccess))), ID: d.Uint64(), Version: d.Uint32(), UsedMs: int64(d.Uint64()), Data: d.bytes()}
	return r, d.finish()
}

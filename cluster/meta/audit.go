package meta

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// The audit is too large for the View, so it exists only in the state.
const (
	tableAudit       = 16
	tableAuditQueue  = 17
	tableAuditUsage  = 18
	tableAuditWriter = 19
)

// The limits of the audit. The oldest records go first. Changes and summaries have separate limits in
// each namespace, so that neither another team nor a flood of refusals displaces a team's changes
// before the whole audit is full.
const (
	AuditRetention       = 90 * 24 * time.Hour
	MaxAuditBytes        = 128 << 20
	MaxAuditChangeBytes  = 8 << 20
	MaxAuditSummaryBytes = 2 << 20
	// MaxAuditRecordBytes and MaxAuditBatch limit one AppendAudit.
	MaxAuditRecordBytes = 16 << 10
	MaxAuditBatch       = 64

	// auditOverhead is what a record counts in addition to its data.
	auditOverhead = 48
	// auditSeqShift makes room for 1,024 records in each millisecond.
	auditSeqShift = 10
)

// AuditOfCluster is the AuditQueue.Namespace of records that belong to no namespace.
const AuditOfCluster namespace.ID = math.MaxUint32

// AuditQueue identifies the records that share a limit.
type AuditQueue struct {
	Namespace namespace.ID
	// Summary is set for counts of refusals and reads, and unset for changes.
	Summary bool
}

// AuditRecord is a record of the audit. Package node/internal/access/audit defines its data.
type AuditRecord struct {
	AuditQueue
	Data []byte
}

// AuditSeq numbers the records. It grows with the log time at which they were stored.
type AuditSeq uint64

// AuditSeqAt returns the lowest number of the records that were stored from a time on.
func AuditSeqAt(unixMs int64) AuditSeq { return AuditSeq(max(unixMs, 0)) << auditSeqShift }

// ScanAudit visits the records from a number on, in order, until visit returns false.
func (s *Store) ScanAudit(from AuditSeq, visit func(AuditSeq, AuditRecord) bool) error {
	return scanAudit(s.state, from, visit)
}

func scanAudit(r storage.Reader, from AuditSeq, visit func(AuditSeq, AuditRecord) bool) error {
	var bad error
	err := r.Scan(auditKey(from), tableEnd(tableAudit), func(k, v []byte) bool {
		d := newDecoder(v)
		record := d.auditRecord()
		if bad = d.finish(); len(k) != len(auditKey(0)) {
			bad = errMalformed
		}
		bad = wrapCorrupt(k, "audit record", bad)
		return bad == nil && visit(AuditSeq(binary.BigEndian.Uint64(k[3:])), record)
	})
	return errors.Join(bad, err)
}

func (q AuditQueue) append(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(q.Namespace)), enum.Bit[byte](q.Summary))
}

func (q AuditQueue) limit() uint64 {
	if q.Summary {
		return MaxAuditSummaryBytes
	}
	return MaxAuditChangeBytes
}

func (r *AuditRecord) append(b []byte) []byte { return appendBytes(r.AuditQueue.append(b), r.Data) }

func (r *AuditRecord) size() uint64 { return uint64(len(r.Data)) + auditOverhead }

func (d *decoder) auditRecord() AuditRecord {
	return AuditRecord{AuditQueue{namespace.ID(d.Uint32()), d.bool()}, d.bytes()}
}

func auditKey(seq AuditSeq) []byte {
	return binary.BigEndian.AppendUint64(tablePrefix(tableAudit), uint64(seq))
}

func auditQueueKey(q AuditQueue, seq AuditSeq) []byte {
	return binary.BigEndian.AppendUint64(q.append(tablePrefix(tableAuditQueue)), uint64(seq))
}

func auditWriterKey(n identity.NodeID) []byte { return append(tablePrefix(tableAuditWriter), n[:]...) }

// auditUsage counts the records of a queue, or of the whole audit.
type auditUsage struct {
	bytes uint64
	// first is at most the number of the oldest record. Scans begin there, and so skip the deleted keys.
	first, last AuditSeq
}

func (u *auditUsage) record(key []byte) Record {
	b := binary.BigEndian.AppendUint64([]byte{version1}, u.bytes)
	b = binary.BigEndian.AppendUint64(b, uint64(u.first))
	return Record{key, binary.BigEndian.AppendUint64(b, uint64(u.last))}
}

// auditCounter is the name under which errors refer to the audit's bookkeeping records.
const auditCounter = "audit counter"

func readAuditUsage(r storage.Reader, key []byte) (u auditUsage, err error) {
	u, _, err = readValue(r, key, auditCounter, func(d *decoder) auditUsage {
		return auditUsage{d.Uint64(), AuditSeq(d.Uint64()), AuditSeq(d.Uint64())}
	})
	return u, err
}

// AuditExpiresMs returns the log time at which the oldest record expires, or 0 if there is none.
func (s *Store) AuditExpiresMs() (ms int64, err error) {
	u, err := readAuditUsage(s.state, tablePrefix(tableAuditUsage))
	if err != nil || u.bytes == 0 {
		return 0, err
	}
	err = s.ScanAudit(u.first, func(seq AuditSeq, _ AuditRecord) bool {
		ms = int64(seq>>auditSeqShift) + AuditRetention.Milliseconds()
		return false
	})
	return ms, err
}

// LastAuditBatch returns the last batch of a node that this replica has applied, or 0.
func (s *Store) LastAuditBatch(writer identity.NodeID) (batch uint64, err error) {
	batch, _, err = readValue(s.state, auditWriterKey(writer), auditCounter, (*decoder).Uint64)
	return batch, err
}

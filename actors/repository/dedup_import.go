package repository

import (
	"iter"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// ImportedID is one packet id for [Machine.ImportIDs].
type ImportedID struct {
	Repo       string
	ID         []byte
	Seq        Seq
	ContentCRC uint32
	AtMs       int64 // the log time at which its dedup window starts
}

// ImportIDs encodes packet ids as Apply would have stored them at the log times [fromMs, toMs). It bypasses the
// log, so using it in a running cluster would make the replicas differ. It exists only for package actors/idfill,
// which prepares a stopped node for a load test. It is in this package because keys and dedup buckets are private.
//
// ImportIDs splits the time range by dedup bucket, and calls the function `ids` for each part, oldest first. That
// function must yield the ids sorted by repository and id, and may reuse their memory. The function `write`
// receives the records in key order, all within [View.IDRange], and must not keep its arguments. The caller must
// store these records first, then eff, and then discard m.
//
// If the partition already has dedup buckets, ImportIDs does nothing and returns false.
func (m *Machine) ImportIDs(
	fromMs, toMs int64, ids func(fromMs, toMs int64) iter.Seq[ImportedID],
	write func(key, value []byte) error, eff *Effects,
) (imported bool, err error) {
	if len(m.state.Buckets) > 0 {
		return false, nil
	}
	m.writeTo(eff)
	defer m.writeTo(nil)
	finalMs := max(m.state.LogTimeMs, toMs)
	for m.state.LogTimeMs = fromMs; m.state.LogTimeMs < toMs; {
		bucket := m.currentBucket()
		endMs := min(m.state.Buckets[len(m.state.Buckets)-1].EndMs, toMs)
		for x := range ids(m.state.LogTimeMs, endMs) {
			if err := write(m.state.Keys.ID(bucket, x.Repo, x.ID), m.encodeIDRecord(record.ID{Seq: x.Seq, AtMs: x.AtMs, CRC: x.ContentCRC})); err != nil {
				return false, err
			}
		}
		m.state.LogTimeMs = endMs
	}
	m.state.LogTimeMs, m.statsDirty = finalMs, true
	m.storeGroupsAndStats()
	return true, nil
}

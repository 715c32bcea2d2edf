package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// maxBuckets allows six buckets to cover the dedup window, and one that is being filled.
const maxBuckets = 7

// rollBuckets opens a bucket for the current log time if needed. After the dedup window was
// lengthened, the old short buckets live longer and may use up maxBuckets. The newest bucket is
// then extended, so that no id is dropped early.
func (m *Machine) rollBuckets() {
	n := len(m.state.Buckets)
	if n > 0 && m.state.LogTimeMs < m.state.Buckets[n-1].EndMs {
		return
	}
	m.replayDropBuckets()
	m.statsDirty = true
	end := m.state.LogTimeMs + (m.bucketLifetimeMs()+maxBuckets-2)/(maxBuckets-1)
	if n = len(m.state.Buckets); m.bucketsFull() {
		m.state.Buckets[n-1].EndMs = end
		return
	}
	expected := 0
	if n > 0 && m.state.Buckets[n-1].Bloom != nil {
		expected = m.state.Buckets[n-1].Bloom.Keys
	}
	m.state.Buckets = append(m.state.Buckets, state.DedupBucket{Bucket: record.Bucket{ID: m.state.Stats.NextBucket, StartMs: m.state.LogTimeMs, EndMs: end}, KeyFilter: state.KeyFilter{Bloom: state.NewBloom(expected), Complete: true}})
	m.state.Stats.NextBucket++
}

// bucketLifetimeMs estimates how long a bucket of ids and results is kept after its time range ends: the longest of the dedup window and
// the results' times to live.
func (m *Machine) bucketLifetimeMs() int64 {
	kept := max(m.state.DefaultNamespace.Limits.DedupWindowMs, m.state.Cfg.ResultTTLMs)
	for _, g := range m.state.DefaultNamespace.Groups {
		kept = max(kept, g.Cfg.LongestTTL())
	}
	return int64(kept)
}

// deleteBucket deletes a bucket's ids, results and finished repositories with range deletes.
func (m *Machine) deleteBucket(id uint32) {
	for _, table := range tablesWithRule(withBucket) {
		if m.bucketsMayHave(table) {
			m.eff.deleteRange(m.bucketPrefix(table, id), m.bucketPrefix(table, id+1))
		}
	}
	if m.state.FinishedSeq != 0 {
		m.raiseForgottenSeq(Seq(m.state.FinishedSeq))
	}
}

func (m *Machine) bucketsMayHave(table byte) bool {
	return table != record.TableFinished || m.state.FinishedSeq != 0
}

func (m *Machine) bucketPrefix(table byte, id uint32) []byte {
	return record.AppendU32(state.CloneKey(m.state.Keys.Table(table)), id)
}

// rememberID records an id in the same batch as its packet.
func (m *Machine) rememberID(repo string, id []byte, x record.ID) {
	if invariant.Broken(invariant.DedupApart) {
		m.delayID(repo, id, x)
		return
	}
	m.writeID(repo, id, x)
}

// replaceID overwrites the record of a packet id that was stored with the time oldMs. The new record gets a later time, because the old
// record may remain in another bucket, and a lookup uses the latest one.
func (m *Machine) replaceID(repo string, id []byte, x record.ID, oldMs int64) {
	x.AtMs = max(x.AtMs, oldMs+1)
	m.keepBucketUntil(m.writeID(repo, id, x), x.ExpiryMs(m.state.DedupWindowMs(repo)))
}

// writeID stores an id, and returns its bucket.
func (m *Machine) writeID(repo string, id []byte, x record.ID) (b *state.DedupBucket) {
	if ns := m.state.FindNamespace(namespace.Of(repo)); x.UntilMs != 0 {
		b = m.timedBucket(ns, x.UntilMs)
	} else {
		b = m.bucketForID(ns, x.AtMs)
	}
	key := m.state.Keys.ID(b.ID, repo, id)
	m.eff.set(key, m.encodeIDRecord(x))
	m.addToBucketFilter(b, state.HashKeySuffix(key[record.IDHashOffset:]))
	return b
}

func (m *Machine) encodeIDRecord(x record.ID) []byte {
	if m.state.Replays(legacy.NoKindInIDs) {
		x.Kind = 0
	}
	m.vbuf = x.Append(m.vbuf[:0])
	return m.vbuf
}

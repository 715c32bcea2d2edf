package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// dedupBucket is a record.Bucket with a Bloom filter of its packet ids.
type dedupBucket struct {
	record.Bucket
	keyFilter
}

// maxBuckets allows six buckets to cover the dedup window, and one that is being filled.
const maxBuckets = 7

// rollBuckets opens a bucket for the current log time if needed. After the dedup window was
// lengthened, the old short buckets live longer and may use up maxBuckets. The newest bucket is
// then extended, so that no id is dropped early.
func (m *Machine) rollBuckets() {
	n := len(m.buckets)
	if n > 0 && m.logTimeMs < m.buckets[n-1].EndMs {
		return
	}
	if !m.levelManaged() { // from then on, housekeeping must first move the ids of waiting packets
		m.dropBuckets()
	}
	m.statsDirty = true
	end := m.logTimeMs + (m.bucketLifetimeMs()+maxBuckets-2)/(maxBuckets-1)
	if n = len(m.buckets); m.bucketsFull() {
		m.buckets[n-1].EndMs = end
		return
	}
	expected := 0
	if n > 0 && m.buckets[n-1].bloom != nil {
		expected = m.buckets[n-1].bloom.keys
	}
	m.buckets = append(m.buckets, dedupBucket{record.Bucket{ID: m.stats.NextBucket, StartMs: m.logTimeMs, EndMs: end}, keyFilter{newBloom(expected), true}})
	m.stats.NextBucket++
}

// bucketLifetimeMs estimates how long a bucket is kept after its end. Its contents decide the
// actual time: see bucketExpired.
func (m *Machine) bucketLifetimeMs() int64 {
	kept := max(m.defaultNamespace.limits.DedupWindowMs, m.cfg.ResultTTLMs)
	for _, g := range m.defaultNamespace.groups {
		kept = max(kept, g.Cfg.LongestTTL())
	}
	return int64(kept)
}

// dropBuckets deletes the default namespace's expired buckets.
func (m *Machine) dropBuckets() {
	for len(m.buckets) > 0 && m.bucketExpired(&m.buckets[0], m.logTimeMs) {
		m.deleteBucket(m.buckets[0].ID)
		m.buckets = append(m.buckets[:0], m.buckets[1:]...)
		m.statsDirty = true
	}
}

// deleteBucket deletes a bucket's ids and results with range deletes.
func (m *Machine) deleteBucket(id uint32) {
	m.eff.deleteRange(cloneKey(m.keys.IDBucket(id)), cloneKey(m.keys.IDBucket(id+1)))
	m.eff.deleteRange(cloneKey(m.keys.ResultBucket(id)), cloneKey(m.keys.ResultBucket(id+1)))
}

func (m *Machine) currentBucket() uint32 {
	m.rollBuckets()
	return m.buckets[len(m.buckets)-1].ID
}

// rememberID records an id in the same batch as its packet.
func (m *Machine) rememberID(repo string, id []byte, x record.ID) {
	if invariant.Broken(invariant.DedupApart) {
		m.delayID(repo, id, x)
		return
	}
	m.writeID(repo, id, x)
}

// replaceID replaces the record of an id whose dedup window starts at oldMs. The new window starts later than
// oldMs, because a lookup uses the record with the latest start.
func (m *Machine) replaceID(repo string, id []byte, x record.ID, oldMs int64) {
	x.AtMs = max(x.AtMs, oldMs+1)
	m.keepBucketUntil(m.writeID(repo, id, x), x.AtMs+m.dedupWindowMs(repo))
}

// writeID stores an id, and returns its bucket.
func (m *Machine) writeID(repo string, id []byte, x record.ID) *dedupBucket {
	b := m.bucketForID(m.findNamespace(namespace.Of(repo)), x.AtMs)
	key := m.keys.ID(b.ID, repo, id)
	m.eff.set(key, m.encodeIDRecord(x))
	if b.bloom != nil && b.bloom.add(hashKeySuffix(key[record.IDHashOffset:])) {
		m.limitFilterMemory()
	}
	return b
}

func (m *Machine) encodeIDRecord(x record.ID) []byte {
	m.vbuf = x.Append(m.vbuf[:0])
	return m.vbuf
}

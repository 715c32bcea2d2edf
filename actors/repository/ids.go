package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/invariant"
)

// dedupBucket is a slice of log time whose dedup ids and results are dropped together.
type dedupBucket struct {
	id             uint32
	startMs, endMs int64
	untilMs        int64 // when the last of its results ends
	keyFilter            // of its ids
}

// maxBuckets: six make the window, and one is being filled.
const maxBuckets = 7

// rollBuckets opens the bucket of the current log time. When the window was raised
// there are as many as there may be, narrow ones that stay for longer now: then the
// newest goes on, and nothing is forgotten before its time.
func (m *Machine) rollBuckets() {
	n := len(m.buckets)
	if n > 0 && m.logTimeMs < m.buckets[n-1].endMs {
		return
	}
	m.dropBuckets()
	m.statsDirty = true
	end := m.logTimeMs + (m.bucketLifetimeMs()+maxBuckets-2)/(maxBuckets-1)
	if n = len(m.buckets); n == maxBuckets {
		m.buckets[n-1].endMs = end
		return
	}
	expected := 0
	if n > 0 && m.buckets[n-1].bloom != nil {
		expected = m.buckets[n-1].bloom.keys
	}
	m.buckets = append(m.buckets, dedupBucket{id: m.stats.nextBucket, startMs: m.logTimeMs, endMs: end, keyFilter: keyFilter{newBloom(expected), true}})
	m.stats.nextBucket++
}

// bucketLifetimeMs is how long a bucket is expected to stay after its end. How long it does
// is said by what is in it.
func (m *Machine) bucketLifetimeMs() int64 {
	kept := max(m.cfg.DedupWindowMs, m.cfg.ResultTTLMs)
	for _, g := range m.groups {
		kept = max(kept, g.cfg.longestTTL())
	}
	return int64(kept)
}

// dropBuckets forgets the buckets that end before the window begins, each whole.
func (m *Machine) dropBuckets() {
	for len(m.buckets) > 0 && m.bucketExpired(&m.buckets[0], m.logTimeMs) {
		id := m.buckets[0].id
		m.eff.deleteRange(cloneKey(m.keyIDBucket(id)), cloneKey(m.keyIDBucket(id+1)))
		m.eff.deleteRange(cloneKey(m.keyResultBucket(id)), cloneKey(m.keyResultBucket(id+1)))
		m.buckets = append(m.buckets[:0], m.buckets[1:]...)
		m.statsDirty = true
	}
}

// bucketExpired says whether nothing in the bucket counts any more.
func (m *Machine) bucketExpired(b *dedupBucket, now int64) bool {
	return max(b.endMs+int64(m.cfg.DedupWindowMs), b.untilMs) <= now
}

func (m *Machine) currentBucket() uint32 {
	m.rollBuckets()
	return m.buckets[len(m.buckets)-1].id
}

// findID looks an id up in the buckets of the window, newest first. An id that is
// older than the window is not found, wherever its bucket ends, unless a result is kept
// for it.
func (m *Machine) findID(repo string, id []byte) (seq Seq, crc uint32, found bool, err error) {
	seq, _, crc, found, err = m.findIDWithTime(repo, id)
	return seq, crc, found, err
}

// findIDWithTime is findID, and answers since when the id counts as known: one whose result is
// kept for longer than the window, from later on than it was.
func (m *Machine) findIDWithTime(repo string, id []byte) (seq Seq, at int64, crc uint32, found bool, err error) {
	key := m.keyID(0, repo, id)
	h := hashKeySuffix(key[idHashOffset:])
	for i := len(m.buckets) - 1; i >= 0; i-- {
		b := &m.buckets[i]
		if m.bucketExpired(b, m.logTimeMs) {
			continue
		}
		if !b.mayContain(h) {
			continue
		}
		get := m.state.Get
		if i == len(m.buckets)-1 {
			get = m.get // this entry writes to the newest one only
		}
		v, ok, err := get(setKeyBucket(key, b.id))
		if err != nil {
			return 0, 0, 0, false, err
		}
		if !ok {
			continue
		}
		d := decoder{b: v}
		version, seq, at, crc := d.byte(), Seq(d.uvarint()), int64(d.uvarint()), d.uint32()
		if d.err != nil || version != version1 {
			return 0, 0, 0, false, &CorruptError{cloneKey(key), fmt.Sprintf("dedup id, version %d: %v", version, d.err)}
		}
		if at+int64(m.cfg.DedupWindowMs) <= m.logTimeMs {
			return 0, 0, 0, false, nil
		}
		return seq, at, crc, true, nil
	}
	return 0, 0, 0, false, nil
}

// rememberID records an id in the same batch as its packet.
func (m *Machine) rememberID(repo string, id []byte, seq Seq, crc uint32) {
	if invariant.Broken(invariant.DedupApart) && m.delayID(repo, id, seq, crc) {
		return
	}
	m.writeID(repo, id, seq, crc, m.logTimeMs)
}

// writeID has an id be known from a log time on, for the dedup window.
func (m *Machine) writeID(repo string, id []byte, seq Seq, crc uint32, at int64) {
	b := m.currentBucket()
	key := m.keyID(b, repo, id)
	m.eff.set(key, m.encodeIDRecord(seq, crc, at))
	if f := m.buckets[len(m.buckets)-1].bloom; f != nil && f.add(hashKeySuffix(key[idHashOffset:])) {
		m.limitFilterMemory()
	}
}

func (m *Machine) encodeIDRecord(seq Seq, crc uint32, at int64) []byte {
	v := binary.AppendUvarint(append(m.vbuf[:0], version1), uint64(seq))
	v = binary.AppendUvarint(v, uint64(at))
	m.vbuf = binary.LittleEndian.AppendUint32(v, crc)
	return m.vbuf
}

// maxNumericIDs bounds how many ids of a repository are looked at for that of one packet.
const maxNumericIDs = 1024

// NumericID returns the id of a packet if it is known and has digits only. Where a repository has more such ids than are
// looked at, it returns one of them: senders that count their packets count all of them.
func (m *Machine) NumericID(repo []byte, seq Seq) (id string, err error) {
	looked := 0
	for i := len(m.buckets) - 1; i >= 0 && id == ""; i-- {
		prefix := cloneKey(m.keyID(m.buckets[i].id, string(repo), nil))
		scanErr := m.state.Scan(append(cloneKey(prefix), '0'), append(cloneKey(prefix), '9'+1), func(k, v []byte) bool {
			name := k[len(prefix):]
			if len(bytes.Trim(name, "0123456789")) > 0 {
				return true
			}
			looked++
			d := decoder{b: v}
			if d.byte(); Seq(d.uvarint()) == seq && d.err == nil || looked >= maxNumericIDs {
				id = string(name)
			}
			return id == ""
		})
		if scanErr != nil {
			return "", scanErr
		}
	}
	return id, nil
}

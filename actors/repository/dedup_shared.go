package repository

import (
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// The namespaces other than the default one share their dedup buckets, so that ten thousand of them
// need no more buckets and filters than a few. A shared bucket belongs to a class: it takes only
// records that are kept for about the class's lifetime. So a short dedup window never waits for a long
// one, nor for a result. Each namespace lists the buckets that it has written to, and reads only those.
//
// Timed buckets (record.Bucket.Timed) have classes of their own, which the default namespace uses too. They are dropped
// without being read, however many packets wait.

const (
	// maxExactClasses is how many classes may exist before a further dedup window is rounded up, like
	// the lifetime of every result, to a minute times a power of two. It counts only the classes whose
	// lifetime is not such a number.
	maxExactClasses = 16
	// maxClassBuckets limits a class's buckets. It needs more than maxBuckets only while longer dedup
	// windows hold old ones: see holdBuckets.
	maxClassBuckets = 4 * maxBuckets
	// maxClassMs is the longest class. It takes all longer lifetimes too.
	maxClassMs = minute << 20
)

// roundedClass returns the shortest rounded class for a lifetime.
func roundedClass(lifetimeMs int64) int64 {
	classMs := int64(minute)
	for classMs < min(lifetimeMs, maxClassMs) {
		classMs *= 2
	}
	return classMs
}

// classOfWindow returns the class for the ids of a dedup window.
func (m *Machine) classOfWindow(windowMs int64) int64 {
	var known [maxExactClasses]int64
	exact := known[:0]
	for i := len(m.state.SharedBuckets) - 1; i >= 0; i-- {
		classMs := m.state.SharedBuckets[i].ClassMs
		if classMs == windowMs {
			return windowMs
		}
		if classMs != roundedClass(classMs) && !slices.Contains(exact, classMs) {
			exact = append(exact, classMs)
		}
	}
	if len(exact) < maxExactClasses && windowMs > 0 && windowMs < maxClassMs {
		return windowMs
	}
	return roundedClass(windowMs)
}

// openBucket returns the bucket that takes a class's records now, and adds it to the namespace's list.
// The pointer is valid until the next call.
func (m *Machine) openBucket(ns *state.Namespace, classMs int64, timed bool) *state.DedupBucket {
	b := m.newestBucket(classMs, timed)
	if b == nil || b.EndMs <= m.state.LogTimeMs {
		b = m.rollClass(classMs, timed)
	}
	if !slices.Contains(ns.Buckets, b.ID) {
		ns.Buckets = slices.DeleteFunc(ns.Buckets, func(id uint32) bool { return m.state.SharedBucket(id) == nil })
		at, _ := slices.BinarySearch(ns.Buckets, b.ID)
		ns.Buckets = slices.Insert(ns.Buckets, at, b.ID)
		m.touchNamespace(ns)
	}
	return b
}

func (m *Machine) newestBucket(classMs int64, timed bool) *state.DedupBucket {
	for i := len(m.state.SharedBuckets) - 1; i >= 0; i-- {
		if b := &m.state.SharedBuckets[i]; b.ClassMs == classMs && b.Timed == timed {
			return b
		}
	}
	return nil
}

// rollClass opens a class's next bucket. If the class has too many, it extends the newest instead.
func (m *Machine) rollClass(classMs int64, timed bool) *state.DedupBucket {
	count, expected := 0, 0
	for i := range m.state.SharedBuckets {
		if b := &m.state.SharedBuckets[i]; b.ClassMs == classMs && b.Timed == timed {
			if count++; b.Bloom != nil {
				expected = b.Bloom.Keys
			}
		}
	}
	if count < maxClassBuckets {
		m.state.SharedBuckets = append(m.state.SharedBuckets, state.DedupBucket{
			Bucket: record.Bucket{ID: m.state.Stats.NextBucket, ClassMs: classMs, Timed: timed, StartMs: m.state.LogTimeMs}, KeyFilter: state.KeyFilter{Bloom: state.NewBloom(expected), Complete: true},
		})
		m.state.Stats.NextBucket, m.statsDirty = m.state.Stats.NextBucket+1, true
	}
	b := m.newestBucket(classMs, timed)
	b.EndMs = m.state.LogTimeMs + (classMs+maxBuckets-2)/(maxBuckets-1)
	b.UntilMs = max(b.UntilMs, b.EndMs)
	m.storeSharedBucket(b)
	return b
}

// keepBucketUntil makes a bucket last at least until a log time.
func (m *Machine) keepBucketUntil(b *state.DedupBucket, untilMs int64) {
	if untilMs <= b.UntilMs {
		return
	}
	if b.UntilMs = untilMs; b.IsShared() {
		m.storeSharedBucket(b)
	} else {
		m.statsDirty = true
	}
}

// bucketForID returns the bucket for an id whose dedup window starts at the log time at. In the
// default namespace the caller must keep the bucket if that time is in the future.
func (m *Machine) bucketForID(ns *state.Namespace, at int64) *state.DedupBucket {
	windowMs := int64(ns.Limits.DedupWindowMs)
	if ns.Cfg.ID == namespace.Default || at > m.state.LogTimeMs { // a result has extended the id
		return m.bucketForResult(ns, at+windowMs)
	}
	b := m.openBucket(ns, m.classOfWindow(windowMs), false)
	m.keepBucketUntil(b, b.EndMs+windowMs)
	return b
}

// bucketForResult returns the bucket for a record that expires at a log time. In the default
// namespace the caller must keep the bucket until then.
func (m *Machine) bucketForResult(ns *state.Namespace, untilMs int64) *state.DedupBucket {
	if ns.Cfg.ID == namespace.Default {
		m.rollBuckets()
		return &m.state.Buckets[len(m.state.Buckets)-1]
	}
	return m.bucketUntil(ns, untilMs, false)
}

// timedBucket returns the bucket for an id with its own window, or for a finished repository that is record.Repo.Timed.
func (m *Machine) timedBucket(ns *state.Namespace, untilMs int64) *state.DedupBucket {
	return m.bucketUntil(ns, untilMs, true)
}

func (m *Machine) bucketUntil(ns *state.Namespace, untilMs int64, timed bool) *state.DedupBucket {
	b := m.openBucket(ns, roundedClass(untilMs-m.state.LogTimeMs), timed)
	m.keepBucketUntil(b, b.EndMs+untilMs-m.state.LogTimeMs) // as for a write at the bucket's end: one update serves all
	return b
}

// holdBuckets keeps a namespace's ids for its dedup window, which has just become longer.
func (m *Machine) holdBuckets(ns *state.Namespace) {
	for _, id := range ns.Buckets {
		if b := m.state.SharedBucket(id); b != nil && !m.state.BucketExpired(b, m.state.LogTimeMs) {
			m.keepBucketUntil(b, b.EndMs+int64(ns.Limits.DedupWindowMs))
		}
	}
}

func (m *Machine) storeSharedBucket(b *state.DedupBucket) {
	m.vbuf = b.AppendShared(m.vbuf[:0])
	m.eff.set(m.state.Keys.SharedBucket(b.ID), m.vbuf)
}

func (m *Machine) loadSharedBuckets() error {
	return m.state.ScanTable(record.TableSharedBucket, func(k, v []byte) error {
		b := state.DedupBucket{KeyFilter: state.KeyFilter{Bloom: state.NewBloom(0)}}
		if len(k) != 3+4 || !b.DecodeShared(v) {
			return state.Corrupt(k, "shared bucket")
		}
		b.ID = binary.BigEndian.Uint32(k[3:])
		m.state.SharedBuckets = append(m.state.SharedBuckets, b)
		return nil
	})
}

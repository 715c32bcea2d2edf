package repository

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// bucketExpired reports whether all ids and results in the bucket have expired.
func (m *View) bucketExpired(b *dedupBucket, now int64) bool {
	if b.IsShared() {
		return b.UntilMs <= now
	}
	return max(b.EndMs+int64(m.defaultNamespace.limits.DedupWindowMs), b.UntilMs) <= now
}

// dedupWindowMs returns the dedup window of a repository's namespace, or 0 if that is unknown.
func (m *View) dedupWindowMs(repo string) int64 {
	if ns := m.namespace(namespace.Of(repo)); ns != nil {
		return int64(ns.limits.DedupWindowMs)
	}
	return 0
}

// findID recognises a duplicate: it looks a packet id up in the buckets, newest first. An id older
// than the dedup window is not found even if its bucket still exists, unless a result has extended
// the id (see extendID) or its packet still waits (see findWaitingID). now is not before the log time.
func (m *View) findID(repo string, id []byte, now int64) (newest record.ID, found bool, err error) {
	ns := m.namespace(namespace.Of(repo))
	if ns == nil {
		return record.ID{}, false, nil
	}
	key := m.keys.ID(0, repo, id)
	h := hashKeySuffix(key[record.IDHashOffset:])
	for i := m.bucketCount(ns) - 1; i >= 0; i-- {
		b := m.bucketAt(ns, i)
		if b == nil || !m.levelManaged() && m.bucketExpired(b, m.logTimeMs) || !b.mayContain(h) {
			continue
		}
		x, ok, err := m.readID(b, key)
		if err != nil {
			return record.ID{}, false, err
		}
		if ok && (!found || x.AtMs > newest.AtMs || x.AtMs == newest.AtMs && x.Seq > newest.Seq) {
			newest, found = x, true
		}
		if ok && !b.IsShared() { // with several classes, an older bucket may have the newer record
			break
		}
	}
	if !found || newest.AtMs+int64(ns.limits.DedupWindowMs) <= now {
		if newest, found, err = m.findWaitingID(repo, id, newest, now); !found || err != nil {
			return record.ID{}, false, err
		}
	}
	return newest, true, nil
}

// readID reads an id from one bucket. key is the id's key in any bucket.
func (m *View) readID(b *dedupBucket, key []byte) (x record.ID, ok bool, err error) {
	get := m.state.Get
	if m.logTimeMs < b.EndMs {
		get = m.get // this entry writes only to open buckets
	}
	v, ok, err := get(record.SetKeyBucket(key, b.ID))
	if err != nil || !ok {
		return x, false, err
	}
	err = corruptIf(key, x.Decode(v))
	return x, err == nil, err
}

// maxNumericIDs limits how many ids NumericID examines.
const maxNumericIDs = 1024

// NumericID returns a packet's id if the id is known and consists of digits only. If the repository
// has more than maxNumericIDs such ids, it may return another packet's: a sender that uses numeric
// ids uses them for all packets.
func (m *View) NumericID(repo []byte, seq Seq) (id string, err error) {
	examined := 0
	for b := range m.bucketsOf(m.namespace(namespace.Of(repo))) {
		prefix := cloneKey(m.keys.ID(b.ID, string(repo), nil))
		scanErr := m.state.Scan(append(cloneKey(prefix), '0'), append(cloneKey(prefix), '9'+1), func(k, v []byte) bool {
			name := k[len(prefix):]
			if len(bytes.Trim(name, "0123456789")) > 0 {
				return true
			}
			examined++
			var x record.ID
			if x.Decode(v) == nil && x.Seq == seq || examined >= maxNumericIDs {
				id = string(name)
			}
			return id == ""
		})
		if scanErr != nil {
			return "", scanErr
		}
		if id != "" {
			break
		}
	}
	return id, nil
}

// sharedBucket returns a shared bucket, or nil if it was dropped.
func (m *View) sharedBucket(id uint32) *dedupBucket {
	at, found := slices.BinarySearchFunc(m.sharedBuckets, id, func(b dedupBucket, id uint32) int { return cmp.Compare(b.ID, id) })
	if !found {
		return nil
	}
	return &m.sharedBuckets[at]
}

// bucketCount and bucketAt list the buckets that may hold a namespace's records, by id. bucketAt
// returns nil for one that was dropped.
func (m *View) bucketCount(ns *namespaceState) int {
	if ns.Cfg.ID == namespace.Default {
		return len(m.buckets)
	}
	return len(ns.Buckets)
}

func (m *View) bucketAt(ns *namespaceState, i int) *dedupBucket {
	if ns.Cfg.ID == namespace.Default {
		return &m.buckets[i]
	}
	return m.sharedBucket(ns.Buckets[i])
}

// bucketsOf yields the buckets that may hold a namespace's records, newest first. ns may be nil.
func (m *View) bucketsOf(ns *namespaceState) iter.Seq[*dedupBucket] {
	return func(yield func(*dedupBucket) bool) {
		if ns == nil {
			return
		}
		for i := m.bucketCount(ns) - 1; i >= 0; i-- {
			if b := m.bucketAt(ns, i); b != nil && !yield(b) {
				return
			}
		}
	}
}

// allBuckets returns the buckets of all namespaces, newest first.
func (m *View) allBuckets() []*dedupBucket {
	all := make([]*dedupBucket, 0, len(m.buckets)+len(m.sharedBuckets))
	for _, list := range [][]dedupBucket{m.buckets, m.sharedBuckets} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	slices.SortFunc(all, func(a, b *dedupBucket) int { return cmp.Compare(b.ID, a.ID) })
	return all
}

// anyBucketExpired reports whether housekeeping can drop a bucket at now.
func (m *View) anyBucketExpired(now int64) bool {
	return len(m.buckets) > 0 && m.bucketExpired(&m.buckets[0], now) ||
		slices.ContainsFunc(m.sharedBuckets, func(b dedupBucket) bool { return m.bucketExpired(&b, now) })
}

// isRemembered reports whether an id in the table of waiting ids is still valid even if its packet no longer waits.
func (m *View) isRemembered(r *repo, x record.ID, now int64) bool {
	return m.levelInstantMarks() && x.AtMs+m.dedupWindowMs(r.id) > now
}

// findWaitingID looks up an id that is not within its dedup window. expired is its newest record in
// the buckets; the sequence is 0 if there is none. A new id costs nothing here unless some repository
// has waiting ids.
func (m *View) findWaitingID(repo string, id []byte, expired record.ID, now int64) (x record.ID, found bool, err error) {
	if !m.levelManaged() || expired.Seq == 0 && m.carry.Repos == 0 {
		return x, false, nil
	}
	r, _, err := m.findRepo([]byte(repo))
	if err != nil || r == nil {
		return x, false, err
	}
	if x, err = m.loadWaitingID(r, id); err != nil {
		return x, false, err
	}
	if expired.Seq > x.Seq || expired.Seq == x.Seq && !m.isRemembered(r, x, now) { // a shared bucket may still have an earlier packet with this id
		x = expired
	}
	if x.Seq == 0 || m.isRemembered(r, x, now) {
		return x, x.Seq != 0, nil
	}
	w := waitCheck{m: m, r: r}
	found, err = w.waits(x.Seq)
	return x, found, err
}

// loadWaitingID reads a record of the table of waiting ids. Its sequence is 0 if there is none.
func (m *View) loadWaitingID(r *repo, id []byte) (x record.ID, err error) {
	if r.HasWaitingIDs {
		_, err = m.getRecord(m.keys.WaitingID(r.id, id), x.Decode)
	}
	return x, err
}

// waitCheck tells which packets of one repository wait. It is valid while the repository does not
// change.
type waitCheck struct {
	m        *View
	r        *repo
	listed   bool
	redriven []Seq // the first sequences of the redriven packets, sorted
}

// waits reports whether the packet that was published under seq waits, or a redriven copy of it.
func (w *waitCheck) waits(seq Seq) (bool, error) {
	x, priority, err := w.m.findPublished(w.r, seq)
	if err != nil {
		return false, err
	}
	if x.Info.Seq != 0 {
		if waits, err := w.m.publishedWaits(w.r, priority, &x); err != nil || waits {
			return waits, err
		}
	}
	err = w.listRedriven()
	_, found := slices.BinarySearch(w.redriven, seq)
	return found, err
}

// listRedriven fills w.redriven once, with the first maxRedrivenSearched packets of each lane and
// priority. Results and lookups follow a redrive no further either.
func (w *waitCheck) listRedriven() error {
	if w.listed {
		return nil
	}
	w.listed = true
	for _, g := range w.m.groupsOf(w.r) {
		l, err := w.m.cachedLane(g, w.r) // loadLane could write, and the cursors are not needed
		if err != nil {
			return err
		}
		for priority := range Priority(Priorities) {
			if l.Redriven[priority] == 0 {
				continue
			}
			list, err := w.m.listRedriven(g, w.r, priority, l.Cursors[priority], maxRedrivenSearched)
			if err != nil {
				return err
			}
			for i := range list {
				p := list[i].Packet()
				if waits, _ := w.m.afterMarks(g, w.r, l, priority, &p, true); waits || !w.m.levelInstantMarks() {
					w.redriven = append(w.redriven, record.FirstSeq(p.RedriveOf, p.EarlierSeqs))
				}
			}
		}
	}
	slices.Sort(w.redriven)
	return nil
}

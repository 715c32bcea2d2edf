package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// BucketExpired reports whether all ids and results in the bucket have expired.
func (st *Partition) BucketExpired(b *DedupBucket, now int64) bool {
	if b.IsShared() {
		return b.UntilMs <= now
	}
	return max(b.EndMs+int64(st.DefaultNamespace.Limits.DedupWindowMs), b.UntilMs) <= now
}

// DedupWindowMs returns the dedup window of a repository's namespace, or 0 if the namespace is unknown.
func (st *Partition) DedupWindowMs(repo string) int64 {
	if ns := st.Namespace(namespace.Of(repo)); ns != nil {
		return int64(ns.Limits.DedupWindowMs)
	}
	return 0
}

// FindID detects a duplicate by searching the buckets for a packet id, newest bucket first. An id older than the
// dedup window is found only if a result has extended it (Machine.extendID) or its packet still waits
// (findWaitingID). An id with its own window is found only within that window. The given time must not be earlier than the log time.
func (st *Partition) FindID(repo string, id []byte, now int64) (newest record.ID, found bool, err error) {
	ns := st.Namespace(namespace.Of(repo))
	if ns == nil {
		return record.ID{}, false, nil
	}
	key := st.Keys.ID(0, repo, id)
	h := HashKeySuffix(key[record.IDHashOffset:])
	for i := st.bucketCount(ns) - 1; i >= 0; i-- {
		b := st.bucketAt(ns, i)
		if b == nil || st.Replays(legacy.NoWaitingIDs) && st.BucketExpired(b, st.LogTimeMs) || !b.MayContain(h) {
			continue
		}
		x, ok, err := st.readID(b, key)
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
	if newest.UntilMs > now {
		return newest, true, nil
	}
	if !found || newest.UntilMs != 0 || newest.AtMs+int64(ns.Limits.DedupWindowMs) <= now {
		if newest, found, err = st.findWaitingID(repo, id, newest, now); !found || err != nil {
			return record.ID{}, false, err
		}
	}
	return newest, true, nil
}

// FindTimerWithID returns the fingerprint of the pending timer that is named after an id, as a record of that id.
func (st *Partition) FindTimerWithID(repo string, id []byte) (x record.ID, found bool, err error) {
	var t record.Timer
	found, err = st.GetRecord(st.Keys.Timer(repo, []byte(wire.TimerNameForID(string(id)))), t.Decode)
	f := record.FingerprintOf(t.ContentCRC, wire.KindOf(wire.OtherFields(t.Payload)))
	return record.ID{CRC: f.Content, Kind: f.Kind}, found, err
}

// readID reads an id from one bucket. key is the id's key in any bucket.
func (st *Partition) readID(b *DedupBucket, key []byte) (x record.ID, ok bool, err error) {
	get := st.Reader.Get
	if st.LogTimeMs < b.EndMs {
		get = st.Get // this entry writes only to open buckets
	}
	v, ok, err := get(record.SetKeyBucket(key, b.ID))
	if err != nil || !ok {
		return x, false, err
	}
	err = CorruptIf(key, x.Decode(v))
	return x, err == nil, err
}

// SharedBucket returns one of the buckets of ids and results that the namespaces share, or nil if it was dropped.
func (st *Partition) SharedBucket(id uint32) *DedupBucket {
	at, found := slices.BinarySearchFunc(st.SharedBuckets, id, func(b DedupBucket, id uint32) int { return cmp.Compare(b.ID, id) })
	if !found {
		return nil
	}
	return &st.SharedBuckets[at]
}

// bucketCount and bucketAt list the buckets that may hold a namespace's records, by id. The default namespace's own
// buckets come before its timed ones. bucketAt returns nil for one that was dropped.
func (st *Partition) bucketCount(ns *Namespace) int {
	if ns.Cfg.ID == namespace.Default {
		return len(st.Buckets) + len(ns.Buckets)
	}
	return len(ns.Buckets)
}

func (st *Partition) bucketAt(ns *Namespace, i int) *DedupBucket {
	if ns.Cfg.ID == namespace.Default {
		if i < len(st.Buckets) {
			return &st.Buckets[i]
		}
		i -= len(st.Buckets)
	}
	return st.SharedBucket(ns.Buckets[i])
}

// BucketsOf yields the buckets that may hold a namespace's records, newest first. ns may be nil.
func (st *Partition) BucketsOf(ns *Namespace) iter.Seq[*DedupBucket] {
	return func(yield func(*DedupBucket) bool) {
		if ns == nil {
			return
		}
		for i := st.bucketCount(ns) - 1; i >= 0; i-- {
			if b := st.bucketAt(ns, i); b != nil && !yield(b) {
				return
			}
		}
	}
}

// AllBuckets returns the buckets of all namespaces, newest first.
func (st *Partition) AllBuckets() []*DedupBucket {
	all := make([]*DedupBucket, 0, len(st.Buckets)+len(st.SharedBuckets))
	for _, list := range [][]DedupBucket{st.Buckets, st.SharedBuckets} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	slices.SortFunc(all, func(a, b *DedupBucket) int { return cmp.Compare(b.ID, a.ID) })
	return all
}

// IsRemembered reports whether an id that is stored outside the buckets is still within its dedup window, so that it counts as known.
func (st *Partition) IsRemembered(r *Repo, x record.ID, now int64) bool {
	return x.AtMs+st.DedupWindowMs(r.ID) > now && !st.Replays(legacy.ShortIDs)
}

// findWaitingID looks up an id that is not within its dedup window. expired is its newest record in
// the buckets; the sequence is 0 if there is none. A new id costs nothing here unless some repository
// has waiting ids.
func (st *Partition) findWaitingID(repo string, id []byte, expired record.ID, now int64) (x record.ID, found bool, err error) {
	if st.Replays(legacy.NoWaitingIDs) || expired.Seq == 0 && st.Carry.Repos == 0 {
		return x, false, nil
	}
	r, _, err := st.findRepo([]byte(repo))
	if err != nil || r == nil {
		return x, false, err
	}
	if x, err = st.LoadWaitingID(r, id); err != nil {
		return x, false, err
	}
	if expired.Seq > x.Seq || expired.Seq == x.Seq && !st.IsRemembered(r, x, now) { // a shared bucket may still have an earlier packet with this id
		x = expired
	}
	if x.UntilMs != 0 { // its own window has ended
		return x, false, nil
	}
	if x.Seq == 0 || st.IsRemembered(r, x, now) {
		return x, x.Seq != 0, nil
	}
	w := WaitCheck{State: st, R: r}
	found, err = w.Waits(x.Seq)
	return x, found, err
}

// LoadWaitingID reads a record of the table of waiting ids. Its sequence is 0 if there is none.
func (st *Partition) LoadWaitingID(r *Repo, id []byte) (x record.ID, err error) {
	if r.HasWaitingIDs {
		_, err = st.GetRecord(st.Keys.WaitingID(r.ID, id), x.Decode)
	}
	return x, err
}

// WaitCheck tells which packets of one repository wait. It is valid while the repository does not
// change.
type WaitCheck struct {
	State    *Partition
	R        *Repo
	Listed   bool
	Redriven []record.Seq // the first sequences of the redriven packets, sorted
}

// Waits reports whether a packet or a redriven copy of it is waiting. seq is the packet's original sequence.
func (w *WaitCheck) Waits(seq record.Seq) (bool, error) {
	x, priority, err := w.State.FindPublished(w.R, seq)
	if err != nil {
		return false, err
	}
	if x.Info.Seq != 0 {
		if waits, err := w.State.PublishedWaits(w.R, priority, &x); err != nil || waits {
			return waits, err
		}
	}
	err = w.ListRedriven()
	_, found := slices.BinarySearch(w.Redriven, seq)
	return found, err
}

// ListRedriven fills w.Redriven, on its first call, with the original sequences of the repository's waiting redriven packets. It lists at
// most MaxRedrivenSearched packets for each lane and priority, the same limit as for results and lookups.
func (w *WaitCheck) ListRedriven() error {
	if w.Listed {
		return nil
	}
	w.Listed = true
	for _, g := range w.State.GroupsOf(w.R) {
		l, err := w.State.CachedLane(g, w.R) // LoadLane could write, and the cursors are not needed
		if err != nil {
			return err
		}
		for priority := range record.Priority(record.Priorities) {
			if l.Redriven[priority] == 0 {
				continue
			}
			list, err := w.State.ListRedriven(g, w.R, priority, l.Cursors[priority], MaxRedrivenSearched)
			if err != nil {
				return err
			}
			for i := range list {
				p := list[i].Packet()
				if waits, _ := w.State.AfterMarks(g, w.R, l, priority, &p, true); waits || w.State.Replays(legacy.LateMarks) {
					w.Redriven = append(w.Redriven, record.FirstSeq(p.RedriveOf, p.EarlierSeqs))
				}
			}
		}
	}
	slices.Sort(w.Redriven)
	return nil
}

// DedupBucket is a record.Bucket with a Bloom filter of its packet ids.
type DedupBucket struct {
	record.Bucket
	KeyFilter
	Finished uint64 // the number of repositories finished into it since the Machine was loaded
}

// HashID returns the hash of a packet id for a new record.
func (st *Partition) HashID(id []byte) record.IDHash {
	if st.Replays(legacy.NoIDHashes) {
		return 0
	}
	return record.HashID(id)
}

// KeysOfID returns all keys under which an id may be stored.
func (st *Partition) KeysOfID(repo string, id []byte) [][]byte {
	keys := [][]byte{CloneKey(st.Keys.WaitingID(repo, id))}
	for b := range st.BucketsOf(st.Namespace(namespace.Of(repo))) {
		keys = append(keys, CloneKey(st.Keys.ID(b.ID, repo, id)))
	}
	return keys
}

func (st *Partition) IsUnordered(r *Repo) bool {
	return wire.IsUnorderedRepo(r.ID) && !st.Replays(legacy.NoUnordered)
}

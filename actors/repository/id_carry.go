package repository

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

func (m *Machine) storeCarry() {
	if m.carry.Repos == 0 && m.carry.EndMs == 0 {
		m.eff.delete(m.keys.Meta(record.MetaCarry))
		return
	}
	m.vbuf = m.carry.Append(m.vbuf[:0])
	m.eff.set(m.keys.Meta(record.MetaCarry), m.vbuf)
}

// bucketsFull reports whether the default namespace must extend its newest bucket instead of opening a new bucket.
// From LevelManaged on, it ignores up to maxBuckets expired buckets that housekeeping has not deleted yet.
func (m *Machine) bucketsFull() bool {
	n := len(m.buckets)
	return n >= 2*maxBuckets || n >= maxBuckets && !m.bucketExpired(&m.buckets[n-maxBuckets], m.logTimeMs)
}

// retireBuckets deletes the expired buckets, each after it has moved the ids of the packets that still
// wait. It examines about limit ids and repositories.
func (m *Machine) retireBuckets(limit int) error {
	for left := limit; ; {
		b := m.nextExpiredBucket()
		if b == nil {
			return nil
		}
		n, done, err := m.carryIDs(b, left)
		left -= n
		if m.eff.Results.WorkDone += n; err != nil || !done {
			return err
		}
		id := b.ID
		m.deleteBucket(id)
		if b.IsShared() {
			m.eff.delete(m.keys.SharedBucket(id))
			m.sharedBuckets = slices.DeleteFunc(m.sharedBuckets, func(x dedupBucket) bool { return x.ID == id })
		} else {
			m.buckets, m.statsDirty = slices.Delete(m.buckets, 0, 1), true
		}
	}
}

// nextExpiredBucket returns the expired bucket whose ids are being moved, or else the first one, or nil.
func (m *Machine) nextExpiredBucket() (next *dedupBucket) {
	for _, list := range [][]dedupBucket{m.buckets[:min(len(m.buckets), 1)], m.sharedBuckets} {
		for i := range list {
			if b := &list[i]; m.bucketExpired(b, m.logTimeMs) && (next == nil || m.carry.IsAt(&b.Bucket)) {
				next = b
			}
		}
	}
	return next
}

// idsPerScan is how many ids one scan reads while it is unknown whether their repositories matter.
const idsPerScan = 64

// carryIDs continues to move the waiting ids of an expired bucket. n is at least limit unless done.
func (m *Machine) carryIDs(b *dedupBucket, limit int) (n int, done bool, err error) {
	s := carryStep{m: m, endMs: b.EndMs}
	if s.anyRedriven, err = m.hasPrefix(m.keys.Table(record.TableRedriven)); err != nil {
		return 0, false, err
	}
	prefix := cloneKey(m.keys.IDBucket(b.ID))
	s.next = prefix
	if m.carry.IsAt(&b.Bucket) {
		s.next = slices.Concat(prefix, m.carry.Next)
	}
	ranges, err := s.rangesToVisit(prefix, !m.carry.IsAt(&b.Bucket), limit)
	for done = true; done && err == nil && len(ranges) > 0; ranges = ranges[1:] {
		done, err = s.visitRange(ranges[0], limit)
	}
	if err != nil {
		return s.work, false, err
	}
	switch {
	case !done:
		m.carry.Bucket, m.carry.EndMs, m.carry.Next = b.ID, b.EndMs, s.next[len(prefix):]
		m.storeCarry()
	case m.carry.EndMs != 0:
		m.carry = record.IDCarry{Repos: m.carry.Repos}
		m.storeCarry()
	}
	return s.work, done, nil
}

// carryStep is the state of one carryIDs call.
type carryStep struct {
	m           *Machine
	endMs       int64 // of the bucket; its packets were accepted earlier
	anyRedriven bool
	next        []byte    // the key at which to continue
	work        int       // repositories that were skipped, and ids that were examined
	check       waitCheck // of the current repository
}

// rangesToVisit returns sorted prefixes of keys that cover the bucket's ids of all waiting packets. While
// the workers keep up, few repositories have packets, and a bucket's first step visits only those.
func (s *carryStep) rangesToVisit(bucket []byte, firstStep bool, limit int) (prefixes [][]byte, err error) {
	if packets, _ := s.m.Retained(); packets == 0 && !s.anyRedriven {
		return nil, nil
	}
	if s.anyRedriven || !firstStep {
		return [][]byte{bucket}, nil
	}
	names, complete, err := s.m.reposWithPackets(limit)
	if !complete {
		return [][]byte{bucket}, err
	}
	for _, name := range names {
		prefixes = append(prefixes, record.AppendRepo(cloneKey(bucket), name))
	}
	return prefixes, nil
}

// reposWithPackets returns the sorted repositories of the leased and ready lanes, if there are at most
// limit such lanes. complete reports whether those repositories have all of the partition's packets.
// The age index would not do: it lists an empty repository until its retention has passed.
func (m *Machine) reposWithPackets(limit int) (names []string, complete bool, err error) {
	for _, index := range [...]struct {
		table  byte
		repoAt int
	}{{record.TableLease, 3 + 4}, {record.TableReady, 3 + 4 + 1 + 8}} {
		lower := cloneKey(m.keys.Table(index.table))
		err = m.scan(lower, storage.PrefixEnd(lower), func(k, _ []byte) bool {
			name, _, _ := record.SplitRepo(k[min(index.repoAt, len(k)):])
			names = append(names, string(name))
			return len(names) <= limit
		})
		if err != nil || len(names) > limit {
			return nil, false, err
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	missing, _ := m.Retained()
	for _, name := range names {
		r, err := m.peekRepo([]byte(name))
		if err != nil {
			return nil, false, err
		}
		missing -= r.RetainedPackets()
	}
	return names, missing == 0, nil
}

// visitRange continues with the ids whose keys have a prefix, until s.work reaches limit.
func (s *carryStep) visitRange(prefix []byte, limit int) (done bool, err error) {
	if bytes.Compare(s.next, prefix) < 0 {
		s.next = prefix
	}
	for upper := storage.PrefixEnd(prefix); bytes.Compare(s.next, upper) < 0; {
		if s.work >= limit {
			return false, nil
		}
		size := min(idsPerScan, limit-s.work)
		page, err := s.m.listIDs(s.next, upper, size)
		if err == nil {
			err = s.visitPage(page)
		}
		if err != nil || len(page) < size {
			return true, err
		}
	}
	return true, nil
}

// visitPage moves the waiting ids of a page, and sets s.next beyond it.
func (s *carryStep) visitPage(page []storedID) error {
	for len(page) > 0 {
		key := page[0].key
		name, id, ok := record.SplitRepo(key[record.IDHashOffset:])
		if !ok {
			return corrupt(key, "dedup id")
		}
		prefix, n := key[:len(key)-len(id)], 1
		for n < len(page) && bytes.HasPrefix(page[n].key, prefix) {
			n++
		}
		matters, err := s.enterRepo(name)
		if err != nil {
			return err
		}
		if s.next = storage.PrefixEnd(prefix); matters {
			s.next, s.work = append(cloneKey(page[n-1].key), 0), s.work+n
			if err := s.moveIDs(page[:n], len(prefix)); err != nil {
				return err
			}
		} else {
			s.work++
		}
		page = page[n:]
	}
	return nil
}

// enterRepo prepares s.check, and reports whether any of the repository's packets in the bucket may wait.
func (s *carryStep) enterRepo(name []byte) (matters bool, err error) {
	m := s.m
	if r := s.check.r; r != nil && r.id == string(name) {
		return true, nil
	}
	if m.namespace(namespace.Of(name)) == nil {
		return false, nil
	}
	r, err := m.peekRepo(name)
	if err != nil || r.RetainedPackets() == 0 && !s.anyRedriven {
		return false, err
	}
	if r, err = m.loadRepo(name); err != nil {
		return false, err
	}
	check := waitCheck{m: &m.View, r: r, listed: !s.anyRedriven}
	if err := check.listRedriven(); err != nil {
		return false, err
	}
	if matters, err = m.mayHaveOlderWaiting(r, s.endMs); matters || len(check.redriven) > 0 {
		s.check, matters = check, true
	}
	return matters, err
}

// mayHaveOlderWaiting reports whether a packet that was accepted before a log time may wait in a
// repository.
func (m *Machine) mayHaveOlderWaiting(r *repo, atMs int64) (bool, error) {
	skipKept := m.keepsBelowCursors(r)
	for priority := range Priority(Priorities) {
		if r.Priorities[priority].Count == 0 {
			continue
		}
		after := r.Priorities[priority].First - 1
		if skipKept {
			c, err := m.claimsAbove(r, priority, after)
			if err != nil {
				return false, err
			}
			after = max(after, c.low)
		}
		if x, err := m.packetAfter(r, nil, priority, after); err != nil || x.Info.Seq != 0 && x.AcceptedMs < atMs {
			return true, err
		}
	}
	return false, nil
}

// keepsBelowCursors reports whether the packets that all cursors have passed are merely kept. That
// holds if some group takes every packet, and no other can claim one without its cursor.
func (m *Machine) keepsBelowCursors(r *repo) bool {
	ns := m.namespaceOf(r)
	return ns.limits.KeepMs != 0 && !r.HasTakers() && len(ns.selection.walking) == 0 &&
		slices.ContainsFunc(m.cursorGroupsOf(r), func(g *group) bool { return g.Cfg.Start == StartEarliest })
}

// moveIDs moves those ids of the current repository whose packets wait. Their keys have the id from
// the offset idAt on.
func (s *carryStep) moveIDs(list []storedID, idAt int) error {
	for _, x := range bySequence(list) {
		waits, err := s.check.waits(x.Seq)
		if err == nil && waits {
			err = s.m.storeWaitingID(s.check.r, x.key[idAt:], x.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

func (p *pebbleKV) Snapshot() KVSnapshot { return &pebbleSnapshot{kv: p, snap: p.db.NewSnapshot()} }

type pebbleSnapshot struct {
	kv   *pebbleKV
	snap *pebble.Snapshot
}

func (s *pebbleSnapshot) Get(key []byte) ([]byte, io.Closer, error) { return s.kv.get(s.snap, key) }

func (s *pebbleSnapshot) Iter(lower, upper []byte) (KVIter, error) {
	return s.kv.iter(s.snap, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

func (s *pebbleSnapshot) Close() error { return s.snap.Close() }

// SnapshotRange pins sequence numbers only until the memtables that overlap the range are flushed.
// After that it pins only files. An Install of the range waits for that flush.
func (p *pebbleKV) SnapshotRange(lower, upper []byte) KVSnapshot {
	s := &rangeSnapshot{kv: p, lower: bytes.Clone(lower), upper: bytes.Clone(upper)}
	s.snap = p.db.NewEventuallyFileOnlySnapshot([]pebble.KeyRange{{Start: s.lower, End: s.upper}})
	return s
}

type rangeSnapshot struct {
	kv           *pebbleKV
	lower, upper []byte
	snap         *pebble.EventuallyFileOnlySnapshot
}

func (s *rangeSnapshot) Get(key []byte) ([]byte, io.Closer, error) {
	return getByIter(s, key)
}

// Iter replaces nil bounds with those of the snapshot.
func (s *rangeSnapshot) Iter(lower, upper []byte) (KVIter, error) {
	lower, upper, err := resolveBounds(lower, upper, s.lower, s.upper)
	if err != nil {
		return nil, err
	}
	return s.kv.iter(s.snap, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

func (s *rangeSnapshot) Close() error {
	err := s.snap.Close()
	if !s.kv.releasePending.Swap(true) {
		time.AfterFunc(releaseDelay, s.kv.deleteReleasedTables)
	}
	return err
}

// After a snapshot is closed, a flush is forced so that its files are deleted. releaseDelay is the time until that flush. The delay
// lets a busy node flush by itself first, and lets one flush cover several snapshots.
const releaseDelay = time.Second

// deleteReleasedTables forces a flush, so that Pebble deletes the obsolete table files of closed snapshots. Pebble (2.1.7,
// EventuallyFileOnlySnapshot.Close) deletes them only after the next flush or compaction, which may never happen on an idle node or
// a full disk.
func (p *pebbleKV) deleteReleasedTables() {
	p.releaseMu.Lock()
	defer p.releaseMu.Unlock()
	p.releasePending.Store(false)
	if !p.closed.Load() && p.faults.Get() == nil && p.db.Metrics().Table.ObsoleteCount > 0 {
		_, _ = p.db.AsyncFlush() // a failed flush is reported separately, as a fault of the store
	}
}

// resolveBounds replaces nil bounds with least and most. It returns ErrRange for bounds outside
// them.
func resolveBounds(lower, upper, least, most []byte) ([]byte, []byte, error) {
	if lower == nil {
		lower = least
	}
	if upper == nil {
		upper = most
	}
	if bytes.Compare(lower, least) < 0 || bytes.Compare(upper, most) > 0 {
		return nil, nil, fmt.Errorf("%w: keys %x to %x in a snapshot of %x to %x", ErrRange, lower, upper, least, most)
	}
	return lower, upper, nil
}

// getByIter implements Get for readers that only have an iterator.
func getByIter(r KVReader, key []byte) ([]byte, io.Closer, error) {
	it, err := r.Iter(key, keyAfter(key))
	if err != nil {
		return nil, nil, err
	}
	if !it.First() {
		return nil, nil, cmp.Or(it.Error(), it.Close(), ErrNotFound)
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return nil, nil, errors.Join(err, it.Close())
	}
	return v, it, nil
}

// Durable reads only the tables in Pebble's synced manifest. It opens one iterator and clones it
// for each read, so that all reads see the same version.
func (p *pebbleKV) Durable() (KVSnapshot, error) {
	it, err := p.db.NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err != nil {
		return nil, p.readErr(nil, err)
	}
	return &durableView{kv: p, it: it}, nil
}

type durableView struct {
	kv *pebbleKV
	it *pebble.Iterator
}

func (d *durableView) Get(key []byte) ([]byte, io.Closer, error) { return getByIter(d, key) }

func (d *durableView) Iter(lower, upper []byte) (KVIter, error) {
	o := &pebble.IterOptions{LowerBound: lower, UpperBound: upper, OnlyReadGuaranteedDurable: true}
	it, err := d.it.Clone(pebble.CloneOptions{IterOptions: o})
	if err != nil {
		return nil, d.kv.readErr(lower, err)
	}
	if err := d.kv.faults.Get(); err != nil {
		return nil, errors.Join(err, it.Close())
	}
	return &pebbleIter{Iterator: it, kv: d.kv, errorKey: lower}, nil
}

func (d *durableView) Close() error { return d.it.Close() }

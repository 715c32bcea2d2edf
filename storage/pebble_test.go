package storage

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSettingsReachPebble(t *testing.T) {
	fs := vfs.NewMem()
	c := (&damageCollector{}).config(fs)
	c.CacheBytes, c.MemTableBytes, c.MemTables = 3<<20, 1<<20, 5
	s, err := OpenState(c)
	noError(t, err)
	defer func() { noError(t, s.Close()) }()
	kv := s.kv.(*pebbleKV)
	equal(t, "the cache, with space for the memtables", kv.cache.MaxSize(), 8<<20)
	equal(t, "format", kv.db.FormatMajorVersion(), pebbleFormat)
	equal(t, "the disk below all layers", vfs.Root(kv.readFS) == fs, true)
	equal(t, "commits and flushes share a pacer", kv.readFS.Unwrap().(*pacedFS).pacer == s.pacer, true)
	equal(t, "drains run beside commits", s.drainAsync, true)
	equal(t, "the watcher schedules compactions", kv.faults.watcher.compactions.db != nil, true)
	names, err := fs.List(c.Dir)
	noError(t, err)
	options := ""
	for _, name := range names {
		if strings.HasPrefix(name, "OPTIONS-") {
			options, err = readLimited(fs, c.Dir+"/"+name, 1<<20)
			noError(t, err)
		}
	}
	for _, line := range []string{"disable_wal=true", "mem_table_size=1048576", "mem_table_stop_writes_threshold=5", "disable_ingest_as_flushable=true"} {
		equal(t, line+" is in "+options, strings.Contains(options, " "+line+"\n"), true)
	}
	equal(t, "levels with a filter", strings.Count(options, "filter_policy=rocksdb.BuiltinBloomFilter"), 7)
	equal(t, "compressed levels", strings.Count(options, "compression=Snappy"), 6)
	equal(t, "the first level is not compressed", strings.Index(options, "compression=NoCompression"), strings.Index(options, "compression="))
}

func TestDiscardedBatchIsReusedEmpty(t *testing.T) {
	s, kv := openSpiedState(t, vfs.NewMem())
	b := kv.NewBatch(0)
	empty := b.Len()
	key, _ := b.Set(3, 100)
	copy(key, "aaa")
	equal(t, "the length counts the record", b.Len() >= empty+103, true)
	b.Discard()
	equal(t, "the batch is reused", kv.NewBatch(0) == b, true)
	before := kv.lastCommitSeq.Load()
	noError(t, b.Commit(false))
	equal(t, "the last commit after an empty one", kv.lastCommitSeq.Load(), before)
	equal(t, "a committed batch is reused", len(kv.freeBatches.list), 1)
	_, err := s.Get([]byte("aaa"))
	isError(t, "the discarded record", err, ErrNotFound)
	noError(t, s.Close())
	equal(t, "batches that a closed state keeps", len(kv.freeBatches.list), 0)
}

// A drain can be under way when the fault happens.
func TestNoBatchIsAppliedAfterAFault(t *testing.T) {
	s, kv := openSpiedState(t, vfs.NewMem())
	noError(t, setKey(s, "aaa", 1))
	_ = kv.faults.set(syscall.EIO)
	isError(t, "drain", s.drain(nil, nil), ErrSync)
	_, _, err := kv.db.Get([]byte("aaa"))
	isError(t, "the record in Pebble", err, pebble.ErrNotFound)
	_, err = s.NewStage(1)
	isError(t, "NewStage", err, ErrSync)
	isError(t, "Compact", s.Compact(t.Context(), []byte("b"), []byte("c")), ErrSync)
}

func TestDamageInTheStateNamesTheKeyThatWasRead(t *testing.T) {
	fs := writtenState(t, 300)
	table := findFile(t, fs, ".sst")
	flip(t, fs, table, 8*(fileSize(t, fs, table)*3/8))
	s := openHurt(t, &damageCollector{}, fs)
	keyOf := func(err error) []byte {
		c, ok := errors.AsType[*CorruptError](err)
		equal(t, "damage of the state", ok && c.Store == "state", true)
		return c.Key
	}
	n, err := readGroup(t, s, 1)
	equal(t, "Scan", keyOf(err), groupRecordKey(1, n-1))
	key, near := groupRecordKey(1, n+1), s.NewSeekReader()
	durable, done := s.Durable()
	defer done()
	for _, r := range []Reader{s, near, durable} {
		_, err = r.Get(key)
		equal(t, "Get", keyOf(err), key)
	}
	isError(t, "the reader's Close", near.Close(), ErrCorrupt)
	isError(t, "the check of an install", s.kv.(*pebbleKV).verifyInstall(&stageSummary{}, key, groupKeyRange(1).Upper), ErrCorrupt)
	noError(t, s.Fault())
}

func TestInvertedRangeCannotBeMeasuredOrCompacted(t *testing.T) {
	s, _ := openSpiedState(t, vfs.NewMem())
	_, err := s.EstimateDiskUsage([]byte("b"), []byte("a"))
	equal(t, "refused", []bool{err != nil, s.Compact(t.Context(), []byte("b"), []byte("a")) != nil}, []bool{true, true})
	noError(t, s.Fault())
}

func TestRangeSnapshotCopiesItsBounds(t *testing.T) {
	s, _ := openSpiedState(t, vfs.NewMem())
	noError(t, setKey(s, "aa1", 1))
	lower, upper := []byte("aa"), []byte("ab")
	snap := s.SnapshotRange(lower, upper)
	lower[0], upper[0] = 'z', 0
	_, err := snap.Get([]byte("aa1"))
	noError(t, errors.Join(err, snap.Close()))
}

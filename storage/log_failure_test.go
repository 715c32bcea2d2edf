package storage_test

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/internal/disktest"
	"github.com/waystation/waystation/storage/memstore"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/storagetest"
)

// filledLog has a record of each kind, and in group 1 the entries 2 to 5 with two chunks each.
func filledLog(t *testing.T, kv storage.LogKV) *raftlog.Log {
	t.Helper()
	l, err := raftlog.NewLog(kv)
	testkit.NoError(t, err)
	b := l.NewBatch()
	b.PutNodeRecord([]byte("id"), []byte("who"))
	b.PutReplica(storage.ReplicaRecord{Group: 1, Replica: 7, State: storage.ReplicaLive, Truncated: storage.LogPosition{Index: 1, Term: 1}})
	b.SetHardState(1, storage.HardState{Term: 1})
	b.PutInstallMarker(raftlog.InstallMarker{Group: 1, Replica: 7})
	for index := uint64(2); index <= 5; index++ {
		b.Append(1, []storage.Entry{{Index: index, Term: 1, Data: make([]byte, 9000)}})
	}
	b.Append(2, []storage.Entry{{Index: 1, Term: 1}})
	testkit.NoError(t, b.Commit(true))
	return l
}

// The next two functions build keys in the layout that docs/internals/log-format.md describes.

func keyOfRecord(field byte) []byte { return []byte{2, 0, 0, 0, 1, field} }

func keyOfChunk(index uint64, chunk uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64([]byte{3, 0, 0, 0, 1}, index), chunk)
}

// overwrite changes a record behind the log's back. A nil value deletes it.
func overwrite(t *testing.T, kv storage.LogKV, key, value []byte) {
	t.Helper()
	b := kv.NewBatch(0)
	if value == nil {
		b.Delete(key)
	} else {
		k, v := b.Set(len(key), len(value))
		copy(k, key)
		copy(v, value)
	}
	testkit.NoError(t, b.Commit(true))
}

func TestLogReturnsEachFailureOfItsStore(t *testing.T) {
	for name, c := range map[string]struct {
		call func(*raftlog.Log) error
		want error
	}{
		"Entries":        {func(l *raftlog.Log) error { return testkit.ErrorOf(l.Entries(1, 2, 5, 1<<20)) }, nil},
		"Term":           {func(l *raftlog.Log) error { return testkit.ErrorOf(l.Term(1, 3)) }, nil},
		"ReadAt":         {func(l *raftlog.Log) error { return testkit.ErrorOf(l.ReadAt(1, 3, 10, 8500, nil)) }, nil},
		"ReadAt beyond":  {func(l *raftlog.Log) error { return testkit.ErrorOf(l.ReadAt(1, 3, 50_000, 1, nil)) }, storage.ErrRange},
		"Salvage":        {func(l *raftlog.Log) error { return testkit.ErrorOf(l.Salvage(1, 3)) }, nil},
		"HardState":      {func(l *raftlog.Log) error { return testkit.ErrorOf(l.HardState(1)) }, nil},
		"NodeRecord":     {func(l *raftlog.Log) error { return testkit.ErrorOf(l.NodeRecord([]byte("id"))) }, nil},
		"Replicas":       {func(l *raftlog.Log) error { return testkit.ErrorOf(l.Replicas()) }, nil},
		"InstallMarkers": {func(l *raftlog.Log) error { return testkit.ErrorOf(l.InstallMarkers()) }, nil},
		"Close":          {(*raftlog.Log).Close, nil},
	} {
		t.Run(name, func(t *testing.T) {
			eachKVFailure(t, c.want, func(kv *storagetest.FailingKV) func() error {
				l := filledLog(t, kv)
				return func() error { return c.call(l) }
			})
		})
	}
}

func TestLogDoesNotOpenAfterAFailedRead(t *testing.T) {
	eachKVFailure(t, nil, func(kv *storagetest.FailingKV) func() error {
		filledLog(t, kv)
		overwrite(t, kv, []byte{5}, []byte("frames were lost"))
		return func() error {
			_, err := raftlog.NewLog(kv)
			if err == nil && kv.Failed == "iterator's Close" {
				return storagetest.ErrInjected // everything was read, so the start may ignore it
			}
			return err
		}
	})
}

func TestBatchThatCannotReadTheLogChangesNothing(t *testing.T) {
	for name, change := range map[string]func(*raftlog.LogBatch){
		"Append":     func(b *raftlog.LogBatch) { b.Append(1, []storage.Entry{{Index: 4, Term: 2}}) },
		"DeleteFrom": func(b *raftlog.LogBatch) { b.DeleteFrom(1, 4, 5) },
		"Truncate":   func(b *raftlog.LogBatch) { b.Truncate(1, storage.LogPosition{Index: 3, Term: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			eachKVFailure(t, nil, func(kv *storagetest.FailingKV) func() error {
				l := filledLog(t, kv)
				return func() error {
					b := l.NewBatch()
					change(b)
					err := b.Commit(true)
					if err != nil && kv.Failed != "Commit" {
						if es, err := l.Entries(1, 2, 6, 1<<20); len(es) != 4 {
							t.Errorf("after a refused batch: %d entries, %v", len(es), err)
						}
					}
					return err
				}
			})
		})
	}
}

func wantDamage(t *testing.T, what string, err error, says string) {
	t.Helper()
	if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), says) {
		t.Errorf("%s: %v, want ErrCorrupt with %q", what, err, says)
	}
}

func TestMissingShortOrDamagedChunkIsNamed(t *testing.T) {
	for name, spoil := range map[string]func(kv *memstore.Store, key []byte){
		"missing":   func(kv *memstore.Store, key []byte) { overwrite(t, kv, key, nil) },
		"no header": func(kv *memstore.Store, key []byte) { overwrite(t, kv, key, []byte{1, 2}) },
		"too long":  func(kv *memstore.Store, key []byte) { overwrite(t, kv, key, make([]byte, 30)) },
		"too short": func(kv *memstore.Store, key []byte) {
			overwrite(t, kv, key, append([]byte{0, 0, 0, 0x23, 0x28}, make([]byte, 30)...))
		},
		"damaged": func(kv *memstore.Store, key []byte) { kv.Damage(key) },
	} { // 0x2328 is the entry's size
		for chunk, says := range []string{"group 1 index 3 chunk 0", "group 1 index 3 chunk 1"} {
			kv := memstore.New()
			l := filledLog(t, kv)
			spoil(kv, keyOfChunk(3, uint32(chunk)))
			wantDamage(t, name+": Entries", testkit.ErrorOf(l.Entries(1, 2, 6, 1<<20)), says)
			wantDamage(t, name+": Entries up to it", testkit.ErrorOf(l.Entries(1, 2, 4, 1<<20)), says)
			wantDamage(t, name+": ReadAt", testkit.ErrorOf(l.ReadAt(1, 3, 0, 9000, nil)), says)
			wantDamage(t, name+": ReadAt within it", testkit.ErrorOf(l.ReadAt(1, 3, 8500*chunk, 10, nil)), says)
			if chunk == 0 {
				wantDamage(t, name+": Term", testkit.ErrorOf(l.Term(1, 3)), says)
			}
			testkit.NoError(t, errors.Join(testkit.ErrorOf(l.Entries(1, 2, 3, 1<<20)), testkit.ErrorOf(l.Entries(1, 4, 6, 1<<20))))
		}
	}
}

func TestEntryWithoutItsFirstChunkCannotBeSalvaged(t *testing.T) {
	kv := memstore.New()
	l := filledLog(t, kv)
	overwrite(t, kv, keyOfChunk(3, 0), nil)
	wantDamage(t, "Salvage", testkit.ErrorOf(l.Salvage(1, 3)), "record missing")
}

func TestDamagedEndOfAGroupAffectsOnlyThatGroupAtTheStart(t *testing.T) {
	for says, spoil := range map[string]func(*memstore.Store){
		"group 1 index 2 chunk 0": func(kv *memstore.Store) { kv.Damage(keyOfChunk(2, 0)) },
		"group 1 index 5 chunk 1": func(kv *memstore.Store) { overwrite(t, kv, keyOfChunk(5, 1), []byte{1}) },
		"the next one is index 3": func(kv *memstore.Store) {
			overwrite(t, kv, keyOfChunk(2, 0), nil)
			overwrite(t, kv, keyOfChunk(2, 1), nil)
		},
		"the first damage": func(kv *memstore.Store) {
			overwrite(t, kv, keyOfRecord(5), []byte("the first damage"))
			kv.Damage(keyOfChunk(2, 0))
		},
	} {
		kv := memstore.New()
		filledLog(t, kv)
		spoil(kv)
		l, err := raftlog.NewLog(kv)
		testkit.NoError(t, err)
		wantDamage(t, "the group", l.Damaged(1), says)
		if _, last := l.Bounds(2); last != 1 || l.Damaged(2) != nil || l.Truncated(1).Index != 1 {
			t.Errorf("%s: truncated to %v; the other group ends at %d: %v", says, l.Truncated(1), last, l.Damaged(2))
		}
	}
}

func TestRecordOfTheWrongLengthIsDamage(t *testing.T) {
	for _, c := range []struct {
		key  []byte
		read func(*raftlog.Log) error // nil: the start
		says string
	}{
		{keyOfRecord(1), func(l *raftlog.Log) error { return testkit.ErrorOf(l.Replicas()) }, "group 1 replica record"},
		{keyOfRecord(2), func(l *raftlog.Log) error { return testkit.ErrorOf(l.HardState(1)) }, "group 1 hard state"},
		{keyOfRecord(3), nil, "group 1 truncation"},
		{keyOfRecord(4), func(l *raftlog.Log) error { return testkit.ErrorOf(l.InstallMarkers()) }, "group 1 install"},
		{[]byte{2, 0}, nil, "key 0200"},
		{[]byte{3, 0}, nil, "key 0300"},
	} {
		kv := &storagetest.FailingKV{Store: memstore.New()}
		filledLog(t, kv)
		overwrite(t, kv, c.key, make([]byte, 40))
		l, err := raftlog.NewLog(kv)
		if c.read != nil {
			testkit.NoError(t, err)
			err = c.read(l)
		}
		wantDamage(t, "read", err, c.says)
		if kv.Held != 0 {
			t.Errorf("%s: %d values or iterators are not released", c.says, kv.Held)
		}
	}
}

func TestStoresWithoutFilesNeedNoCleanupOrCompaction(t *testing.T) {
	l := filledLog(t, memstore.New())
	testkit.NoError(t, errors.Join(l.CleanUp(disktest.Pacer{}), l.ReclaimSpace()))
	if l.CleanupWanted() != nil {
		t.Error("a log in memory may ask for a cleanup")
	}
	s := storage.NewState(memstore.New(), discarded)
	parts, err := s.SplitRange([]byte("a"), []byte("b"), 1)
	if err != nil || len(parts) != 1 || string(parts[0].Lower) != "a" || string(parts[0].Upper) != "b" {
		t.Errorf("parts %+v, %v; want the whole range", parts, err)
	}
	if n, err := s.EstimateDiskUsage([]byte("a"), []byte("b")); n != 0 || err != nil {
		t.Errorf("disk usage: %d, %v", n, err)
	}
	stage, err := s.NewStage(1)
	testkit.NoError(t, err)
	testkit.NoError(t, errors.Join(stage.DiscardInSteps(nil), s.Compact(t.Context(), []byte("a"), []byte("b"))))
}

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/internal/disktest"
)

// groupBoundaryOffset returns an offset in the table block that contains both the end of group g and the start of the next group.
func groupBoundaryOffset(t *testing.T, fs *vfs.MemFS, table string, g RaftGroupID) int {
	t.Helper()
	data, err := fs.UnsafeGetFileDataBuffer(table)
	testkit.NoError(t, err)
	return bytes.Index(data, groupRecordValue(g+1, 0)[40:60])
}

// TestCutBesideDamage: a damaged block has records of two groups. Replacing either must not affect
// their healthy neighbours, and both can be replaced.
func TestCutBesideDamage(t *testing.T) {
	const records = 500
	base := writtenState(t, records)
	table := disktest.FindFile(t, base, ".sst")
	for g := range RaftGroupID(hurtGroups - 1) {
		at := groupBoundaryOffset(t, base, table, g)
		for _, order := range [][]RaftGroupID{{g, g + 1}, {g + 1, g}} {
			t.Run(fmt.Sprint(order), func(t *testing.T) {
				fs := base.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: disktest.Killed().RNG})
				disktest.Flip(t, fs, table, 8*at)
				p := &damageCollector{}
				s := openHurt(t, p, fs)
				if _, err := readGroup(t, s, order[0]); err == nil {
					t.Fatal("a damaged group can be read")
				}
				p.await(t, "the damage of one")
				p.await(t, "the damage of the other")
				for i, cured := range order {
					installFreshSnapshot(t, s, cured)
					for other := range RaftGroupID(hurtGroups) {
						n, err := readGroup(t, s, other)
						switch {
						case slices.Contains(order[:i+1], other):
							if err != nil || n != 7 {
								t.Errorf("group %d, which was cured: %d records, %v", other, n, err)
							}
						case slices.Contains(order, other): // it is stopped, and waits for its own snapshot
						case err != nil || n != records:
							t.Errorf("group %d, which is not hurt: %d records after the cure of %d, %v", other, n, cured, err)
						}
					}
				}
				if err := errors.Join(compact(t, s), s.Fault()); err != nil {
					t.Errorf("afterwards: %v", err)
				}
			})
		}
	}
}

// vanishingTableFS makes the next open of a table fail as if it were deleted.
type vanishingTableFS struct {
	vfs.FS
	table string
	gone  atomic.Bool
}

func (f *vanishingTableFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if name == f.table && f.gone.CompareAndSwap(true, false) {
		return nil, &os.PathError{Op: "open", Path: name, Err: os.ErrNotExist}
	}
	return f.FS.Open(name, o...)
}

func (f *vanishingTableFS) Unwrap() vfs.FS { return f.FS }

// TestCutWhileTablesGo: a table that a compaction deletes before it is read is not damage.
func TestCutWhileTablesGo(t *testing.T) {
	const records = 500
	base := writtenState(t, records)
	fs := &vanishingTableFS{FS: base, table: disktest.FindFile(t, base, ".sst")}
	p := &damageCollector{}
	s := openHurt(t, p, fs)
	if n, err := readGroup(t, s, 0); err != nil || n != records { // Pebble itself has it open now
		t.Fatalf("%d records, %v", n, err)
	}
	fs.gone.Store(true)
	installFreshSnapshot(t, s, 1)
	if fs.gone.Load() {
		t.Error("the table next to the cut was not read")
	}
	for g, want := range map[RaftGroupID]int{0: records, 1: 7, 2: records, 3: records} {
		if n, err := readGroup(t, s, g); err != nil || n != want {
			t.Errorf("group %d: %d records, %v", g, n, err)
		}
	}
}

// TestNoCutBesideUnknownDamage: Install fails if it would delete records of a group that is not
// known to be damaged.
func TestNoCutBesideUnknownDamage(t *testing.T) {
	const records = 500
	base := writtenState(t, records)
	table := disktest.FindFile(t, base, ".sst")
	at := groupBoundaryOffset(t, base, table, 1)
	disktest.Flip(t, base, table, 8*at)
	p := &damageCollector{}
	cfg := p.config(base)
	cfg.Groups = func() []RaftGroupRange { return []RaftGroupRange{groupKeyRange(0), groupKeyRange(1), groupKeyRange(3)} }
	s, err := OpenState(cfg)
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	st, err := s.NewStage(1)
	testkit.NoError(t, err)
	r := groupKeyRange(1)
	testkit.NoError(t, errors.Join(st.Add(groupRecordKey(1, 0), groupRecordValue(1, 0)), st.Seal()))
	wantCorruptError(t, s.Install(1, r.Lower, r.Upper), "state")
	for _, g := range []RaftGroupID{0, 3} {
		if n, err := readGroup(t, s, g); err != nil || n != records {
			t.Errorf("group %d: %d records, %v", g, n, err)
		}
	}
}

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/internal/disktest"
)

const hurtGroups = 4

func groupKeyRange(g RaftGroupID) RaftGroupRange {
	return RaftGroupRange{Group: g, Lower: []byte{'g', byte(g)}, Upper: []byte{'g', byte(g) + 1}}
}

func groupRecordKey(g RaftGroupID, i int) []byte { return fmt.Appendf([]byte{'g', byte(g)}, "%06d", i) }

func groupRecordValue(g RaftGroupID, i int) []byte {
	return disktest.NoiseOf(uint64(g)<<32|uint64(i), 100)
}

// damageCollector collects the groups that a state reports as damaged.
type damageCollector struct {
	mu     sync.Mutex
	groups []RaftGroupID
	fatal  error
	told   chan struct{}
}

func (p *damageCollector) config(fs FS) StateConfig {
	p.told = make(chan struct{}, 100)
	c := DefaultStateConfig("log") // where the helpers look
	c.FS, c.Logger = fs, slog.New(slog.DiscardHandler)
	c.CacheBytes, c.MemTableBytes = 1<<20, 4<<20
	c.Groups = func() []RaftGroupRange {
		var all []RaftGroupRange
		for g := range RaftGroupID(hurtGroups) {
			all = append(all, groupKeyRange(g))
		}
		return all
	}
	c.Damaged = func(d Damage) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !errors.Is(d.Err, ErrCorrupt) {
			p.fatal = fmt.Errorf("damage is reported as %w", d.Err)
		}
		p.groups = append(p.groups, d.Group)
		p.told <- struct{}{}
	}
	c.Fatal = func(err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.fatal = err
		p.told <- struct{}{}
	}
	return c
}

func (p *damageCollector) await(t *testing.T, what string) {
	t.Helper()
	select {
	case <-p.told:
	case <-time.After(60 * time.Second):
		t.Fatalf("nobody was told of %s", what)
	}
}

// writtenState is the disk of a state with four groups in one table.
func writtenState(t *testing.T, records int) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewCrashableMem()
	s, err := OpenState((&damageCollector{}).config(fs))
	testkit.NoError(t, err)
	b := s.NewBatch()
	for g := range RaftGroupID(hurtGroups) {
		for i := range records {
			b.Set(groupRecordKey(g, i), groupRecordValue(g, i))
		}
	}
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush(), s.Close()))
	return fs
}

func openHurt(t *testing.T, p *damageCollector, fs FS) *State {
	t.Helper()
	s, err := OpenState(p.config(fs))
	testkit.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// readGroup returns how many records of a group can be read, and fails if one is wrong.
func readGroup(t *testing.T, s *State, g RaftGroupID) (int, error) {
	t.Helper()
	n := 0
	r := groupKeyRange(g)
	err := s.Scan(r.Lower, r.Upper, func(k, v []byte) bool {
		if !bytes.Equal(k, groupRecordKey(g, n)) || !bytes.Equal(v, groupRecordValue(g, n)) {
			t.Fatalf("group %d: record %d is served wrong, as %q", g, n, k)
		}
		n++
		return true
	})
	return n, err
}

// compact forces a compaction of all tables.
func compact(t *testing.T, s *State) error {
	t.Helper()
	return s.kv.(*pebbleKV).db.Compact(t.Context(), []byte{0}, []byte{0xff}, false)
}

// TestDamageFoundByCompaction flips a bit in one group's records. The compaction that hits it must
// report that group, and must not stop the node or the other groups.
func TestDamageFoundByCompaction(t *testing.T) {
	const records = 1000
	fs := writtenState(t, records)
	table := disktest.FindFile(t, fs, ".sst")
	disktest.Flip(t, fs, table, 8*(disktest.FileSize(t, fs, table)*5/8)) // in the third group of four
	p := &damageCollector{}
	s := openHurt(t, p, fs)
	// A second table over the first, or there is nothing to compact.
	b := s.NewBatch()
	b.Set(groupRecordKey(0, 0), groupRecordValue(0, 0))
	b.Set(groupRecordKey(3, 0), groupRecordValue(3, 0))
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush()))
	if err := compact(t, s); err == nil {
		t.Fatal("a compaction of a damaged table succeeds")
	}
	p.await(t, "the damage")
	for g := range RaftGroupID(hurtGroups) {
		n, err := readGroup(t, s, g)
		if g == 2 {
			wantCorruptError(t, err, "state")
		} else if err != nil || n != records {
			t.Errorf("group %d, which is not hurt: %d records, %v", g, n, err)
		}
	}
	p.mu.Lock()
	if !slices.Equal(p.groups, []RaftGroupID{2}) || p.fatal != nil || s.Fault() != nil {
		t.Errorf("reported: groups %v, fatal %v, fault %v; want group 2 alone", p.groups, p.fatal, s.Fault())
	}
	p.mu.Unlock()
	installFreshSnapshot(t, s, 2)
	if err := compact(t, s); err != nil {
		t.Errorf("compaction after the damaged group's range was replaced: %v", err)
	}
	for g := range RaftGroupID(hurtGroups) {
		if n, err := readGroup(t, s, g); err != nil || n != records && g != 2 || g == 2 && n != 7 {
			t.Errorf("group %d at the end: %d records, %v", g, n, err)
		}
	}
	if s.Fault() != nil {
		t.Errorf("fault: %v", s.Fault())
	}
}

// installFreshSnapshot installs a snapshot of seven records.
func installFreshSnapshot(t *testing.T, s *State, g RaftGroupID) {
	t.Helper()
	st, err := s.NewStage(g)
	testkit.NoError(t, err)
	for i := range 7 {
		err = errors.Join(err, st.Add(groupRecordKey(g, i), groupRecordValue(g, i)))
	}
	r := groupKeyRange(g)
	testkit.NoError(t, errors.Join(err, st.Seal(), s.Install(g, r.Lower, r.Upper)))
}

// TestDamageFoundByRead checks that the group is also reported if a read hits the damage.
func TestDamageFoundByRead(t *testing.T) {
	fs := writtenState(t, 1000)
	table := disktest.FindFile(t, fs, ".sst")
	disktest.Flip(t, fs, table, 8*(disktest.FileSize(t, fs, table)*3/8))
	p := &damageCollector{}
	s := openHurt(t, p, fs)
	_, err := readGroup(t, s, 1)
	wantCorruptError(t, err, "state")
	p.await(t, "the damage")
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.groups, []RaftGroupID{1}) || p.fatal != nil || s.Fault() != nil {
		t.Errorf("reported: groups %v, fatal %v, fault %v; want group 1 alone", p.groups, p.fatal, s.Fault())
	}
}

func TestDamageIsLoggedWithoutStackTraces(t *testing.T) {
	fs := writtenState(t, 1000)
	table := disktest.FindFile(t, fs, ".sst")
	disktest.Flip(t, fs, table, 8*(disktest.FileSize(t, fs, table)*3/8))
	var log testkit.Buffer
	p := &damageCollector{}
	cfg := p.config(fs)
	cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s := testkit.Must(OpenState(cfg))
	defer s.Close()
	_, err := readGroup(t, s, 1)
	wantCorruptError(t, err, "state")
	p.await(t, "the damage")
	if text := log.String(); !strings.Contains(text, "checksum mismatch") || strings.Contains(text, ".go:") {
		t.Errorf("the log has %d bytes, and begins with %.500s", len(text), text)
	}
}

func TestMissingManifestIsDamage(t *testing.T) {
	fs := writtenState(t, 10)
	for _, name := range testkit.Must(fs.List("log")) {
		if strings.HasPrefix(name, "MANIFEST") {
			testkit.NoError(t, fs.Remove(fs.PathJoin("log", name)))
		}
	}
	_, err := OpenState((&damageCollector{}).config(fs))
	testkit.IsError(t, "open", err, ErrCorrupt)
}

// A node names the remedies, and obeys --replace, only after an ErrCorrupt.
func TestMissingOrShortTableIsDamage(t *testing.T) {
	for name, hurt := range map[string]func(fs vfs.FS, table string){
		"missing": func(fs vfs.FS, table string) { testkit.NoError(t, fs.Remove(table)) },
		"short":   func(fs vfs.FS, table string) { disktest.Write(t, fs, table, []byte("rest")) },
	} {
		fs := writtenState(t, 10)
		hurt(fs, disktest.FindFile(t, fs, ".sst"))
		_, err := OpenState((&damageCollector{}).config(fs))
		testkit.IsError(t, name, err, ErrCorrupt)
	}
}

// Without the store's own check, Pebble would search the block for the flipped bit, and the report would take minutes.
func TestDamageInALargeValueIsReported(t *testing.T) {
	fs, p := vfs.NewCrashableMem(), &damageCollector{}
	s := openHurt(t, p, fs)
	b := s.NewBatch()
	for g := range RaftGroupID(2) {
		b.Set(groupRecordKey(g, 0), disktest.NoiseOf(uint64(g), 1<<20+int(g)*7<<20))
	}
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush(), s.Close()))
	table := disktest.FindFile(t, fs, ".sst")
	disktest.Flip(t, fs, table, 8*(disktest.FileSize(t, fs, table)/2))
	s = openHurt(t, p, fs)
	scan := func(g RaftGroupID) error {
		return s.Scan(groupKeyRange(g).Lower, keyAfter(groupRecordKey(g, 0)), func(_, _ []byte) bool { return false })
	}
	testkit.NoError(t, scan(0))
	if err := scan(1); !errors.Is(err, ErrCorrupt) || !errors.Is(err, ErrChecksum) {
		t.Fatalf("reading the damaged value: %v", err)
	}
	for reported := false; !reported; { // group 0 may be reported first, because its range ends at the damaged block
		p.await(t, "the damage of group 1")
		p.mu.Lock()
		reported = slices.Contains(p.groups, 1)
		fatal := p.fatal
		p.mu.Unlock()
		testkit.NoError(t, fatal)
	}
}

// TestDamageOfAll damages a table's footer, which cannot be attributed to any group.
func TestDamageOfAll(t *testing.T) {
	fs := writtenState(t, 1000)
	table := disktest.FindFile(t, fs, ".sst")
	disktest.Flip(t, fs, table, 8*(disktest.FileSize(t, fs, table)-20))
	p := &damageCollector{}
	s := openHurt(t, p, fs)
	b := s.NewBatch()
	b.Set(groupRecordKey(0, 0), groupRecordValue(0, 0))
	b.Set(groupRecordKey(3, 0), groupRecordValue(3, 0))
	_ = errors.Join(b.Commit(), s.Flush(), compact(t, s)) // any of these may hit the damage first
	p.await(t, "the damage")
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.groups) != 0 || !errors.Is(p.fatal, ErrCorrupt) || !errors.Is(s.Fault(), ErrCorrupt) {
		t.Errorf("reported: groups %v, fatal %v, fault %v; want ErrCorrupt", p.groups, p.fatal, s.Fault())
	}
}

// TestFlippedBitsEverywhere flips one bit in every 997th byte of each state file (more densely in
// small files), then opens, reads and compacts the state. Each read must be correct or report
// damage.
func TestFlippedBitsEverywhere(t *testing.T) {
	t.Parallel()
	const records = 300
	base := writtenState(t, records)
	files, err := base.List("log")
	testkit.NoError(t, err)
	refused, lost, whole := 0, 0, 0
	for _, name := range files {
		path := "log/" + name
		size := disktest.FileSize(t, base, path)
		for at := 0; at < size; at += disktest.FlipStep(max(1, min(997, size/61))) {
			fs := base.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: disktest.Killed().RNG})
			disktest.Flip(t, fs, path, 8*at+at%8)
			p := &damageCollector{}
			s, err := OpenState(p.config(fs))
			if err != nil {
				if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrFormat) {
					t.Errorf("%s byte %d: the open is refused with %v", name, at, err)
				}
				refused++
				continue
			}
			complete := true
			for g := range RaftGroupID(hurtGroups) {
				n, err := readGroup(t, s, g)
				if err != nil {
					wantCorruptError(t, err, "state")
				} else if n != records {
					t.Errorf("%s byte %d: group %d has %d records of %d, and nobody says so", name, at, g, n, records)
				}
				complete = complete && err == nil
				if v, err := s.Get(groupRecordKey(g, records/2)); err != nil {
					wantCorruptError(t, err, "state")
				} else if !bytes.Equal(v, groupRecordValue(g, records/2)) {
					t.Errorf("%s byte %d: group %d: a record is served wrong", name, at, g)
				}
			}
			_ = compact(t, s) // it may fail, and must not panic
			_ = s.Close()
			if complete {
				whole++
			} else {
				lost++
			}
		}
	}
	if refused == 0 || lost < 50/disktest.FlipStep(1) || whole == 0 {
		t.Errorf("%d opens refused, %d with losses, %d whole: the test hits too little", refused, lost, whole)
	}
	t.Logf("%d opens refused, %d with losses, %d whole", refused, lost, whole)
}

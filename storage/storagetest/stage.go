package storagetest

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func runStage(t *testing.T, fresh func(t *testing.T) Disk) {
	for name, test := range map[string]func(t *testing.T, d Disk){
		"Install":       testInstall,
		"InstallEmpty":  testInstallEmpty,
		"Refused":       testStageRefused,
		"Replaced":      testStageReplaced,
		"Restart":       testStageRestart,
		"Large":         testStageLarge,
		"SnapshotRange": testSnapshotRange,
		"Transfer":      testTransfer,
	} {
		t.Run(name, func(t *testing.T) { test(t, fresh(t)) })
	}
}

// stage stages "key=value" records in order, and seals them.
func stage(t *testing.T, s *storage.State, g storage.RaftGroupID, records ...string) {
	t.Helper()
	st := testkit.Must(s.NewStage(g))
	for _, r := range records {
		key, value, _ := bytes.Cut([]byte(r), []byte("="))
		testkit.NoError(t, st.Add(key, value))
	}
	testkit.NoError(t, st.Seal())
}

func install(t *testing.T, s *storage.State, g storage.RaftGroupID, lower, upper string) {
	t.Helper()
	testkit.NoError(t, s.Install(g, []byte(lower), []byte(upper)))
	testkit.Equal(t, "staged after the install", s.Staged(g), false)
}

func testInstall(t *testing.T, d Disk) {
	s := openState(t, d)
	write(t, s, "a1=old", "b1=old", "b2=old", "b3=old", "c1=old")
	testkit.NoError(t, s.Flush())
	write(t, s, "b2=newer", "-b3", "b4=memory", "c2=memory")
	stage(t, s, 3, "b2=staged", "b5=", "b6=staged")
	wantDump(t, s, "", "", "a1=old b1=old b2=newer b4=memory c1=old c2=memory")
	testkit.Prints(t, "staged", "true false", s.Staged(3), s.Staged(4))
	install(t, s, 3, "b", "c")
	want := "a1=old b2=staged b5= b6=staged c1=old c2=memory"
	wantDump(t, s, "", "", want)
	view, done := s.Durable()
	wantDump(t, view, "b", "c", "b2=staged b5= b6=staged")
	done()
	write(t, s, "b5=applied", "-b6")
	wantDump(t, s, "b", "c", "b2=staged b5=applied")
	stage(t, s, 3, "b1=again")
	install(t, s, 3, "b", "c")
	d.Crash(1)
	s = openState(t, d)
	wantDump(t, s, "b", "c", "b1=again")
	testkit.NoError(t, s.Close())
}

func testInstallEmpty(t *testing.T, d Disk) {
	s := openState(t, d)
	write(t, s, "a1=1", "b1=1", "b2=1", "c1=1")
	stage(t, s, 0)
	install(t, s, 0, "b", "c")
	wantDump(t, s, "", "", "a1=1 c1=1")
	stage(t, s, 0, "b7=7")
	install(t, s, 0, "b", "c")
	wantDump(t, s, "", "", "a1=1 b7=7 c1=1")
	testkit.NoError(t, s.Close())
}

func testStageRefused(t *testing.T, d Disk) {
	s := openState(t, d)
	write(t, s, "a=1", "b=1")
	testkit.IsError(t, "Install", s.Install(1, []byte("a"), []byte("b")), storage.ErrNotFound)
	st := testkit.Must(s.NewStage(1))
	testkit.NoError(t, st.Add([]byte("b"), []byte("x")))
	testkit.IsError(t, "Add", st.Add([]byte("b"), nil), storage.ErrOrder)
	testkit.IsError(t, "Add", st.Add([]byte("a"), nil), storage.ErrOrder)
	testkit.IsError(t, "Install", s.Install(1, []byte("a"), []byte("c")), storage.ErrNotFound)
	testkit.NoError(t, st.Seal())
	testkit.IsError(t, "Add", st.Add([]byte("c"), nil), storage.ErrClosed)
	testkit.IsError(t, "Seal", st.Seal(), storage.ErrClosed)
	testkit.IsError(t, "Install", s.Install(1, []byte("a"), []byte("b")), storage.ErrRange)
	testkit.IsError(t, "Install", s.Install(1, []byte("b\x00"), []byte("c")), storage.ErrRange)
	testkit.IsError(t, "Install", s.Install(2, []byte("a"), []byte("c")), storage.ErrNotFound)
	wantDump(t, s, "", "", "a=1 b=1")
	testkit.NoError(t, s.DropStage(1))
	testkit.NoError(t, s.DropStage(1))
	testkit.IsError(t, "Discard", st.Discard(), storage.ErrClosed)
	testkit.IsError(t, "Install", s.Install(1, []byte("a"), []byte("c")), storage.ErrNotFound)
	testkit.NoError(t, s.Close())
}

// testStageReplaced starts a stage while another one exists. Only the later one is valid.
func testStageReplaced(t *testing.T, d Disk) {
	s := openState(t, d)
	first := testkit.Must(s.NewStage(1))
	testkit.NoError(t, first.Add([]byte("a"), []byte("first")))
	second := testkit.Must(s.NewStage(1))
	testkit.IsError(t, "Add", first.Add([]byte("b"), nil), storage.ErrClosed)
	testkit.IsError(t, "Seal", first.Seal(), storage.ErrClosed)
	testkit.IsError(t, "Discard", first.Discard(), storage.ErrClosed)
	testkit.NoError(t, second.Add([]byte("a"), []byte("second")))
	testkit.NoError(t, second.Seal())
	third := testkit.Must(s.NewStage(1))
	testkit.Equal(t, "an earlier stage is staged beside a new one", s.Staged(1), false)
	testkit.NoError(t, third.Discard())
	stage(t, s, 1, "a=fourth")
	stage(t, s, 2, "b=other")
	install(t, s, 1, "a", "b")
	install(t, s, 2, "b", "c")
	wantDump(t, s, "", "", "a=fourth b=other")
	testkit.NoError(t, s.Close())
}

// testStageRestart cuts the power while stages exist. Only the sealed ones survive.
func testStageRestart(t *testing.T, d Disk) {
	for seed := range uint64(8) {
		s := openState(t, d)
		stage(t, s, 1, "a=sealed", "b=sealed")
		st := testkit.Must(s.NewStage(2))
		testkit.NoError(t, st.Add([]byte("c"), data(seed, 100_000)))
		stage(t, s, 3, "d=dropped")
		testkit.NoError(t, s.DropStage(3))
		d.Crash(seed)
		s = openState(t, d)
		testkit.Prints(t, "staged after a restart", "true false false", s.Staged(1), s.Staged(2), s.Staged(3))
		install(t, s, 1, "a", "c")
		wantDump(t, s, "", "", "a=sealed b=sealed")
		testkit.NoError(t, s.Close())
	}
}

func testStageLarge(t *testing.T, d Disk) {
	s := openState(t, d)
	b := s.NewBatch()
	for i := range 3000 {
		b.Set(fmt.Appendf(nil, "g%05d", i*2), data(uint64(i), 100))
	}
	testkit.NoError(t, b.Commit())
	st := testkit.Must(s.NewStage(1))
	want := map[string]string{}
	for i := range 4000 {
		key, value := fmt.Appendf(nil, "g%05d", i), data(uint64(i)+7, 1000)
		testkit.NoError(t, st.Add(key, value))
		want[string(key)] = string(value)
	}
	testkit.Equal(t, "staged bytes", st.Bytes(), 4000*1006)
	testkit.NoError(t, st.Seal())
	install(t, s, 1, "g", "h")
	wantScan(t, s, nil, nil, want)
	testkit.NoError(t, s.Close())
}

// testSnapshotRange reads a range as it was, through writes, flushes, and replacements of its own
// range and of its neighbours'.
func testSnapshotRange(t *testing.T, d Disk) {
	for _, flushed := range []bool{false, true} {
		s := openState(t, d)
		stage(t, s, 9)
		install(t, s, 9, "a", "d")
		write(t, s, "a1=1", "b1=1", "b2=1", "c1=1")
		if flushed {
			testkit.NoError(t, s.Flush())
		}
		snap := s.SnapshotRange([]byte("b"), []byte("c"))
		check := func() {
			t.Helper()
			wantDump(t, snap, "", "", "b1=1 b2=1")
			wantDump(t, snap, "b2", "c", "b2=1")
			wantValue(t, snap, "b1", "1")
			wantAbsent(t, snap, "b3")
		}
		check()
		write(t, s, "b1=2", "-b2", "b3=2")
		check()
		testkit.NoError(t, s.Flush())
		check()
		stage(t, s, 1, "a1=new")
		install(t, s, 1, "a", "b")
		check()
		stage(t, s, 2, "b2=new", "b4=new")
		install(t, s, 2, "b", "c")
		check()
		wantDump(t, s, "", "", "a1=new b2=new b4=new c1=1")
		for _, outside := range []string{"a1", "c", "d"} {
			testkit.IsError(t, "Get", testkit.ErrorOf(snap.Get([]byte(outside))), storage.ErrRange)
		}
		testkit.IsError(t, "Scan", snap.Scan([]byte("a"), []byte("b"), nil), storage.ErrRange)
		testkit.NoError(t, snap.Close())
		testkit.NoError(t, s.Close())
	}
}

// testTransfer copies a range from one state to another, like a snapshot transfer.
func testTransfer(t *testing.T, d Disk) {
	s := openState(t, d)
	write(t, s, "a=1", "b1=1", "b2=2", "b3="+string(data(1, 300_000)), "c=1")
	snap := s.SnapshotRange([]byte("b"), []byte("c"))
	var stream bytes.Buffer
	sent := testkit.Must(storage.ExportRange(&stream, snap, nil, nil))
	testkit.NoError(t, snap.Close())
	want := dump(t, s, "b", "c")
	write(t, s, "b1=other", "-b2", "b4=other")
	st := testkit.Must(s.NewStage(1))
	testkit.NoError(t, ImportRange(&stream, st))
	testkit.Equal(t, "size", sent, storage.RangeSize{Keys: 3, Bytes: 300_008})
	testkit.NoError(t, st.Seal())
	install(t, s, 1, "b", "c")
	wantDump(t, s, "b", "c", want)
	testkit.NoError(t, s.Close())
}

// ImportRange copies exported records from r into a staging area for a snapshot. The caller then seals or discards that area.
func ImportRange(r io.Reader, to *storage.Stage) error {
	for records := storage.NewRangeReader(r); ; {
		key, value, err := records.Next()
		if err == io.EOF { //nolint:errorlint // it is bare at a whole end, and only there
			return nil
		}
		if err == nil {
			err = to.Add(key, value)
		}
		if err != nil {
			return err
		}
	}
}

package storage

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/bubble"
)

// recordingLogger returns a logger, and a function that returns the lines since its last call.
func recordingLogger() (*slog.Logger, func() string) {
	var text strings.Builder
	untimed := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: untimed})), func() string {
		defer text.Reset()
		return strings.TrimSpace(text.String())
	}
}

func TestErrorsNameTheirRecordOrFile(t *testing.T) {
	for want, err := range map[string]error{
		"read log frames: record damaged: EOF":             &CorruptError{Store: "log", What: "frames", Err: io.EOF},
		"read state key 6b: record damaged: EOF":           &CorruptError{Store: "state", Key: []byte("k"), Err: io.EOF},
		"read state a table (key 6b): record damaged: EOF": &CorruptError{Store: "state", Key: []byte("k"), What: "a table", Err: io.EOF},
		"sync d/f: EOF": &fileError{"sync", "d/f", io.EOF},
	} {
		equal(t, "text", err.Error(), want)
		isError(t, want, err, io.EOF)
	}
}

func TestEventsOfTheStateAreLogged(t *testing.T) {
	logger, logged := recordingLogger()
	f := &faultLatch{store: "state", log: logger}
	noError(t, f.arm())
	events := f.eventListener()
	f.Infof("a %d", 1)
	f.Errorf("b %d", 2)
	events.WriteStallBegin(pebble.WriteStallBeginInfo{Reason: "full"})
	events.DataCorruption(pebble.DataCorruptionInfo{Path: "1.sst", Details: io.EOF})
	events.CompactionEnd(pebble.CompactionInfo{Err: pebble.ErrCorruption})
	noError(t, f.get())
	var told error
	w := newDamageWatcher(&StateConfig{Damaged: func(d Damage) { told = d.Err }}, "", f)
	w.report(3, suspectTable{path: "1.sst", lower: []byte("k"), err: io.EOF})
	equal[error](t, "damage", told, &CorruptError{Store: "state", Key: []byte("k"), What: "group 3, in table 1.sst", Err: io.EOF})
	f.Fatalf("c %d", 3)
	f.Fatalf("a second fault")
	equal(t, "lines", logged(), `level=DEBUG msg=pebble store=state says="a 1"
level=ERROR msg=pebble store=state says="b 2"
level=WARN msg="writes stalled" store=state reason=full
level=ERROR msg="table damaged" store=state file=1.sst error=EOF
level=ERROR msg="a group's state is damaged" store=state group=3 table=1.sst error=EOF
level=ERROR msg="storage failed, the node must stop" store=state error="write not durable: state: c 3"`)
}

func TestDamageThatAStartFindsIsLogged(t *testing.T) {
	const file = "file=log/0000000001.seg"
	for want, spoil := range map[string]func(*vfs.MemFS){
		"": func(*vfs.MemFS) {},
		`level=WARN msg="a copy of a segment's header is damaged or was torn" ` + file + " at=0": func(fs *vfs.MemFS) {
			bytesOfSegment(t, fs, 1)[0]++
		},
		`level=WARN msg="a copy of a segment's header is damaged or was torn" ` + file + " at=0\n" +
			`level=WARN msg="a copy of a segment's header is damaged or was torn" ` + file + " at=2048\n" +
			`level=ERROR msg="a segment's header is damaged; it was restored from the frames" ` + file: func(fs *vfs.MemFS) {
			clear(bytesOfSegment(t, fs, 1)[:firstFrameOffset])
		},
		`level=WARN msg="a segment is damaged" ` + file + " at=4096": func(fs *vfs.MemFS) {
			bytesOfSegment(t, fs, 1)[firstFrameOffset]++
		},
		`level=ERROR msg="log frames are lost; all raft groups count as damaged" error="log/0000000001.seg: frames 2 to 3 are lost"`: func(fs *vfs.MemFS) {
			loseDescriptors(t, fs, 2)
			loseDescriptors(t, fs, 3)
		},
		`level=ERROR msg="log damaged" group=4 error="read log group 4 index 1 chunk 0 (key 0300000004000000000000000100000000): ` +
			`record damaged: checksum mismatch"`: func(fs *vfs.MemFS) { damageChunk(t, fs, entryKey(4, 1, 0)) },
	} {
		fs := vfs.NewMem()
		l := openSpiedLog(t, fs)
		for g := range RaftGroupID(4) {
			appendSized(t, l, g+1, 1, 18_000) // three in the first segment
		}
		noError(t, l.Close())
		spoil(fs)
		c := damageConfig(fs)
		var logged func() string
		c.Logger, logged = recordingLogger()
		l, err := OpenLog(c)
		noError(t, err)
		noError(t, l.Close())
		equal(t, "lines", logged(), want)
	}
}

func TestFailuresOfACleanupAreLogged(t *testing.T) {
	fs := newSpyFS(t)
	kv := sparseLog(t, fs).kv.(*segmentLog)
	var logged func() string
	kv.log, logged = recordingLogger()
	kv.removing = []retiredFile{{path: "old"}}
	fs.fail("remove", io.ErrClosedPipe)
	kv.removeStep(true)
	kv.recordLostEntry(&segmentBatch{}, &frameOp{group: 2, index: 1}, io.EOF)
	equal(t, "lines", logged(), `level=WARN msg="segment not removed" file=old error="io: read/write on closed pipe"
level=ERROR msg="entry damaged" group=2 index=1 error=EOF`)
}

func TestUnreadableChunkIsLoggedOnceAndNamedAsSuch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		logger, logged := recordingLogger()
		s := &segment{file: &retryFile{
			File: badBlockFile{err: syscall.EIO}, fs: &retryFS{FS: vfs.NewMem(), store: "log", log: logger}, name: "1.seg",
		}}
		for _, c := range []struct {
			off  int64
			want error
		}{{5000, errUnreadable}, {6000, errUnreadable}, {100, errChecksum}} {
			_, err := readChunk(s, c.off, make([]byte, 100), entryKey(1, 1, 0))
			equal(t, "damage, cause", []bool{errors.Is(err, ErrCorrupt), errors.Is(err, c.want)}, []bool{true, true})
		}
		equal(t, "lines", logged(), `level=ERROR msg="a part of a file cannot be read, though the disk works: what it held is lost" `+
			`store=log file=1.seg at=4096 blocks=1 error="`+syscall.EIO.Error()+`"`)
	})
}

func TestDamageNamesItsStoreAndPlace(t *testing.T) {
	disk := vfs.NewMem()
	write(t, disk, "1.blob", nil)
	fs := &failStopFS{FS: disk, faults: &faultLatch{store: "state", log: quiet}}
	_, short := fs.Open("1.blob")
	_, absent := fs.Open("2.blob")
	fs.faults.onBackgroundError(pebble.ErrCorruption)
	w := newDamageWatcher(&StateConfig{Groups: func() []RaftGroupRange { return nil }}, "", &faultLatch{store: "state", log: quiet})
	w.fs = disk
	w.investigate(t.Context(), nil, w.readerOptions, suspectTable{path: "1.blob", background: true, err: io.EOF})
	for want, err := range map[string]error{
		"read state 1.blob: ":                     short,
		"read state 2.blob: ":                     absent,
		"read state a table: ":                    fs.faults.get(),
		"read state a table: record damaged: EOF": w.faults.get(),
		"read state database: ":                   (&syncWitness{seq: 2}).check("state", 1),
		"read log database: ":                     (&segmentLog{}).corrupt(io.EOF),
		"read range stream chunk 3: ":             (&RangeReader{chunkNumber: 3}).corrupt(io.EOF),
		"read state key 6b: ":                     (&pebbleKV{name: "state"}).readErr([]byte("k"), absent),
	} {
		wantCorruptError(t, err, want)
	}
}

func TestPebbleWritesToTheStatesLogger(t *testing.T) {
	c := DefaultStateConfig("state")
	var logged func() string
	c.FS = vfs.NewMem()
	c.Logger, logged = recordingLogger()
	s, err := OpenState(c)
	noError(t, err)
	noError(t, s.Close())
	equal(t, "a line of Pebble's start", strings.Contains(logged(), "level=DEBUG msg=pebble store=state"), true)
}

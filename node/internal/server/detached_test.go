package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
)

// withDetachedBacklog runs a test on a single node whose backlog is ten times its log.
func withDetachedBacklog(t *testing.T, test func(*testing.T, *fixture, *backlog), changes ...func(*instance)) {
	t.Helper()
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		b := f.newBacklog("bulk", 8)
		f.fill(backlogBytes, b)
		f.wantDetached(backlogBytes)
		test(t, f, b)
	}, append(changes, withSmallLog)...)
}

func withOnePartition(in *instance) { in.cfg.Partitions = 1 }

func TestBacklogBeyondTheLogIsWrittenOnce(t *testing.T) {
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		testkit.Equal(t, "format", f.folder().logFormat(), "waystation log 3")
		f.shutDown()
		f = f.startAgain(withSmallLog)
		advance(collectorPasses)
		f.wantDetached(backlogBytes)
		f.wantVerified(1)
		f.settleAll(b)
		f.awaitFreedLog()
		testkit.Equal(t, "the state has stayed small", f.folder().bytesIn("state") < backlogBytes/4, true)
	})
}

func TestSparseFilesAreFreedAndTheirPacketsStillArrive(t *testing.T) {
	for name, slowRepos := range map[string]int{"a twelfth waits": 1, "a third waits": 4} {
		t.Run(name, func(t *testing.T) {
			withTimedFixture(t, func(t *testing.T, f *fixture) {
				bulk, slow := f.newBacklog("bulk", 12-slowRepos), f.newBacklog("slow", slowRepos)
				f.fill(backlogBytes, bulk, slow)
				f.wantDetached(backlogBytes)
				f.settle(slow, 1, waystationv1.Outcome_DEAD)
				f.settleAll(bulk)
				f.awaitFreedLog()
				f.shutDown()
				f = f.startAgain(withSmallLog)
				f.settleAll(slow)
				dead := testkit.Must(f.rpc.ListDeadLetters(f.ctx, &waystationv1.ListDeadLettersRequest{Group: slow.group, Packets: true})).GetDead()
				if len(dead) != 1 || !bytes.Equal(dead[0].GetPacket().GetContent(), backlogContent(dead[0].GetRepoId(), 1)) {
					t.Errorf("got %d dead letters, want one with its content", len(dead))
				}
			}, withSmallLog, withOnePartition)
		})
	}
}

func TestFilesThatAreMostlyNeededAreNotCopied(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		bulk, quick := f.newBacklog("bulk", 6), f.newBacklog("quick", 2)
		f.fill(backlogBytes, bulk, quick)
		f.settleAll(quick)
		advance(collectorPasses)
		f.wantDetached(backlogBytes * 3 / 4)
	}, withSmallLog, withOnePartition)
}

// withFilledDisk runs a test on a single node whose detached backlog reaches into the disk's reserve. Only its stores fill the disk.
func withFilledDisk(t *testing.T, test func(*testing.T, *fixture, *backlog), changes ...func(*instance)) {
	t.Helper()
	const reserve = 2 * mib
	var size atomic.Int64
	size.Store(1 << 40) // the disk shrinks afterwards, because a node slows down the sender that fills it
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		advance(collectorPasses)
		size.Store(f.folder().bytesIn("") + reserve*7/8)
		advance(collectorPasses)
		test(t, f, b)
	}, append(changes, func(in *instance) {
		d := dataFolder{fs: in.hooks.Disk, dir: in.cfg.DataDir}
		in.hooks.DiskFree, in.cfg.Limits.DiskReserve = func() int64 { return size.Load() - d.bytesIn("") }, config.Bytes(reserve)
	})...)
}

func TestDiskThatABacklogHasFilledIsFreedBySettling(t *testing.T) {
	withFilledDisk(t, func(t *testing.T, f *fixture, b *backlog) {
		accepts := func() bool { return f.post("/v1/repos/probe/packets", "x").Code == http.StatusOK }
		f.postRefused("/v1/repos/probe/packets", "x", http.StatusTooManyRequests, "disk")
		f.settle(b, b.waiting()/4, waystationv1.Outcome_DONE)
		advanceUntil(t, "room for new packets", func() bool { return f.disk.headroom() > backlogBytes/8 && accepts() })
		f.settleAll(b)
		f.awaitFreedLog()
	})
}

// backUp writes a backup of a node with one partition. It calls meanwhile when the partition's export has begun.
func (f *fixture) backUp(meanwhile func()) (dir string) {
	f.t.Helper()
	// With a fixed window, the node cannot send more than one message ahead of the reader.
	rpc := waystationv1.NewWaystationClient(dialInMemory(f.t, f.run.ports.grpc, grpc.WithStaticStreamWindowSize(64*kib)))
	source := func(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
		stream, err := rpc.ExportGroup(ctx, &waystationv1.ExportGroupRequest{Group: group})
		for err == nil {
			var r *waystationv1.ExportGroupResponse
			if r, err = stream.Recv(); r.GetHead().GetGroup() == 1 {
				meanwhile()
			}
			if err == nil {
				err = each(r)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
	dir = filepath.Join(f.t.TempDir(), "backup")
	testkit.NoError(f.t, testkit.ErrorOf(backup.Write(f.ctx, dir, source, func(backup.File) {})))
	return dir
}

func wantRestored(t *testing.T, from string, b *backlog) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "restored")
	testkit.NoError(t, testkit.ErrorOf(backup.Restore(t.Context(), from, backup.RestoreOptions{DataDir: dir, Node: "self", Logger: noLog()})))
	startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir = dir }).settleAll(b)
}

func TestBackupRestoresADetachedBacklog(t *testing.T) {
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		dir := f.backUp(func() {})
		f.wantDetached(backlogBytes)
		wantRestored(t, dir, b)
	}, withOnePartition)
}

func TestBackupOfABacklogThatHasFilledTheDisk(t *testing.T) {
	withFilledDisk(t, func(t *testing.T, f *fixture, b *backlog) {
		f.postRefused("/v1/repos/probe/packets", "x", http.StatusTooManyRequests, "disk")
		wantRestored(t, f.backUp(func() {}), b)
	}, withOnePartition)
}

func TestBackupKeepsTheFilesOfABacklogThatIsSettledMeanwhile(t *testing.T) {
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		dir := f.backUp(func() {
			f.settleAll(b.clone())
			advance(collectorPasses)
		})
		f.awaitFreedLog()
		wantRestored(t, dir, b)
	}, withOnePartition)
}

// A verify of a large backlog takes long. Meanwhile the collector may copy a run without its settled packets.
func TestVerifyFindsNoDamageInPacketsThatAreSettledMeanwhile(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		bulk, slow, p := f.newBacklog("bulk", 7), f.newBacklog("slow", 1), f.relay.Partitions()[0]
		f.fill(backlogBytes/2, bulk, slow)
		pending := testkit.Must(f.engine.ViewAt(p.Group(), f.engine.Status(p.Group()).Applied))
		defer pending.Close()
		view := testkit.Must(pending.Wait(f.ctx))
		defer view.Close()
		f.settle(slow, runPackets/2, waystationv1.Outcome_DONE)
		f.settleAll(bulk)
		advance(collectorPasses)
		testkit.NoError(t, testkit.ErrorOf(p.Check(view.State, func(int) error { return nil })))
	}, withSmallLog, withOnePartition)
}

func TestRecoverKeepsADetachedBacklog(t *testing.T) {
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		f.settle(b, 3, waystationv1.Outcome_DONE)
		f.shutDown()
		testkit.NoError(t, testkit.ErrorOf(backup.Recover([]string{f.cfg.DataDir}, nil, 0, noLog())))
		f.startAgain(withSmallLog).settleAll(b)
	}, onRealDisk)
}

func TestEraseRemovesAPacketFromADetachedFile(t *testing.T) {
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		b.erased = 10*runPackets + 2 // between two other packets of its run
		f.folder().logFileWith(b.repo(0), b.erased)
		answer, err := f.rpc.ErasePacket(f.ctx, &waystationv1.ErasePacketRequest{RepoId: b.repo(0), Sequence: b.erased, WaitMs: 60_000})
		if !answer.GetErased() {
			t.Fatalf("erase: %v, %v", answer, err)
		}
		testkit.Equal(t, "files with the packet", f.folder().filesWith(b.repo(0), b.erased), nil)
		f.shutDown()
		testkit.Equal(t, "files with the packet after a flush", f.folder().filesWith(b.repo(0), b.erased), nil)
		f.startAgain(withSmallLog).settleAll(b)
	})
}

func TestMissingFileIsNamedAndCanBePutBack(t *testing.T) {
	for when, running := range map[string]bool{"before a start": false, "while the node runs": true} {
		t.Run(when, func(t *testing.T) {
			withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
				name := f.folder().logFileWith(b.repo(0), 1)
				if !running {
					f.shutDown()
				}
				content := f.folder().remove(name)
				if !running {
					f = f.startAgain(withSmallLog)
				}
				got, _ := f.rpc.Pull(f.ctx, &waystationv1.PullRequest{Group: b.group, Max: 8, WaitMs: 1000, Worker: "w"})
				testkit.Equal(t, "packets that overtake the missing ones", len(got.GetDeliveries()), 0)
				advance(collectorPasses)
				testkit.Equal(t, "the log names "+name, strings.Contains(f.log.String(), filepath.Base(name)), true)
				testkit.Equal(t, "quarantined", strings.HasPrefix(f.statesOf([]*fixture{f})[0], "quarantined"), true)
				f.shutDown()
				f.folder().write(name, content)
				f.startAgain(withSmallLog).settleAll(b)
			}, withOnePartition)
		})
	}
}

// The two formats differ in one bit, and their file has no checksum.
func TestBacklogSurvivesAFormatFileThatSaysTwo(t *testing.T) {
	withDetachedBacklog(t, func(t *testing.T, f *fixture, b *backlog) {
		f.shutDown()
		f.folder().write(filepath.Join("log", "FORMAT"), []byte("waystation log 2\n"))
		f = f.startAgain(withSmallLog)
		advance(collectorPasses)
		f.settleAll(b)
	})
}

// A compaction cannot free dead letters, and is not repeated for a while. That must not delay it after they are discarded.
func TestDiscardedDeadLettersLeaveTheDisk(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		bulk, failing := f.newBacklog("bulk", 8), f.newBacklog("failing", 4)
		f.fill(backlogBytes, bulk, failing)
		letters := failing.waiting()
		for range letters { // one at a time, because a dead letter ends its lease
			f.settle(failing, 1, waystationv1.Outcome_DEAD)
		}
		f.settleAll(bulk)
		f.awaitFreedLog()
		advance(collectorPasses)
		if stored := f.folder().bytesIn("state"); stored < backlogBytes/4 {
			t.Fatalf("the state has only %d bytes of dead letters", stored)
		}
		for ; letters > 0; letters -= 100 {
			testkit.Must(f.rpc.DiscardDeadLetters(f.ctx, &waystationv1.DiscardDeadLettersRequest{Group: failing.group, Limit: 100, All: true}))
		}
		advance(collectorPasses)
		if stored := f.folder().bytesIn("state"); stored > backlogBytes/8 {
			t.Errorf("the state still has %d bytes", stored)
		}
	}, withSmallLog, withOnePartition)
}

package server

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

func (f *fixture) double() {
	f.t.Helper()
	f.postOK(doublePath, `{}`)
	advanceUntil(f.t, "the end of the doubling", func() bool { return f.doubling().State == "" })
}

func (f *fixture) sendKiB(repo string, packets, size int) {
	f.t.Helper()
	for range packets {
		f.postOK("/v1/repos/"+repo+"/packets", strings.Repeat("x", size*kib))
	}
}

func withRetentionBytes(in *instance) {
	in.cfg.Seed.RetentionBytes, in.cfg.Limits.ContentBytes = 2*config.MiB, 64*config.KiB
}

// Each of the two first partitions retains 1 MiB, and each of their eight heirs has a share of 256 KiB.
func TestDoublingKeepsWhatWasWithinTheRetentionBytes(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		wantDead := func(when string, least, most uint64) {
			t.Helper()
			advance(10 * time.Second)
			n := testkit.Must(f.rpc.ListGroups(f.ctx, &waystationv1.ListGroupsRequest{Counts: true})).GetGroups()[0].GetCounts().GetDead()
			if n < least || n > most {
				t.Fatalf("%s: %d dead letters, want %d to %d", when, n, least, most)
			}
		}
		f.postOK("/v1/groups", `{"name":"g","order_policy":"skip"}`) // by default, the limit refuses senders instead of ending packets
		large := f.repoIn(0)
		f.sendKiB(large, 24, 30)
		testkit.Equal(t, "warning", f.postOK(doublePath, `{"dry_run":true}`)["warning"], nil)
		f.double()
		f.double()
		wantDead("after the doublings", 0, 0)
		f.sendKiB(large, 8, 30)
		l := f.relay.Layout()
		f.sendKiB(f.repoIn(l.Heirs(1)[0]), 32, 30)
		wantDead("while both ancestors' shares are nearly used", 0, 0)
		relatives := slices.DeleteFunc(l.Heirs(0), func(id repository.PartitionID) bool { return id == f.relay.PartitionOf([]byte(large)) })
		f.sendKiB(f.repoIn(relatives[0]), 8, 30)
		wantDead("after a relative has used its own share", 6, 32-8)
	}, withRetentionBytes)
}

// linklessDisk refuses hard links, as Linux does on exFAT and many network file systems.
type linklessDisk struct{ storage.FS }

func (linklessDisk) Link(from, to string) error {
	return &os.LinkError{Op: "link", Old: from, New: to, Err: syscall.EPERM}
}

// withBacklogInSixPartitions runs a test on a node whose log files hold packets of all partitions. setRoom shrinks the disk.
func withBacklogInSixPartitions(t *testing.T, test func(t *testing.T, f *fixture, needed int64, setRoom func(int64)), changes ...func(*instance)) {
	var size atomic.Int64
	size.Store(1 << 40)
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		b := f.newBacklog("bulk", 48)
		f.spreadEvenly(b)
		f.fill(3*backlogBytes, b)
		advance(collectorPasses)
		defer func() {
			if t.Failed() {
				t.Logf("doubling: %+v\nroom: %d bytes\nfiles: %v", f.doubling(), size.Load()-testReserve-f.folder().bytesIn(""), f.folder().sizes(""))
			}
		}()
		plan := testkit.Must(f.rpc.DoublePartitions(f.ctx, &waystationv1.DoublePartitionsRequest{DryRun: true}))
		test(t, f, int64(plan.GetDisks()[0].GetNeededBytes()), func(room int64) {
			size.Store(f.folder().bytesIn("") + testReserve + room)
			advance(2 * time.Second)
		})
		size.Store(1 << 40)
		testkit.Equal(t, "partitions", f.relay.Layout().Count(), 12)
		f.settleAll(b)
	}, append(changes, withSmallLog, func(in *instance) {
		d := dataFolder{fs: in.hooks.Disk, dir: in.cfg.DataDir}
		in.cfg.Partitions, in.hooks.DiskFree = 6, func() int64 { return size.Load() - d.bytesIn("") }
	})...)
}

func TestDoublingFitsIntoTheRoomThatItAsksFor(t *testing.T) {
	for name, change := range map[string]func(*instance){
		"with hard links":    func(*instance) {},
		"without hard links": func(in *instance) { in.hooks.Disk = linklessDisk{in.hooks.Disk} },
	} {
		t.Run(name, func(t *testing.T) {
			withBacklogInSixPartitions(t, func(t *testing.T, f *fixture, needed int64, setRoom func(int64)) {
				setRoom(needed + 64*kib)
				before := f.folder().bytesIn("state")
				f.double()
				advance(collectorPasses)
				if grown := f.folder().bytesIn("state") - before; grown > needed {
					t.Errorf("the state has grown by %d bytes, and the check has asked for %d", grown, needed)
				}
			}, change)
		})
	}
}

// The automatic doubling makes no check of the disks.
func TestBlockedSplitFreesTheFilesOfEarlierParents(t *testing.T) {
	withBacklogInSixPartitions(t, func(t *testing.T, f *fixture, _ int64, setRoom func(int64)) {
		setRoom(11 * mib) // one partition of 5 MiB, and as much for space that the state and the newest log files free only later
		f.splitUpTo(12)
		for count := 7; count <= 12; count++ {
			advanceUntil(t, fmt.Sprint(count, " partitions"), func() bool { return f.relay.Layout().Count() >= count })
		}
	})
}

// restartAfterASeal stops the leader of partition 0 just after the seal, and starts it with too little room for the halves.
func restartAfterASeal(t *testing.T, nodes []*fixture, free *atomic.Int64) {
	f := nodes[0]
	f.postOK("/v1/groups", `{"name":"g"}`)
	f.sendKiB(f.repoIn(0), 17, 4*kib)
	f.stopLoops()
	nodes[1].splitUpTo(uint16(f.cfg.Partitions + 1))
	testkit.NoError(t, f.relay.Partition(0).Seal(f.ctx))
	f.shutDown()
	began := time.Now()
	nodes[0] = f.startAgain(func(in *instance) { in.hooks.DiskFree = free.Load })
	if took := time.Since(began); took > 30*time.Second {
		t.Fatalf("the start took %v on the simulated clock", took)
	}
}

// The node has the only copy of the halves, so they have no leader.
func TestNodeThatCannotFinishASplitServesAndIsDrained(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		var free atomic.Int64
		free.Store(10 * mib)
		restartAfterASeal(t, nodes, &free)
		f := nodes[0]
		advanceUntil(t, "the metric", func() bool { return f.series("waystation_cluster_split_blocked") == 1 })
		testkit.Equal(t, "status", f.get("/v1/cluster").Code, http.StatusOK)
		for id := range repository.PartitionID(5) {
			f.postOK("/v1/repos/"+f.repoIn(1+id)+"/packets", "x")
		}
		f.postOK("/v1/nodes/"+f.cfg.Name+"/drain", `{}`)
		advanceUntil(t, "the other partitions' moves", func() bool { return len(f.led()) == 0 })
		free.Store(1 << 40)
		advanceUntil(t, "the halves' moves", func() bool { return slices.Max(append(f.engine.Groups(), meta.MetaGroup)) == meta.MetaGroup })
		f.wantMetrics("waystation_cluster_split_blocked 0")
		nodes[1].postOK("/v1/repos/"+f.repoIn(6)+"/packets", "x")
	}, withOneCopy, func(in *instance) { in.cfg.Partitions = 6 })
}

func TestNodeWithoutRoomForTheHalvesOfOthersServes(t *testing.T) {
	for _, bytes := range []int64{10 * mib, 0} {
		t.Run(fmt.Sprint(bytes, " bytes"), func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				var free atomic.Int64
				free.Store(bytes)
				restartAfterASeal(t, nodes, &free)
				f := nodes[0]
				testkit.Equal(t, "status", f.get("/v1/cluster").Code, http.StatusOK)
				f.postOK("/v1/repos/"+f.repoIn(1)+"/packets", "x")
				free.Store(1 << 40)
				awaitPartitions(t, nodes, 4)
				awaitCopies(t, nodes)
			})
		})
	}
}

package server

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// smallBacklog has packets in 16 repositories, of which a few are settled.
func (f *fixture) smallBacklog() *backlog {
	f.t.Helper()
	b := f.newBacklog("bulk", 16)
	f.fill(1, b)
	f.settle(b, 5, waystationv1.Outcome_DONE)
	return b
}

// wantContinued starts a node on a restored or recovered folder. It must deliver exactly the backlogs, and accept further packets.
func wantContinued(t *testing.T, dir, name string, partitions int, all ...*backlog) {
	t.Helper()
	f := startFixture(t, useMemoryNetwork, onRealDisk, func(in *instance) { in.cfg.DataDir, in.cfg.Name = dir, name })
	awaitPartitions(t, []*fixture{f}, partitions)
	for _, b := range all {
		f.settleAll(b)
		testkit.Equal(t, "further packets", f.workOff(b.group), 0)
	}
	for _, p := range f.relay.Partitions() {
		f.postOK("/v1/repos/"+f.repoIn(p.ID())+"/packets", "x")
	}
	f.wantVerified(1)
}

func restoreWith(t *testing.T, from string, partitions int) (dir string, _ backup.Restored, _ error) {
	dir = filepath.Join(t.TempDir(), "restored")
	r, err := backup.Restore(t.Context(), from, backup.RestoreOptions{DataDir: dir, Node: "self", Partitions: partitions, Logger: noLog()})
	return dir, r, err
}

// awaitPrepared makes the first node's followers build the children of partition 0. Its leader does not seal it.
func awaitPrepared(t *testing.T, nodes []*fixture, partitions uint16) {
	t.Helper()
	nodes[0].stopLoops()
	nodes[1].splitUpTo(partitions)
	for _, f := range nodes[1:] {
		advanceUntil(t, "prepared children", func() bool { return testkit.Must(f.splitter.DescribeSplit(f.ctx, nil)).GetReady() })
	}
}

func TestBackupThatSpansSplitsRestoresEverythingOnce(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, b, dir := nodes[1], nodes[1].smallBacklog(), t.TempDir()
		var groups []uint32
		m, err := backup.Write(f.ctx, dir, f.admin.Export, func(file backup.File) {
			if groups = append(groups, file.Group); len(groups) <= 2 {
				count := 3 + 3*len(groups)
				f.splitUpTo(uint16(count))
				awaitPartitions(t, nodes, count)
			}
		})
		testkit.NoError(t, err)
		testkit.Equal(t, "groups", groups, []uint32{1, 6, 7, 8, 9, 0})
		testkit.Equal(t, "manifest", testkit.Must(backup.Read(dir)).Files, m.Files)
		awaitCopies(t, nodes)
		f.wantVerified(3)
		var numbers []uint32
		for _, g := range testkit.Must(f.rpc.VerifyCluster(f.ctx, &waystationv1.VerifyClusterRequest{})).GetGroups()[1:] {
			numbers = append(numbers, g.GetPartition())
		}
		testkit.Equal(t, "verified", numbers, []uint32{0, 1, 2, 3, 4, 5, 6, 8, 10})

		if _, _, err := restoreWith(t, dir, 18); !strings.Contains(fmt.Sprint(err), "want one of 9, 12, 24, 48, 96, 192, 384, 768") {
			t.Errorf("18 partitions: %v", err)
		}
		restored, _, err := restoreWith(t, dir, 0)
		testkit.NoError(t, err)
		wantContinued(t, restored, "self", 9, b)
	})
}

func TestVerifyAndBackupDuringADoubling(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, b, dir := nodes[1], nodes[1].smallBacklog(), ""
		f.splitUpTo(6)
		for f.relay.Layout().Count() < 6 {
			f.wantVerified(3)
			dir = t.TempDir()
			testkit.Must(backup.Write(f.ctx, dir, f.admin.Export, func(backup.File) { advance(20 * time.Millisecond) }))
		}
		restored, _, err := restoreWith(t, dir, 6)
		testkit.NoError(t, err)
		wantContinued(t, restored, "self", 6, b)
	})
}

func TestRestoreWithMorePartitions(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		b := f.smallBacklog()
		dir, r, err := restoreWith(t, f.backUp(func() {}), 8)
		testkit.NoError(t, err)
		testkit.Equal(t, "level", r.FeatureLevel, feature.Oldest)
		wantContinued(t, dir, "self", 8, b)
	}, func(in *instance) { in.hooks.FeatureLevel = feature.Oldest })
}

func recoverFrom(t *testing.T, survivors ...*fixture) *backup.Plan {
	t.Helper()
	var dirs []string
	for _, f := range survivors {
		dirs = append(dirs, f.cfg.DataDir)
	}
	return testkit.Must(backup.Recover(dirs, nil, 0, noLog()))
}

// haltAll stops the nodes without letting them hand anything over.
func haltAll(t *testing.T, nodes []*fixture) {
	t.Helper()
	advance(time.Second)
	for _, f := range nodes {
		testkit.NoError(t, f.engine.Stop(t.Context()))
	}
	for _, f := range nodes {
		f.shutDown()
	}
}

func TestRecoverBeforeTheChildrenExist(t *testing.T) {
	for _, phase := range []string{"prepared", "sealed", "retired"} {
		t.Run(phase, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				f, b := nodes[0], nodes[0].smallBacklog()
				awaitPrepared(t, nodes, 2)
				f.fill(1, b)
				if phase != "prepared" {
					nodes[1].stopLoops()
					nodes[2].stopLoops()
					testkit.NoError(t, f.relay.Partition(0).Seal(f.ctx))
				}
				if phase == "retired" {
					testkit.NoError(t, f.calls.Split(f.ctx, 0))
				}
				haltAll(t, nodes)
				recoverFrom(t, nodes[1])
				wantContinued(t, nodes[1].cfg.DataDir, nodes[1].cfg.Name, 2, b)
			}, onRealDisk, withOnePartition)
		})
	}
}

// dropReplicas makes a stopped node's folder look as if these replicas had moved away.
func (f *fixture) dropReplicas(groups ...storage.RaftGroupID) {
	f.t.Helper()
	cfg := raftlog.DefaultLogConfig(filepath.Join(f.cfg.DataDir, "log"))
	cfg.Logger = noLog()
	log := testkit.Must(raftlog.OpenLog(cfg))
	defer log.Close()
	batch := log.NewBatch()
	for _, r := range testkit.Must(log.Replicas()) {
		if slices.Contains(groups, r.Group) {
			batch.PutReplica(storage.ReplicaRecord{Group: r.Group, Replica: r.Replica, State: storage.ReplicaTombstone})
		}
	}
	testkit.NoError(f.t, batch.Commit(true))
}

// One survivor has meta and the parent from before the split. The other has only one child, with later packets.
func TestRecoverPrefersAChildAndBuildsItsSibling(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, early, late := nodes[0], nodes[0].smallBacklog(), nodes[0].newBacklog("late", 1)
		haltAll(t, nodes[2:])
		f.splitUpTo(2)
		awaitPartitions(t, nodes[:2], 2)
		f.fill(1, late)
		sibling := partition.ID(3) - f.relay.PartitionOf([]byte(late.repo(0)))
		haltAll(t, nodes[:2])
		f.dropReplicas(meta.MetaGroup, meta.RaftGroupOf(sibling))
		plan := recoverFrom(t, nodes[2], f)
		if g := plan.Groups[sibling]; g.Partition != uint32(sibling-1) || g.From != nodes[2].cfg.DataDir || !strings.Contains(g.Lost, "before a split") {
			t.Errorf("the plan for the sibling: %+v", g)
		}
		wantContinued(t, nodes[2].cfg.DataDir, nodes[2].cfg.Name, 2, early, late)
	}, onRealDisk, withOnePartition)
}

func TestEraseAcrossASplitLeavesNoByte(t *testing.T) {
	for name, begin := range map[string]func(t *testing.T, nodes []*fixture){
		"prepared": func(t *testing.T, nodes []*fixture) { awaitPrepared(t, nodes, 2) },
		"split twice": func(t *testing.T, nodes []*fixture) {
			nodes[0].splitUpTo(4)
			awaitPartitions(t, nodes, 4)
		},
		"split while the erase waits": func(t *testing.T, nodes []*fixture) {
			release := nodes[2].engine.HoldScrubs(meta.RaftGroupOf(partition.ID(0)), 0)
			time.AfterFunc(3*time.Second, func() { nodes[0].splitUpTo(2) })
			time.AfterFunc(20*time.Second, release)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				f, b := nodes[1], nodes[1].newBacklog("bulk", 16)
				f.fill(1, b)
				begin(t, nodes)
				b.erased = 2
				testkit.Equal(t, "the packet is on disk", len(f.folder().filesWith(b.repo(0), b.erased)) > 0, true)
				answer, err := f.rpc.ErasePacket(f.ctx, &waystationv1.ErasePacketRequest{RepoId: b.repo(0), Sequence: b.erased, WaitMs: 60_000})
				if err != nil || !answer.GetErased() {
					t.Fatalf("erase: %v, %v", answer, err)
				}
				for _, x := range nodes {
					testkit.Equal(t, "files with the packet on "+x.cfg.Name, x.folder().filesWith(b.repo(0), b.erased), nil)
				}
				f.settleAll(b)
			}, withOnePartition)
		})
	}
}

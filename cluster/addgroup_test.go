package cluster

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

func TestStartAfterAnInterruptedInstall(t *testing.T) {
	for applied, term := range map[uint64]int{5: 5, 9: 6} {
		withRig(t, func(r *engineRig) {
			sm := r.seed(3)
			r.must(sm.store(r.state, applied, nil))
			r.writeLog(func(b *raftlog.LogBatch) {
				b.PutInstallMarker(raftlog.InstallMarker{Group: 3, Replica: 1, To: storage.LogPosition{Index: 9, Term: 6}})
			})
			stage, err := r.state.NewStage(3)
			r.must(err)
			r.must(stage.Seal())
			r.must(r.AddGroup(3, 1, sm))
			r.expect("sync")
			r.equal("markers", all(r.cfg.Log.InstallMarkers()), "[[] <nil>]")
			r.equal("log", all(r.cfg.Log.Bounds(3)), all(applied+1, applied))
			r.equal("staged, position", all(r.state.Staged(3), r.group(3).appliedPos.Index, r.group(3).appliedPos.Term), all(false, applied, term))
		})
	}
}

func TestRemovalWaitsAndSuccessorClears(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.follower()
		g.acquireStores()
		resume := r.blockAt("applying")
		go r.group(0).applier.call(func() error { return r.note("applying") })
		r.failAt("install", errInjected)
		go func() { r.is(r.RemoveGroup(0), errInjected) }()
		r.expect("applying")
		g.storeUsers.Done()
		r.expect("sync")
		resume()
		r.expect("install")
		r.equal("groups, failures", all(r.Groups(), r.metric("replicas_stopped_total")), "[[] 0]")
		records, err := r.cfg.Log.Replicas()
		r.equal("records", all(records, err), all([]storage.ReplicaRecord{{Replica: 1, State: storage.ReplicaTombstone, Truncated: records[0].Truncated}}, nil))
		r.is(r.JoinGroup(0, 1, g.sm), replica.ErrTombstone)
		r.must(r.JoinGroup(0, 7, g.sm))
		r.expect("install", "sync", "reload", "sync")
	})
}

func TestMissingEntriesBelongToOneReplica(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.main = 3
		g := r.follower()
		want := &DivergenceError{From: 6, MayStartEarlier: true, Commit: 7, Last: 8, Leader: 2, Term: 9}
		g.fail(fmt.Errorf("%600s: %w", "long", want))
		r.expect("sync")
		why, _ := storedQuarantine(r.cfg.Log, 3, 1)
		r.equal("length of the stored reason", len(why), 500)
		r.equal("of an earlier replica", all(storedQuarantine(r.cfg.Log, 3, 0)), all("", nil))
		r.unregister(g)
		r.is(r.AddGroup(3, 1, g.sm), ErrQuarantined)
		r.expect()
		if got, err := r.LostEntries(3); got == nil || *got != *want {
			r.t.Errorf("after a restart: %v, %v", got, err)
		}
		r.must(r.RemoveGroup(3))
		r.must(r.JoinGroup(3, 7, g.sm))
		r.equal("of the successor", all(r.LostEntries(3)), all(nil, nil))
	})
}

// A new replica must not run on the data of its predecessor, nor without its own record.
func TestJoinStopsAtEachFailedStep(t *testing.T) {
	steps := []string{"new stage", "install", "sync", "reload", "drop stage"}
	for i, step := range steps {
		withRig(t, func(r *engineRig) {
			r.traceStages()
			sm := r.seed(0)
			r.writeLog(func(b *raftlog.LogBatch) {
				b.PutReplica(storage.ReplicaRecord{Replica: 1, State: storage.ReplicaTombstone})
			})
			r.failAt(step, errInjected)
			r.is(r.JoinGroup(0, 7, sm), errInjected)
			r.expect(steps[:i+1]...)
			r.is(r.Status(0).Err, ErrNoGroup)
		})
	}
}

func TestRunningGroupIsNotTouchedByASecondAdd(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.traceStages()
		g := r.add(0)
		r.is(r.JoinGroup(0, 1, g.sm), errAlreadyRunning)
		r.expect() // a snapshot that is being staged would be lost
	})
}

// The keys and values are those of storage-format.md. Later versions must find them.
func TestNodeRecordsHaveTheirDocumentedBytes(t *testing.T) {
	const g = 0x41424344
	testkit.Prints(t, "keys", "acked/ABCD terms/ABCD missing/ABCD quarantine/ABCD",
		string(ackedKey(g)), string(termsKey(g)), string(divergenceKey(g)), string(quarantineKey(g)))
	testkit.Prints(t, "acknowledged indexes", "[9 1 2 3 172 2 5 6 7]", AppendAcked([]byte{9}, []replica.Acked{{Replica: 2, Term: 3, Index: 300}, {Replica: 5, Term: 6, Index: 7}}))
}

func TestGroupStartsWithItsOwnTerms(t *testing.T) {
	withRig(t, func(r *engineRig) {
		terms := replica.Terms{{Term: 2, First: 1}, {Term: 5, First: 4}}
		r.writeLog(func(b *raftlog.LogBatch) { b.PutNodeRecord(termsKey(3), terms.Marshal()) })
		r.add(3)
		r.add(0)
		r.equal("with a record, without", all(r.Status(3).Terms, r.Status(0).Terms), all(terms, "[{5 5}]"))
	})
}

func TestReplacedReplicaIsNamedAndNotQuarantined(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.writeLog(func(b *raftlog.LogBatch) {
			b.PutReplica(storage.ReplicaRecord{Group: 3, Replica: 7, State: storage.ReplicaLive})
			b.PutNodeRecord(quarantineKey(3), []byte("\x01\x00\x00\x00\x00\x00\x00\x00\x04why"))
		})
		err := r.JoinGroup(3, 4, &tracedMachine{r: r, id: 3})
		r.equal("error", err, fmt.Sprint("add group 3: start replica 4: replica 7 has replaced it: ", replica.ErrTombstone))
		r.is(r.Status(3).Err, ErrNoGroup)
	})
}

func TestRestartDistinguishesAppliedCommittedAndWritten(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.GroupLogBytes = 16
		sm := r.seed(3)
		r.must(sm.store(r.state, 7, nil))
		r.writeLog(func(b *raftlog.LogBatch) {
			b.Append(3, []storage.Entry{proposedEntry(6, 6, 6), proposedEntry(7, 7, 7), proposedEntry(8, 8, 8), proposedEntry(9, 9, 9)})
			b.SetHardState(3, storage.HardState{Term: 10, Commit: 8})
		})
		r.must(r.AddGroup(3, 1, sm))
		g, s := r.group(3), r.Status(3)
		r.equal("first, applied, commit, last, term", all(s.First, s.Applied, s.Commit, s.Last, s.Term), all(6, 7, 8, 9, 10))
		r.equal("position, marks", all(g.appliedPos, markedIndexes(&g.sizes)), all(storage.LogPosition{Index: 7, Term: 7}, "[6 7]"))
		r.persistAcked()
		r.equal("the commit index is written again", g.inbox.in.persistCommit, false)
	})
}

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
)

func proposedEntry(index, term, proposedIn uint64) storage.Entry {
	data := make([]byte, envelope.Size)
	envelope.Envelope{Version: envelope.Version1, Term: proposedIn, Proposal: 1, TimeMs: int64(100 * index)}.Put(data)
	return storage.Entry{Index: index, Term: term, Data: data}
}

func changeEntry(index, term uint64, change *pb.ConfChangeV2) storage.Entry {
	change.Context = waiterID{term: 6, proposal: 1}.context()
	data, _ := proto.Marshal(change)
	return storage.Entry{Index: index, Term: term, Type: uint8(pb.EntryConfChangeV2), Data: data}
}

func TestApplierIgnoresOtherTerms(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		apply := func(e storage.Entry, want ...string) {
			r.t.Helper()
			r.queueApply(g, e)
			r.expect(want...)
		}
		g.leaderTerm.Store(6)
		apply(storage.Entry{Index: 6, Term: 5}, "apply 6")
		apply(storage.Entry{Index: 7, Term: 6}, "apply 7", "lead 6")
		apply(storage.Entry{Index: 8, Term: 6}, "apply 8")
		g.waiters.add(proposalWaiter{6, 1, func(result any, err error) { r.answered("answer", result, err) }})
		apply(proposedEntry(9, 7, 6), "apply 9")
		apply(proposedEntry(10, 7, 7), "apply 10")
		apply(changeEntry(11, 7, learnerChange(4)), "conf 11")
		apply(changeEntry(12, 6, &pb.ConfChangeV2{}), "conf 12", "answer refused")
		r.equal("configuration", g.conf, withLearner())
		g.leaderTerm.Store(8)
		apply(storage.Entry{Index: 13, Term: 8}, "apply 13", "resign 6", "lead 8")
		g.applier.notifyLeadershipLost(6)
		r.expect()
		r.failAt("conf 14", storage.ErrCorrupt)
		apply(changeEntry(14, 8, learnerChange(5)), "conf 14", "resign 8")
		apply(storage.Entry{Index: 15, Term: 8})
		r.is(r.Status(0).Err, ErrQuarantined)
		r.equal("applied, quarantined", all(r.Status(0).Applied, r.metric("quarantined_replicas")), all(13, 1))
	})
}

func (r *engineRig) queueApply(g *raftGroup, entries ...storage.Entry) {
	g.applier.jobs.push(&replica.ApplyJob{Entries: entries})
}

func TestFailedJobIsNeitherContinuedNorReported(t *testing.T) {
	unreadable := storage.Entry{Index: 6, Term: 6, Type: uint8(pb.EntryConfChangeV2), Data: []byte{0xff}}
	for want, first := range map[string]storage.Entry{"[] 5": unreadable, "[apply 6 lead 6 resign 6] 6": {Index: 6, Term: 6}} {
		withRig(t, func(r *engineRig) {
			g := r.add(0)
			g.leaderTerm.Store(6)
			r.on("lead 6", func() error { panic("broken") })
			r.queueApply(g, first, storage.Entry{Index: 7, Term: 6})
			r.equal("events, applied", fmt.Sprint(r.take(), g.applied.Load()), want)
			cause := map[bool]string{true: "read change of configuration", false: "state machine panicked"}[replica.IsConfChange(&first)]
			r.equal("names the entry and the cause", strings.HasPrefix(fmt.Sprint(r.Status(0).Err), "apply entry 6: "+cause), true)
		})
	}
}

func TestSlowEntryShowsInStatusAndMetric(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.add(0)
		g := r.add(1)
		r.add(2)
		time.Sleep(time.Second)
		r.on("apply 6", func() error {
			time.Sleep(3 * time.Second)
			r.equal("during the entry", all(r.metric("apply_busy_seconds"), r.Status(1).SlowestApply), "[3 3s]")
			return nil
		})
		r.must(g.applier.applyOne(storage.Entry{Index: 6, Term: 6}))
		r.equal("after it", all(r.metric("apply_busy_seconds"), r.Status(1).SlowestApply, r.Status(0).SlowestApply), "[0 3s 0s]")
		r.equal("seconds in all", r.histogramSum("apply_seconds"), 3)
	})
}

// Raft leaves a joint configuration with an entry that has no data either.
func TestEmptyConfChangeStartsNoLeadership(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		g.leaderTerm.Store(6)
		r.must(g.applier.applyOne(storage.Entry{Index: 6, Term: 6, Type: uint8(pb.EntryConfChangeV2)}))
		r.expect("conf 6")
	})
}

func TestCallWaitsForTheEntriesThatWereQueuedBeforeIt(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		resume := r.blockAt("apply 6")
		r.queueApply(g, storage.Entry{Index: 6, Term: 5})
		r.expect("apply 6")
		r.queueApply(g, storage.Entry{Index: 7, Term: 5})
		go g.applier.call(func() error { return r.note("call") })
		r.expect()
		resume()
		r.expect("apply 7", "call")
	})
}

// A proposer may read its entry, and a new leader may propose, from within the callback.
func TestEntryCountsAsAppliedBeforeItsCallbacksRun(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		g.leaderTerm.Store(6)
		r.on("apply 6", func() error { return r.note("applied", r.Status(0).Applied) })
		r.on("lead 6", func() error { return r.note("applied", r.Status(0).Applied) })
		g.waiters.add(proposalWaiter{6, 1, func(any, error) { r.note("answer at", r.Status(0).Applied) }})
		r.queueApply(g, storage.Entry{Index: 6, Term: 6}, proposedEntry(7, 6, 6))
		r.expect("apply 6", "applied 5", "lead 6", "applied 6", "apply 7", "answer at 7")
	})
}

func TestChangeIsNotConfirmedIfItCannotBeStored(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		g.waiters.add(proposalWaiter{6, 1, func(_ any, err error) { r.answered("change", "done", err) }})
		r.failAt("conf 6", errInjected)
		r.queueApply(g, changeEntry(6, 6, learnerChange(4)))
		r.expect("conf 6", "change unknown")
		r.equal("configuration, applied", all(g.conf, g.applied.Load()), all(threeVoters(), 5))
	})
}

func TestSlowEntryDelaysNoOtherGroup(t *testing.T) {
	withRig(t, func(r *engineRig) {
		slow := r.add(1)
		r.leader()
		time.Sleep(time.Millisecond)
		resume := r.blockAt("conf 6")
		defer resume()
		r.queueApply(slow, changeEntry(6, 6, learnerChange(4)))
		r.expect("conf 6")
		r.propose(6, envelope.Size)
		r.deliver(pb.MsgAppResp, 2, 6, 7)
		r.expect("sync", "apply 7", "proposal 7")
		silent := r.Probe()
		time.Sleep(time.Minute)
		r.equal("silent loop", silent(), "a loop that applies entries")
		times := r.Work().ApplyTimes
		r.equal("busy times", all(times[0], times[1]), "[0s 1m0s]")
	})
}

func TestOnlySomeGroupsApplyAtOnce(t *testing.T) {
	withRig(t, func(r *engineRig) {
		limit := uint64(r.Work().ParallelApplies)
		var resumes []func()
		for i := range limit + 1 {
			g := r.add(storage.RaftGroupID(i))
			resumes = append(resumes, r.blockAt(fmt.Sprint("apply ", 6+i)))
			r.queueApply(g, storage.Entry{Index: 6 + i, Term: 5})
			r.equal("the entry has started", len(r.take()) == 1, i < limit)
		}
		for _, resume := range resumes {
			resume()
		}
		r.expect(fmt.Sprint("apply ", 6+limit))
	})
}

// The truncator and the collector may have chosen a group just before it was removed.
func TestSpillOfARemovedGroupEnds(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.follower()
		r.must(r.RemoveGroup(0))
		<-g.applier.ended
		done := make(chan spillResult, 1)
		r.spiller.requests.push(&spillRequest{group: g, upTo: 5, done: done})
		r.is((<-done).err, ErrRemoved)
	})
}

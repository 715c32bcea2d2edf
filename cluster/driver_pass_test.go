package cluster

import (
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

func TestNewLeadershipEndsOnlyTheRequestsOfOlderTerms(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		for _, term := range []uint64{6, 8} {
			g.waiters.add(proposalWaiter{term, term, func(_ any, err error) { r.answered(fmt.Sprint("term ", term), nil, err) }})
		}
		g.leaderTerm.Store(6)
		for range 2 {
			g.driver.onLeaderChange(g, replica.Leadership{Term: 8, Leader: 1, Leads: true})
		}
		r.expect("term 6 unknown")
		lost := r.applier.lostLeaderships.take()
		r.equal("leads in, ended leaderships", all(g.leaderTerm.Load(), len(lost), lost[0].term), all(8, 1, 6))
	})
}

// Deferred ticks passed before the heartbeat arrived. Other ticks may have passed after it.
func TestDeferredTicksAreCountedBeforeTheInput(t *testing.T) {
	for _, deferred := range []bool{true, false} {
		withRig(t, func(r *engineRig) {
			g := r.follower()
			g.deferTicks.Store(deferred)
			g.post(func(in *groupInput) {
				in.ticks, in.messages = 1, []*pb.Message{raftMessage(pb.MsgHeartbeat, 2, 6, 0)}
			})
			r.take()
			r.equal("has just heard from its leader", g.deferTicks.Load(), deferred)
			g.post(func(in *groupInput) { in.ticks = 1 })
			r.take()
			r.equal("a tick later", g.deferTicks.Load(), false)
		})
	}
}

func TestLeaderDefersTicksOnlyOnceItsHeartbeatsAreAligned(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.leader()
		time.Sleep(4 * r.cfg.Tick)
		r.take()
		r.equal("aligned", g.deferTicks.Load(), true)
		g.alignedTerm = 0
		g.updateDeferTicks()
		r.equal("not aligned", g.deferTicks.Load(), false)
	})
}

func TestOldSnapshotWithOtherTermsQuarantines(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		m := raftMessage(pb.MsgSnap, 2, 6, 0)
		m.Snapshot = replica.SnapshotOf(storage.LogPosition{Index: 5, Term: 4}, threeVoters(), nil)
		r.is(r.ReceiveSnapshot(0, m, nil), ErrSnapshot)
		r.is(r.Status(0).Err, ErrQuarantined)
	})
}

func TestRefusedInputIsLoggedAndDoesNotStopTheReplica(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.HoldAtStart = true
		g := r.add(0)
		log := r.logAt(slog.LevelDebug)
		snapshot := &stagedSnapshot{m: raftMessage(pb.MsgSnap, 2, 6, 0), done: make(chan error, 1)}
		g.post(func(in *groupInput) {
			in.messages = []*pb.Message{raftMessage(pb.MsgHeartbeat, 2, 6, 0)}
			in.snapshot, in.campaign, in.transferTo = snapshot, true, 2
		})
		g.driver.runGuarded(g)
		lines := log()
		for _, want := range []string{"message refused", "snapshot refused", "cannot campaign", "leadership not transferred"} {
			r.equal(want, strings.Count(lines, `level=DEBUG msg="`+want+`" group=0`), 1)
		}
		r.equal("failure, answers to the snapshot", all(r.Status(0).Err, len(snapshot.done)), all(nil, 1))
	})
}

func TestInstallNeedsTheSnapshotThatWasStaged(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		job := &replica.AppendJob{Install: &replica.Install{To: storage.LogPosition{Index: 9, Term: 6}}}
		queue := func() error { g.driver.queueAppend(g, job); return nil }
		r.equal("without one", strings.Contains(fmt.Sprint(catchPanic(queue)), "snapshot of 9 that is not staged"), true)
		for _, index := range []uint64{8, 9} {
			g.stagedSnapshot = &stagedSnapshot{m: &pb.Message{Snapshot: replica.SnapshotOf(storage.LogPosition{Index: index, Term: 6}, threeVoters(), nil)}}
			r.equal("accepted, passed on", all(catchPanic(queue) == nil, g.stagedSnapshot == nil), all(index == 9, index == 9))
		}
		r.equal("writes", len(g.driver.appends), 1)
	})
}

// Raft panics with only the text of the error, which would not quarantine the replica.
func TestDamageThatRaftReadsQuarantines(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.traceRangeReads()
		sm := r.seed(0)
		r.writeLog(func(b *storage.LogBatch) {
			b.Append(0, []storage.Entry{{Index: 6, Term: 5}})
			b.SetHardState(0, storage.HardState{Term: 5, Commit: 6})
		})
		r.must(r.AddGroup(0, 1, sm))
		g := r.group(0)
		r.failAt("read log", storage.ErrCorrupt)
		g.post(func(in *groupInput) { in.campaign = true })
		g.driver.runGuarded(g)
		r.is(r.Status(0).Err, ErrQuarantined)
		r.equal("names the panic", strings.Contains(fmt.Sprint(r.Status(0).Err), "raft panicked"), true)
	})
}

func TestTruncationIsQueuedCountedAndPublished(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.GroupLogBytes = 16_000
		g := r.addWithEntries(0, 4, 1000)
		whole := g.sizes.retained()
		pass := func(upTo, floor uint64) []any {
			g.post(func(in *groupInput) { in.truncateTo, in.truncateFloor = upTo, floor })
			g.driver.runGuarded(g)
			return all(len(g.driver.appends), r.Status(0).First, g.sizes.retained())
		}
		r.equal("while other replicas may need the entries", pass(8, 0), all(0, 6, whole))
		r.equal("up to the floor", pass(8, 7), all(1, 8, whole/2))
		r.equal("written", g.driver.appends[0].truncate, storage.LogPosition{Index: 7, Term: 6})
	})
}

func TestUnreadableTermStopsATruncation(t *testing.T) {
	withRig(t, func(r *engineRig) {
		s := &flakyStore{Store: memstore.New()}
		var err error
		r.cfg.Log, err = storage.NewLog(s, r.cfg.Logger)
		r.must(err)
		g := r.addWithEntries(0, 4, 10)
		s.countdown = 1
		g.driver.truncate(g, 7, 7)
		r.is(r.Status(0).Err, errInjected)
		r.equal("writes", len(g.driver.appends), 0)
	})
}

func TestProposalsAreNumberedAndKeepTheirKind(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.leader()
		for i := range byte(2) {
			data := make([]byte, envelope.Size)
			data[1] = 3 + i
			r.Propose(0, 6, data, func(any, error) {})
			r.take()
			data, _ = g.cache.Data(7 + uint64(i))
			env, _, err := envelope.Parse(data)
			r.equal("envelope", all(env, err), all(envelope.Envelope{Version: envelope.Version1, Kind: 3 + i, Term: 6, Proposal: 1 + uint64(i), TimeMs: 77_000}, nil))
		}
	})
}

func TestEachTickIsCountedOnce(t *testing.T) {
	for _, deferred := range []bool{false, true} {
		withRig(t, func(r *engineRig) {
			g := r.leader()
			r.messages(pb.MsgHeartbeat)
			for _, want := range []int{0, 0, 2, 0, 0, 2} {
				g.deferTicks.Store(deferred)
				g.post(func(in *groupInput) { in.ticks = 1 })
				r.equal("heartbeats", len(r.messages(pb.MsgHeartbeat)), want)
			}
		})
	}
}

func TestDriverHoldsTheFlushOnceForAllItsGroups(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.add(0)
		r.add(1)
		d := r.add(2).driver
		r.equal("holds of two drivers", r.flushHolds.Load(), 2)
		r.running.Go(d.loop)
		d.call(func() {})
		r.take()
		d.call(func() {})
		r.take()
		r.equal("after a pass with groups and one without", all(r.flushHolds.Load(), r.flushes, d.flushSkipped), all(1, 0, false))
	})
}

func TestPassKeepsNoReferenceToItsJobs(t *testing.T) {
	withRig(t, func(r *engineRig) {
		d := r.leader().driver
		for _, kept := range all(d.in, d.appends[:1][0], d.applies[:1][0]) {
			r.equal(fmt.Sprintf("%T is released", kept), reflect.ValueOf(kept).IsZero(), true)
		}
	})
}

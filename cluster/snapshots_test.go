package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
	"github.com/waystation/waystation/storage/raftlog"
)

// snapshotAt9 offers the main group a snapshot that is announced for index 9, with the keys of group owner, applied to index.
func (r *engineRig) snapshotAt9(term uint64, owner byte, index uint64, conf replica.Conf, tail string) error {
	state := storage.NewState(memstore.New(), r.cfg.Logger)
	defer state.Close()
	sm := &tracedMachine{id: owner}
	r.must(sm.store(state, index, conf.Marshal()))
	var body bytes.Buffer
	lower, upper := sm.KeyRange()
	_, err := storage.ExportRange(&body, state, lower, upper)
	r.must(err)
	body.WriteString(tail)
	m := raftMessage(pb.MsgSnap, 2, term, 0)
	m.Snapshot = replica.SnapshotOf(storage.LogPosition{Index: 9, Term: 6}, withLearner(), replica.Terms{{Term: 5, First: 5}, {Term: 6, First: 6}})
	return r.ReceiveSnapshot(r.main, m, &body)
}

func withLearner() replica.Conf {
	c := threeVoters()
	c.Learners = []storage.ReplicaID{4}
	return c
}

func TestInstallOrderAndEffects(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.main = 3
		g := r.follower()
		g.sizes.add(5, 100)
		g.confirmedReads.add(9, []func(uint64, error){func(i uint64, err error) { r.answered("read", i, err) }}, g.applied.Load)
		passed, err := r.ViewAt(3, 8)
		r.must(err)
		resume := r.blockAt("install")
		go func() { r.is(r.snapshotAt9(6, 3, 9, withLearner(), ""), nil) }()
		r.expect("sync", "install")
		r.equal("marker", all(installMarker(r.cfg.Log, 3, 1)), all(storage.LogPosition{Index: 9, Term: 6}, nil))
		r.equal("marker of another replica", all(installMarker(r.cfg.Log, 3, 2)), all(storage.LogPosition{}, nil))
		_, err = r.SpilledView(context.Background(), 3)
		r.is(err, errInstalling)
		for _, index := range []uint64{10, 11} {
			m := raftMessage(pb.MsgApp, 2, 6, index-1)
			m.LogTerm, m.Entries = m.Term, []*pb.Entry{{Index: &index, Term: m.Term}}
			r.Receive(3, []*pb.Message{m})
			r.expect() // later entries wait for the install
		}
		r.equal("early acknowledgements", len(r.messages(pb.MsgAppResp)), 0)
		resume()
		r.expect("sync", "reload", "read 9", "sync")
		r.equal("acknowledgements", len(r.messages(pb.MsgAppResp)), 3)
		r.equal("group", all(g.appliedPos.Index, g.appliedPos.Term, g.applied.Load(), g.conf, g.installing, g.sizes.retained()), all(9, 6, 9, withLearner(), false, 0))
		r.equal("log", all(r.cfg.Log.Bounds(3)), all(10, 11))
		r.equal("terms", all(raftlog.ParseNodeRecord(r.cfg.Log, termsKey(3), replica.ParseTerms)), "[[{5 5} {6 6}] <nil>]")
		r.equal("installed, waiting", all(r.metric("snapshots_installed_total"), len(r.writer.heldForInstall)), all(1, 0))
		r.is(passed.err, ErrIndexPassed)
	})
}

func TestFailedInstallStopsTheReplica(t *testing.T) {
	for _, c := range []struct {
		at    string
		err   error
		index uint64
		conf  replica.Conf
		want  string
	}{
		{"install", errInjected, 9, withLearner(), "[sync install]"},
		{"install", storage.ErrSync, 9, withLearner(), "[sync install fatal]"},
		{"reload", errInjected, 9, withLearner(), "[sync install sync reload]"},
		{"", ErrQuarantined, 8, withLearner(), "[sync install sync]"},
		{"", ErrQuarantined, 10, withLearner(), "[sync install sync]"},
		{"", ErrQuarantined, 9, threeVoters(), "[sync install sync]"},
	} {
		withRig(t, func(r *engineRig) {
			r.follower()
			r.failAt(c.at, c.err)
			r.is(r.snapshotAt9(6, 0, c.index, c.conf, ""), c.err)
			r.equal("events", r.take(), c.want)
			r.is(r.Status(0).Err, c.err)
			r.equal("acknowledgements", len(r.messages(pb.MsgAppResp)), 0)
			r.equal("the writer has released the group", r.failed.Load() || len(r.writer.heldForInstall) == 0, true)
			r.is(r.snapshotAt9(6, 0, 9, withLearner(), ""), ErrStopped)
		})
	}
}

func TestRefusedSnapshotIsNotStaged(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.main = 3
		g := r.follower()
		refused := func(err error, text string) {
			r.t.Helper()
			r.expect()
			if !strings.Contains(fmt.Sprint(err), text) || r.state.Staged(3) || r.Status(3).Err != nil {
				r.t.Errorf("%v, want %q; staged: %v; replica: %v", err, text, r.state.Staged(3), r.Status(3).Err)
			}
		}
		refused(r.snapshotAt9(5, 3, 9, withLearner(), ""), "not taken")
		refused(r.snapshotAt9(6, 1, 9, withLearner(), ""), "another group's")
		refused(r.ReceiveSnapshot(3, raftMessage(pb.MsgHeartbeat, 2, 7, 0), nil), "not taken")
		refused(r.ReceiveSnapshot(3, &pb.Message{To: new(uint64(2))}, nil), "no replica")
		refused(r.snapshotAt9(6, 3, 9, withLearner(), strings.Repeat("x", 2<<20)), "after the end of the snapshot")
		refused(r.ReceiveSnapshot(3, &pb.Message{}, nil), "no replica")
		refused(expectEOF(strings.NewReader("x")), "1 extra bytes")
		r.is(expectEOF(iotest.ErrReader(errInjected)), errInjected)
		r.receiveSemaphore <- struct{}{}
		r.is(r.snapshotAt9(6, 3, 9, withLearner(), ""), ErrBusy)
		<-r.receiveSemaphore
		g.closeStores()
		r.equal("entered after leave", g.acquireStores(), false)
	})
}

// However sending ends, the log is released and the snapshot is no longer counted.
func TestSnapshotSender(t *testing.T) {
	for _, outcome := range []string{"sent", "broken", "deposed", "disk full", "state differs"} {
		t.Run(outcome, func(t *testing.T) {
			withRig(t, func(r *engineRig) {
				var free atomic.Int64
				free.Store(1)
				r.cfg.Room = AboveReserve(free.Load)
				g := r.leader()
				g.sizes.add(6, 100)
				if outcome == "state differs" {
					r.must(g.sm.(*tracedMachine).store(r.state, 7, nil))
				}
				result := make(chan error, 1)
				r.on("send snapshot", func() error { return <-result })
				m := raftMessage(pb.MsgAppResp, 3, 6, 5)
				m.Reject = new(true)
				r.Receive(0, []*pb.Message{m})
				if sent := r.messages(pb.MsgSnap); len(sent) == 1 {
					in := replica.InstallOf(sent[0].GetSnapshot())
					r.equal("snapshot", all(in.To.Index, in.To.Term, in.Conf, in.Terms), "[6 6 voters [1 2 3] [{5 5} {6 6}]]")
					r.equal("while sending", all(g.logPinned.Load(), g.snapshotSends.Load(), g.bytesAtSnapshot.Load()), all(true, 1, 100))
				}
				switch outcome {
				case "broken":
					result <- errInjected
				case "deposed":
					r.deliver(pb.MsgHeartbeat, 2, 7, 0)
				case "disk full":
					free.Store(0)
				}
				close(result)
				r.take()
				r.equal("afterwards", all(g.logPinned.Load(), g.snapshotSends.Load()), all(false, 0))
				r.equal("counted", r.metric("snapshots_sent_total") == 1, outcome == "sent")
				r.equal("stopped", r.Status(0).Err != nil, outcome == "state differs")
				r.propose(6, 100)
				r.deliver(pb.MsgHeartbeatResp, 3, 6, 0)
				resumed := slices.ContainsFunc(r.messages(pb.MsgApp), func(m *pb.Message) bool { return m.GetTo() == 3 })
				r.equal("appends follow the snapshot", resumed, outcome == "sent")
			})
		})
	}
}

// The rig checks at the end that every snapshot of the state was closed.
func TestPhotosAreBoundedAndReleased(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.Room = AboveReserve(func() int64 { return 300_000 })
		g := r.leader()
		arm := func(index uint64) *PendingView {
			s, err := r.ViewAt(0, index)
			r.must(err)
			return s
		}
		var shots []*PendingView
		for range maxPendingViews {
			shots = append(shots, arm(7))
		}
		_, err := r.ViewAt(0, 7)
		r.is(err, ErrDropped)
		shots[0].Close()
		never := arm(99)
		shots[1].Close()
		r.propose(6, 100)
		r.deliver(pb.MsgAppResp, 2, 6, 7)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		p, err := shots[2].Wait(ctx)
		r.must(err)
		for _, s := range shots[2:] {
			s.Close()
		}
		r.equal("open snapshots, waiting shots", all(r.readers, len(g.pendingViews)), all(1, 1))
		g.sm.(*tracedMachine).spill = func(upTo uint64, budget int) (uint64, int, error) {
			r.equal("budget", budget, 150_000)
			return upTo, 0, nil
		}
		whole, err := r.SpilledView(ctx, 0)
		r.must(err)
		for _, p := range []*StateView{p, whole} {
			r.equal("view", all(p.At.Index, p.At.Term, p.Conf, p.Lower, p.Upper), "[7 6 voters [1 2 3] [0 0] [0 1]]")
			p.Close()
		}
		over, end := context.WithCancel(ctx)
		end()
		_, err = r.SpilledView(over, 0)
		r.is(err, context.Canceled)
		r.failAt("spill 7", storage.ErrNoRoom)
		_, err = r.SpilledView(ctx, 0)
		r.is(err, storage.ErrNoRoom)
		r.is(r.Status(0).Err, nil)
		g.fail(errInjected)
		_, err = never.Wait(ctx)
		r.is(err, errInjected)
		_, err = r.ViewAt(0, 7)
		r.is(err, errInjected)
	})
}

func TestInstallFailsIfTheNewStateCannotBeRead(t *testing.T) {
	for want, m := range map[string]misreadingMachine{"injected": {conf: withLearner().Marshal(), err: errInjected}, "parse configuration": {conf: []byte{0xff}}} {
		withRig(t, func(r *engineRig) {
			g := r.follower()
			m.StateMachine = g.sm
			g.sm = m
			err := r.snapshotAt9(6, 0, 9, withLearner(), "")
			r.expect("sync", "install")
			r.equal(want, strings.Contains(fmt.Sprint(err), want), true)
			r.equal("names the step", strings.Contains(fmt.Sprint(r.Status(0).Err), "install snapshot, step state: "+want), true)
		})
	}
}

// A node stops its transport before its engine, and the transport waits for the receiver.
func TestReceiverOfASnapshotEndsIfAnEarlierWriteFails(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		fail := make(chan error)
		r.on("sync", func() error { return <-fail })
		go func() { _ = r.writeSynced(func(b *raftlog.LogBatch) { b.PutNodeRecord([]byte("k"), []byte("v")) }) }()
		r.expect("sync")
		go func() { r.answered("snapshot", "installed", r.snapshotAt9(6, 0, 9, withLearner(), "")) }()
		r.expect()
		fail <- storage.ErrSync
		r.expect("fatal", "snapshot stopped")
	})
}

// The next start completes or drops the install, so the replica has not failed.
func TestStopInterruptsAnInstall(t *testing.T) {
	for _, at := range []string{"sync", "install", "reload"} {
		withRig(t, func(r *engineRig) {
			r.follower()
			resume := r.blockAt(at)
			go func() { r.is(r.snapshotAt9(6, 0, 9, withLearner(), ""), ErrStopped) }()
			r.take()
			go func() { r.is(r.Stop(context.Background()), nil) }()
			r.expect() // Stop waits for the step
			resume()
			r.expect("flush")
			r.is(r.Status(0).Err, nil)
		})
	}
}

func TestEntriesThatArriveWithASnapshotAreWrittenWithIt(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.main = 3
		g := r.follower()
		hard := storage.HardState{Term: 7, Vote: 2, Commit: 9}
		i := snapshotInstall{engine: r.Engine, group: g, job: &replica.AppendJob{
			Install: &replica.Install{To: storage.LogPosition{Index: 9, Term: 6}}, HardState: &hard, Entries: []storage.Entry{{Index: 10, Term: 7}},
		}}
		r.must(i.step(replica.InstallLog))
		r.expect("sync")
		r.equal("log", all(all(r.cfg.Log.Bounds(3)), all(r.cfg.Log.HardState(3))), all(all(10, 10), all(hard, nil)))
		i.group = r.add(1)
		r.must(i.step(replica.InstallMark))
		r.equal("marker", all(installMarker(r.cfg.Log, 1, 1)), all(i.job.Install.To, nil))
		r.equal("an unknown step", i.step(0), "step 0 is unknown")
	})
}

// The apply loop may still write to the old state.
func TestStateIsNotReplacedIfStopEndsTheWaitForTheApplyLoop(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.follower()
		resume := r.blockAt("applying")
		go r.group(0).applier.call(func() error { return r.note("applying") })
		r.expect("applying")
		go func() { r.is(r.snapshotAt9(6, 0, 9, withLearner(), ""), ErrStopped) }()
		r.expect("sync")
		go func() { r.is(r.Stop(context.Background()), nil) }()
		r.expect()
		resume()
		r.expect("flush")
	})
}

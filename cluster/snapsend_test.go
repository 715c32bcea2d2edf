package cluster

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// askForSnapshot makes replica 3 reject the leader's first append.
func (r *engineRig) askForSnapshot() {
	m := raftMessage(pb.MsgAppResp, 3, 6, 5)
	m.Reject = new(true)
	r.Receive(r.main, []*pb.Message{m})
	synctest.Wait()
}

// leadFor lets time pass while replicas 2 and 3 answer heartbeats. It calls each after every tick.
func (r *engineRig) leadFor(d time.Duration, each func()) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(r.cfg.Tick)
		r.deliver(pb.MsgHeartbeatResp, 2, 6, 0)
		r.deliver(pb.MsgHeartbeatResp, 3, 6, 0)
		if each != nil {
			each()
		}
	}
}

// refuseTurns fails all snapshots for replica 3 with err, and returns when each was attempted.
func (r *engineRig) refuseTurns(err error) *[]time.Duration {
	var attempts []time.Duration
	var hook func() error
	hook = func() error {
		attempts = append(attempts, r.sinceOpen())
		r.on("await turn 3", hook)
		return err
	}
	r.on("await turn 3", hook)
	return &attempts
}

func (r *engineRig) logWarnings() *bytes.Buffer {
	log := new(bytes.Buffer)
	r.cfg.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return log
}

func TestWaitingForABusyReceiverIsQuietAndHoldsNothing(t *testing.T) {
	withRig(t, func(r *engineRig) {
		log := r.logWarnings()
		g := r.leader()
		attempts := r.refuseTurns(ErrBusy)
		r.askForSnapshot()
		r.leadFor(4900*time.Millisecond, func() {
			r.equal("status", r.Status(0).Snapshots, []replica.SnapshotProgress{{To: 3}})
			r.equal("views, pinned, counted", all(r.readers, g.logPinned.Load(), g.snapshotSends.Load()), all(0, false, 0))
		})
		r.equal("attempts", len(*attempts), 10)
		r.on("await turn 3", nil)
		r.leadFor(200*time.Millisecond, nil)
		r.equal("sent, log", all(r.metric("snapshots_sent_total"), log), all(1, ""))
	})
}

func TestUrgentSnapshotOvertakesALongOne(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.IsUrgent = func(g storage.RaftGroupID) bool { return g == 1 }
		r.leader()
		defer r.blockAt("send snapshot")()
		r.askForSnapshot()
		r.take()
		r.main = 1
		r.leader()
		r.askForSnapshot()
		r.equal("sent", r.metric("snapshots_sent_total"), 1)
		r.equal("the long one goes on", len(r.Status(0).Snapshots), 1)
	})
}

func TestFailedSnapshotsBackOff(t *testing.T) {
	withRig(t, func(r *engineRig) {
		log := r.logWarnings()
		r.leader()
		attempts := r.refuseTurns(errInjected)
		r.askForSnapshot()
		r.leadFor(22*time.Second, nil)
		var pauses []time.Duration
		for i := 2; i < len(*attempts); i++ { // the first pause is raft's own
			pauses = append(pauses, (*attempts)[i]-(*attempts)[i-1])
		}
		r.equal("pauses", pauses, "[1s 2s 4s 4s 4s 4s]")
		r.equal("warnings", strings.Count(log.String(), "snapshot not sent"), 3)
		r.equal("status", r.Status(0).Snapshots, []replica.SnapshotProgress{{To: 3, LastErr: errInjected}})
		r.on("await turn 3", nil)
		r.leadFor(2*time.Second, nil)
		r.equal("failures after a success", len(r.snapshotSender.failures), 0)
	})
}

func TestSnapshotIsCancelledOnceTheReplicaHasCaughtUp(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.leader()
		r.refuseTurns(ErrBusy)
		r.askForSnapshot()
		r.deliver(pb.MsgAppResp, 3, 6, 6)
		r.leadFor(time.Second, nil)
		r.equal("queued", len(r.Status(0).Snapshots), 0)
	})
}

func TestLogIsKeptUntilTheReceiverHasCaughtUp(t *testing.T) {
	for _, end := range []string{"caught up", "stalled"} {
		withRig(t, func(r *engineRig) {
			r.cfg.HoldBytes = 1000
			g := r.leader()
			resume := r.blockAt("send snapshot")
			r.askForSnapshot()
			for range 3 {
				r.propose(6, 1000)
			}
			r.deliver(pb.MsgAppResp, 2, 6, 9)
			resume()
			for index := range uint64(3) { // together longer than catchUpPatience
				r.deliver(pb.MsgAppResp, 3, 6, 6+index)
				r.leadFor(6*time.Second, nil)
				r.equal("the missing entries are kept", r.truncator.heldBytes(g) <= r.truncator.holdLimit(g), true)
			}
			if end == "caught up" {
				r.deliver(pb.MsgAppResp, 3, 6, 9)
				r.leadFor(time.Second, nil)
			} else {
				r.leadFor(5*time.Second, nil)
			}
			r.equal("limit once "+end, r.truncator.holdLimit(g), 1000)
		})
	}
}

// largeMachine has a snapshot of 100 MiB, and calls during after the first 50.
type largeMachine struct {
	*tracedMachine
	during func()
}

func (m largeMachine) SpilledView(storage.Reader, func(uint64) ([]byte, error)) storage.Reader {
	return largeView{during: m.during}
}

type largeView struct {
	largeState
	during func()
}

func (largeView) EstimateBytes() int64 { return 100 << 20 }

func (v largeView) Scan(lower, upper []byte, visit func(k, v []byte) bool) error {
	return v.largeState.Scan(lower, upper, func(key, value []byte) bool {
		more := visit(key, value)
		if key[2] == 50 {
			v.during()
		}
		return more
	})
}

// pacedSteps reports whether background work has reserved time beyond the present.
func (r *engineRig) pacedSteps() bool {
	r.background.mu.Lock()
	defer r.background.mu.Unlock()
	return r.background.nextStep > r.sinceOpen()
}

func TestSendingIsPacedAndShowsProgress(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g, seen := r.leader(), false
		g.sm = largeMachine{g.sm.(*tracedMachine), func() {
			p := r.Status(0).Snapshots[0]
			r.equal("sending, MiB sent, MiB in all", all(p.Sending, p.SentBytes>>20, p.TotalBytes>>20), all(true, 50, 100))
			r.equal("paced", r.pacedSteps(), true)
			seen = true
		}}
		r.askForSnapshot()
		for r.metric("snapshots_sent_total") == 0 && r.sinceOpen() < time.Minute {
			r.leadFor(r.cfg.Tick, nil)
		}
		r.equal("seen, queued", all(seen, len(r.Status(0).Snapshots)), all(true, 0))
	})
}

func TestStagingIsPaced(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.follower()
		in, out := io.Pipe()
		go func() {
			_, err := storage.ExportRange(out, largeView{during: func() {
				synctest.Wait()
				r.equal("paced", r.pacedSteps(), true)
				out.CloseWithError(errInjected)
			}}, []byte{0, 0}, []byte{0, 1})
			out.CloseWithError(err)
		}()
		r.is(r.stageSnapshot(g, in), errInjected)
	})
}

// requestSnapshot queues raft's request for a snapshot of index 9, without a running sender.
func (r *engineRig) requestSnapshot(g *raftGroup, to, term uint64) *snapshotRequest {
	r.snapshotSender.request(g, &pb.Message{
		Type: pb.MsgSnap.Enum(), To: &to, Term: &term, Snapshot: replica.SnapshotOf(storage.LogPosition{Index: 9, Term: 6}, threeVoters(), nil),
	})
	return r.snapshotSender.queue[len(r.snapshotSender.queue)-1]
}

package split

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// job builds and starts the children of one parent on this node, in a goroutine of its own.
type job struct {
	*Splitter
	parent  partition.ID
	builder *Builder
	wakeup  chan struct{}
	cancel  context.CancelFunc
	ended   chan struct{}

	ready   atomic.Bool
	problem atomic.Pointer[string]
}

// A job that has caught up pauses for roundPause between two rounds, and for retryPause after an error.
const roundPause, retryPause = 200 * time.Millisecond, 5 * time.Second

func (s *Splitter) startJob(ctx context.Context, v *meta.View, parent partition.ID) {
	j := &job{Splitter: s, parent: parent, wakeup: make(chan struct{}, 1), ended: make(chan struct{})}
	j.builder = NewBuilder(BuilderConfig{
		Engine: s.cfg.Engine, State: s.cfg.State, Layout: v.Cluster.Layout(), Parent: parent, HashSeed: v.Cluster.HashSeed,
		CheckSpace: s.cfg.CheckSpace, Logger: s.cfg.Logger,
	})
	ctx, j.cancel = context.WithCancel(ctx)
	s.job.Store(j)
	go j.run(ctx) // stopJob waits for it
}

func (s *Splitter) stopJob() {
	if j := s.job.Load(); j != nil {
		j.cancel()
		<-j.ended
		s.job.Store(nil)
		s.cfg.Member.NotifyReleased()
	}
}

func (j *job) hasEnded() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

func (j *job) run(ctx context.Context) {
	defer j.Notify()
	defer close(j.ended)
	if parent, due := j.dueParent(j.cfg.Meta.View()); !due || parent != j.parent {
		return // a newer view may have let the member start a child, just before this job held it
	}
	for pause := time.Duration(0); cadence.SleepOrWake(ctx, pause, j.wakeup); {
		v := j.cfg.Meta.View()
		seal, sealed := j.cfg.Relay.Partition(j.parent).Sealed()
		var err error
		switch {
		case !sealed:
			pause, err = j.catchUp(ctx)
		case !v.Cluster.Layout().IsRetired(j.parent):
			pause = roundPause
		default:
			var recorded bool
			if recorded, err = j.startChildren(ctx, v, seal); recorded {
				j.report(ctx, err) // a recorded child that does not start is handled like any other replica
				j.logStep(j.parent, "retiring")
				return
			}
			if _, runs := v.ReplicaOn(meta.RaftGroupOf(j.parent), j.cfg.Self); !runs && ctx.Err() == nil {
				j.gaveUp.Store(j.parent, true) // the other nodes have the children, and send snapshots
			}
		}
		if j.report(ctx, err); err != nil {
			pause = retryPause
			if err := j.builder.MakeRoom(ctx); err != nil && ctx.Err() == nil {
				j.cfg.Logger.Warn("cannot reclaim disk space from the state", "err", err)
			}
		}
	}
	if err := j.builder.Discard(); err != nil {
		j.cfg.Logger.Warn("the unfinished halves of a partition are not deleted", "group", meta.RaftGroupOf(j.parent), "err", err)
	}
}

// catchUp runs one round of the builder, and returns the time until the next.
func (j *job) catchUp(ctx context.Context) (pause time.Duration, err error) {
	caughtUp, err := j.builder.Advance(ctx)
	j.logStep(j.parent, "preparing")
	if j.ready.Store(caughtUp && err == nil); caughtUp {
		pause = roundPause
	}
	return pause, err
}

// report records the outcome of a step, and logs an error unless it is the same as the last one.
func (j *job) report(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil {
		j.problem.Store(nil)
	} else if last := j.problem.Swap(new(err.Error())); last == nil || *last != err.Error() {
		j.cfg.Logger.Warn("a partition is not split yet", "group", meta.RaftGroupOf(j.parent), "err", err)
	}
}

// startChildren completes the children and starts their replicas. From the moment at which recorded may be true, the children's
// states belong to the raft engine.
func (j *job) startChildren(ctx context.Context, v *meta.View, seal storage.LogPosition) (recorded bool, err error) {
	var confs [2][]byte
	ids := v.Cluster.Layout().Children(j.parent)
	for i, id := range ids {
		p, _ := v.Placement(meta.RaftGroupOf(id))
		confs[i] = replica.Conf{Voters: p.FirstVoters, Learners: p.FirstLearners}.Marshal()
	}
	if err := j.builder.Finish(ctx, confs); err != nil {
		return false, err
	}
	j.logStep(j.parent, "starting")
	var children []cluster.Child
	unborn := j.unbornChildren(v, j.parent)
	for _, id := range ids {
		if at := slices.IndexFunc(unborn, func(r meta.Replica) bool { return r.Group == meta.RaftGroupOf(id) }); at >= 0 {
			children = append(children, cluster.Child{Group: unborn[at].Group, Replica: unborn[at].ID, Machine: j.cfg.Relay.Partition(id)})
		} else if err := Wipe(j.cfg.State, id); err != nil {
			return false, err
		}
	}
	start := storage.LogPosition{Index: seal.Index, Term: seal.Term + 1}
	if err = j.cfg.Engine.AddChildren(start, children...); err != nil || !j.cfg.Engine.Status(meta.RaftGroupOf(j.parent)).Leads {
		return true, err
	}
	var elections sync.WaitGroup
	for _, c := range children {
		elections.Go(func() { j.cfg.Engine.ElectFirstLeader(c.Group) })
	}
	elections.Wait()
	return true, nil
}

func (j *job) describe() *peerv1.DescribeSplitResponse {
	copied, total := j.builder.Progress()
	out := &peerv1.DescribeSplitResponse{
		Group: uint32(meta.RaftGroupOf(j.parent)), Ready: j.ready.Load(), CopiedBytes: uint64(copied), TotalBytes: uint64(total),
	}
	if problem := j.problem.Load(); problem != nil {
		out.Problem = *problem
	}
	return out
}

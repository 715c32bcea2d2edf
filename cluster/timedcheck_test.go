package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A settled backlog is freed without further entries. Afterwards the node does no more checks.
func TestSettledBacklogIsFreedByTime(t *testing.T) {
	withRig(t, func(r *engineRig) {
		var checks atomic.Int64
		r.cfg.SettledLogBytes, r.cfg.OnTimedCheck = 64<<10, func(bool) { checks.Add(1) }
		m := r.planner(0)
		first := m.publish(10_000, byteSpan{100, 10_000})
		for range 40 {
			m.publish(10_000, byteSpan{100, 10_000})
		}
		m.live.Store(400_000)
		time.Sleep(time.Minute)
		r.equal("truncated while all packets wait", m.truncated(), first-1)
		checks.Store(0)
		time.Sleep(time.Minute)
		r.equal("checks beside an unchanged backlog", checks.Load(), 0)

		m.settleAll()
		last := m.publish(100)
		time.Sleep(30 * time.Second)
		r.equal("truncated", m.truncated(), last-1) // the last entry alone is not worth a round
		r.equal("bytes retained", r.group(0).sizes.retained(), 100)
		checks.Store(0)
		r.take()
		time.Sleep(time.Minute)
		r.equal("checks and events of an idle node", all(checks.Load(), r.take()), "[0 []]")
	})
}

// The few packets that are left are copied, even if they are the oldest ones or fill a group's log.
// That does not happen while the backlog is shrinking.
func TestLeftoversAreSpilledByTime(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.SettledLogBytes = 16 << 10
		large, small := r.planner(0), r.planner(1)
		large.live.Store(1 << 20)
		small.live.Store(1 << 20)
		first := large.publish(10_000, byteSpan{100, 10_000})
		stuck := small.publish(1000, byteSpan{100, 1000})
		last := first
		for range 100 {
			last = large.publish(10_000)
		}
		time.Sleep(time.Minute)
		for _, live := range []int64{100_000, 50_000, 9900} {
			large.live.Store(live)
			last = large.publish(100)
			time.Sleep(timedCheckInterval)
			r.equal("truncated while the backlog shrinks", large.truncated(), first-1)
		}
		time.Sleep(30 * time.Second)
		r.equal("truncated", all(large.truncated(), small.truncated()), all(last, stuck))
		r.equal("bytes copied", all(len(large.copyOf(first)), len(small.copyOf(stuck))), all(9900, 900))
	})
}

// An idle follower truncates once its leader allows it, however late that is.
func TestFollowerFreesSpaceByTime(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.SettledLogBytes = 64 << 10
		r.follower()
		m := raftMessage(pb.MsgApp, 2, 6, 5)
		m.LogTerm, m.Commit = new(uint64(5)), new(uint64(6))
		m.Entries = []*pb.Entry{{Index: new(uint64(6)), Term: new(uint64(6)), Data: make([]byte, 20_000)}}
		r.Receive(0, []*pb.Message{m})
		heartbeats := func(bound uint64) uint64 {
			for range 100 {
				r.deliver(pb.MsgHeartbeat, 2, 6, bound)
				time.Sleep(300 * time.Millisecond)
			}
			return r.cfg.Log.Truncated(0).Index
		}
		r.equal("truncated while another replica needs the entry", heartbeats(5), 5)
		r.equal("truncated", heartbeats(6), 6)
	})
}

// tolerantPlanner reports every entry as cheap to spill.
type tolerantPlanner struct{ *plannerMachine }

func (tolerantPlanner) SpillableIndex(upTo uint64, _ bool) (uint64, error) { return upTo, nil }

// Workers are reducing a backlog whose uncompressed size exceeds the log. Its payloads must not be copied until the workers stop.
func TestNothingIsCopiedWhileABacklogIsWorkedOff(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.SettledLogBytes = 1 << 20
		m := &plannerMachine{tracedMachine: &tracedMachine{r: r}, needs: map[uint64][]byteSpan{}, copies: map[uint64][]byte{}}
		r.must(r.AddGroup(0, 1, tolerantPlanner{m}))
		r.Start()
		r.take()
		m.live.Store(1_500_000)
		settled := m.publish(100)
		waiting := m.publish(600_000, byteSpan{100, 600_000})
		for range 3 {
			time.Sleep(timedCheckInterval + time.Millisecond)
			m.live.Add(-150_000)
			m.publish(100)
		}
		r.equal("truncated, bytes copied", all(m.truncated(), len(m.copyOf(waiting))), all(settled, 0))
		time.Sleep(time.Minute)
		r.equal("truncated after the workers have stopped", m.truncated() >= waiting, true)
	})
}

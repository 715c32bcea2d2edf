package replica

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestEmptyReplicaKeepsWhatOthersAcknowledged(t *testing.T) {
	r := restarted(t, func(c *Config) { c.Start, c.Acked = Start{}, []Acked{{2, 8, 20}} })
	first := r.Status().Acked
	r.recordAcked(messageTo(r, pb.MsgHeartbeat, 2, 8, 0, 20))
	equal(t, "records, shared while unchanged", "[{2 8 20}] true", first, &r.Status().Acked[0] == &first[0])
}

// The job would overtake the hard state that raft is about to hand out.
func TestCommitJobWaitsForAReadyUnlessAFetchDelaysIt(t *testing.T) {
	r := restarted(t, nil)
	r.Ready()
	r.hardStateDirty = true
	equal(t, "a job without a Ready", "true", r.CommitJob() != nil)
	r.hardStateDirty = true
	equal(t, "vote, job", "<nil> <nil>", r.Step(messageTo(r, pb.MsgVote, 2, 10, 10, 8)), r.CommitJob())
	g := newFetchRig(t, 5)
	g.drain()
	g.hardStateDirty = true
	equal(t, "a job during a fetch", "true", g.CommitJob() != nil)
}

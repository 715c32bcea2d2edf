package cluster_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// ackRecorder is a Transport that records the index that its node acknowledges.
type ackRecorder struct {
	memTransport
	said *atomic.Uint64
}

func (l ackRecorder) Send(g storage.RaftGroupID, ms []*pb.Message) {
	for _, m := range ms {
		if m.GetType() == pb.MsgAppResp && !m.GetReject() {
			l.said.Store(m.GetIndex())
		}
	}
	l.memTransport.Send(g, ms)
}

// A replica declines a snapshot that is not newer than its state, and answers with its index.
// Without the answer, the leader of an idle group would resend the snapshot forever.
func TestASnapshotThatIsNotNewerIsAnswered(t *testing.T) {
	c := newTestCluster(t)
	c.leader()
	var said atomic.Uint64
	c.open(2, newDisk(), 22, true, func(cfg *cluster.Config) { cfg.Transport = ackRecorder{memTransport{c.mesh, 2}, &said} })
	c.change("l22")
	c.agree()
	eventually(t, "the leader is told what the learner has", func() bool {
		l, term := c.leading()
		at := c.nodes[2].engine.Status(0)
		if l == 0 || at.Leader == 0 || term != at.Term {
			return false
		}
		said.Store(0)
		m := &pb.Message{
			Type: pb.MsgSnap.Enum(), From: new(uint64(c.ids[l])), To: new(uint64(22)), Term: &term,
			Snapshot: replica.SnapshotOf(storage.LogPosition{Index: at.Applied, Term: term}, at.Conf, nil),
		}
		if err := c.nodes[2].engine.ReceiveSnapshot(0, m, strings.NewReader("")); !errors.Is(err, cluster.ErrSnapshot) {
			t.Fatalf("it was taken: %v", err)
		}
		return said.Load() >= at.Applied
	})
}

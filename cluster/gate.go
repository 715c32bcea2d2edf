package cluster

import (
	"errors"
	"io"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/storage"
)

// Gate lets the transport start before the engine exists. Until Open is called it drops messages,
// as a network may, and refuses snapshots. It is safe for concurrent use.
type Gate struct {
	engine atomic.Pointer[Engine]
}

// Open forwards all later calls to e.
func (g *Gate) Open(e *Engine) { g.engine.Store(e) }

// Receive forwards to Engine.Receive.
func (g *Gate) Receive(id storage.RaftGroupID, messages []*pb.Message) {
	if e := g.engine.Load(); e != nil {
		e.Receive(id, messages)
	}
}

// BeginBatch starts a batch of Receive calls, so that the responses can share one network frame.
// The returned function ends the batch.
func (g *Gate) BeginBatch() (end func()) {
	e := g.engine.Load()
	if e == nil {
		return func() {}
	}
	e.holdFlush()
	return func() { e.releaseFlush() }
}

// ReportUnreachable forwards to Engine.ReportUnreachable.
func (g *Gate) ReportUnreachable(id storage.RaftGroupID, to storage.ReplicaID) {
	if e := g.engine.Load(); e != nil {
		e.ReportUnreachable(id, to)
	}
}

// ReportExit forwards to Engine.ReportExit.
func (g *Gate) ReportExit(lived func(storage.RaftGroupID, storage.ReplicaID) bool) {
	if e := g.engine.Load(); e != nil {
		e.ReportExit(lived)
	}
}

// ReceiveSnapshot forwards to Engine.ReceiveSnapshot. It ignores the sender's node id.
func (g *Gate) ReceiveSnapshot(_ identity.NodeID, id storage.RaftGroupID, m *pb.Message, body io.Reader) error {
	e := g.engine.Load()
	if e == nil {
		return errNoEngine
	}
	return e.ReceiveSnapshot(id, m, body)
}

// Entries returns entries in [lo, hi) of a group's log. It returns ErrNoGroup if the engine is not set yet.
func (g *Gate) Entries(id storage.RaftGroupID, lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	e := g.engine.Load()
	if e == nil {
		return nil, ErrNoGroup
	}
	return e.Entries(id, lo, hi, maxBytes)
}

var errNoEngine = errors.New("the node is starting and does not accept snapshots yet")

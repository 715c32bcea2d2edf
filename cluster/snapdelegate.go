package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

var (
	// errNoDelegate means that the leader must send a snapshot itself.
	errNoDelegate = errors.New("no replica near the receiver has sent the snapshot")
	// A replica returns one of these errors when it declines a delegation.
	errDelegateNotNear = errors.New("this replica is not much nearer to the receiver than the leader is")
	errDelegateDiffers = errors.New("this replica's state does not fit the leader's request")
)

// A replica outside the receiver's zone may be a delegate only if its round trip to the receiver is at most 1/nearerBy of the leader's round trip.
const nearerBy = 4

// delegate asks a replica near the receiver to send the snapshot. It returns errNoDelegate if there is no such replica, or if all such replicas
// have failed. The leader keeps the entries that follow the snapshot, as it does when it sends a snapshot itself. It does not pin its log.
func (t *snapshotTransfer) delegate() error {
	for _, d := range t.sender.delegations(t.req) {
		if err := t.checkStillNeeded(); err != nil {
			return err
		}
		if !t.sender.awaitDelegate(t.req, d) {
			continue
		}
		err := t.sender.ask(t.req, d)
		if err == nil || errors.Is(err, ErrBusy) {
			return err
		}
		t.sender.engine.cfg.Logger.Debug("snapshot not sent by a near replica", "group", t.req.to.group, "to", d.Receiver, "delegate", d.Delegate, "err", err)
	}
	return errNoDelegate
}

// delegations returns a request for each replica that may be near the receiver, best first.
func (s *snapshotSender) delegations(req *snapshotRequest) (list []replica.Delegation) {
	g, status := req.group, req.group.status.Load()
	for _, p := range status.progress {
		if p.Replica == req.to.replica || !p.Active || s.isQueued(snapshotReceiver{g.id, p.Replica}) {
			continue
		}
		if within, ok := g.mayBeNear(p.Replica, req.to.replica); ok {
			list = append(list, replica.Delegation{
				Leader: g.replica, Delegate: p.Replica, Receiver: req.to.replica,
				Term: req.term, Index: max(req.index, status.First-1), Within: within,
			})
		}
	}
	slices.SortStableFunc(list, func(a, b replica.Delegation) int { return cmp.Compare(a.Within, b.Within) })
	return list
}

// mayBeNear reports whether a replica may be a better sender of a snapshot than this leader. That is so if the replica
// is in the receiver's zone and the leader is not. Otherwise the replica's round trip to the receiver must be within
// the returned duration. Only the replica can measure that round trip. But the leader can rule the replica out if its
// own round trips to the replica and the receiver differ by more than the duration.
func (g *raftGroup) mayBeNear(id, receiver storage.ReplicaID) (within time.Duration, ok bool) {
	e := g.engine
	if zoneOf := e.cfg.Zone; zoneOf != nil {
		switch zone := zoneOf(g.id, receiver); zone {
		case "":
		case zoneOf(g.id, g.replica):
			return 0, false
		case zoneOf(g.id, id):
			return 0, true
		}
	}
	toReceiver, known := e.links.RoundTripTo(g.id, receiver)
	toOther, alsoKnown := e.links.RoundTripTo(g.id, id)
	within = toReceiver / nearerBy
	return within, known && alsoKnown && e.links.Window(g.id, receiver) > 0 && (toReceiver-toOther).Abs() < within
}

// isQueued reports whether a snapshot for the given replica is in the queue.
func (s *snapshotSender) isQueued(to snapshotReceiver) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.queue, func(r *snapshotRequest) bool { return r.to == to })
}

// awaitDelegate waits up to an election timeout for the delegate to acknowledge d.Index, and reports whether it
// did. The acknowledgement proves that the delegate's log matches the leader's.
func (s *snapshotSender) awaitDelegate(req *snapshotRequest, d replica.Delegation) bool {
	return s.soon(func() bool { return req.group.status.Load().matchOf(d.Delegate) >= d.Index })
}

// soon reports whether the condition becomes true within an election timeout.
func (s *snapshotSender) soon(ok func() bool) bool {
	e := s.engine
	for end := e.sinceOpen() + s.electionTimeout(); !ok(); {
		if e.sinceOpen() >= end || !cadence.Sleep(e.ctx, e.cfg.Tick/5) {
			return false
		}
	}
	return true
}

// ask sends a delegation, and waits until the receiver has installed the snapshot or the transfer has failed.
func (s *snapshotSender) ask(req *snapshotRequest, d replica.Delegation) (err error) {
	e, g := s.engine, req.group
	g.bytesAtSnapshot.Store(g.sizes.totalBytes() - g.sizes.bytesAfter(d.Index))
	req.holdLog()
	defer func() { req.releaseLog(err == nil) }()
	s.setDelegate(req, d.Delegate)
	defer s.setDelegate(req, 0)
	done := make(chan error, 1)
	noSnapshot, noData := func() (*pb.Snapshot, error) { return nil, nil }, func(io.Writer) error { return nil }
	e.transport.SendSnapshot(g.id, d.Message(), noSnapshot, noData, func(err error) { done <- err })
	select {
	case err = <-done:
		return err
	case <-e.ctx.Done():
		return ErrStopped
	}
}

func (s *snapshotSender) setDelegate(req *snapshotRequest, id storage.ReplicaID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	req.progress.Sending, req.progress.Delegate = id != 0, id
}

// delegatedRequest is a snapshot that this node sends on a leader's behalf. The goroutine that submits the request
// holds the lock snapshotSender.turn.
type delegatedRequest struct {
	req  *snapshotRequest
	done chan error // buffered for the one result
}

// acceptDelegation sends a snapshot in the leader's place, and returns the result. It returns ErrBusy if this node is
// still busy with another snapshot after Config.SnapshotWait.
func (s *snapshotSender) acceptDelegation(g *raftGroup, d replica.Delegation) error {
	e := s.engine
	if rtt, known := e.links.RoundTripTo(g.id, d.Receiver); d.Within > 0 && (!known || rtt > d.Within) {
		return errDelegateNotNear
	}
	if !s.soon(func() bool { return g.applied.Load() >= d.Index }) {
		return fmt.Errorf("%w: it has not applied entry %d", errDelegateDiffers, d.Index)
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-time.After(e.cfg.SnapshotWait):
		return ErrBusy
	}
	req := &snapshotRequest{group: g, to: snapshotReceiver{g.id, d.Receiver}, term: d.Term, index: d.Index, m: d.SnapshotMessage(), leader: d.Leader}
	done := make(chan error, 1)
	select {
	case s.delegated <- delegatedRequest{req, done}:
		return <-done
	case <-e.ctx.Done():
		return ErrStopped
	}
}

// delegateLoop sends the delegated snapshots. Engine.Stop waits for this loop, and thus until the snapshots' views are
// closed. The loop is separate from snapshotSender.loop, because two nodes may delegate to each other at the same time.
func (s *snapshotSender) delegateLoop() {
	for {
		select {
		case d := <-s.delegated:
			d.done <- (&snapshotTransfer{sender: s, req: d.req}).run()
		case <-s.engine.ctx.Done():
			return
		}
	}
}

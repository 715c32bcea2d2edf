package copies

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// compareDistances has, for each attempt, the distance from the leader's applied index to the index
// of the comparison. An idle group reaches that index through no-op entries.
var compareDistances = [...]uint64{2, 64, 1024, 8192}

// armTimeout limits the wait for a leader, and the wait for all replicas to confirm that they are
// armed.
const armTimeout = 10 * time.Second

// Verify compares the replicas of each raft group in turn, within limit. The response names the
// groups and replicas that could not be compared.
func (c *Copies) Verify(ctx context.Context, limit time.Duration) (*waystationv1.VerifyClusterResponse, error) {
	call := ctx
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	out := &waystationv1.VerifyClusterResponse{Groups: []*waystationv1.VerifiedGroup{{Meta: true}}}
	c.verifyGroup(ctx, meta.MetaGroup, out.GetGroups()[0])
	var verified []partition.ID
	for todo := slices.Collect(c.layout().Live()); len(todo) > 0; {
		id, v := todo[0], &waystationv1.VerifiedGroup{}
		c.awaitFirstLeader(ctx, id)
		c.verifyGroup(ctx, meta.RaftGroupOf(id), v)
		if l := c.layout(); l.IsRetired(id) {
			todo = append(l.Heirs(id), todo[1:]...)
		} else {
			todo, verified, out.Groups = todo[1:], append(verified, id), append(out.Groups, v)
		}
	}
	if call.Err() != nil { // as when the caller's token expires; the replicas' errors would only say "context canceled"
		return nil, context.Cause(call)
	}
	l := c.layout()
	for i, id := range verified {
		out.Groups[i+1].Partition = uint32(l.Number(id))
	}
	return out, nil
}

// awaitFirstLeader gives the replicas of a partition that a split has just created up to armTimeout to start.
func (c *Copies) awaitFirstLeader(ctx context.Context, id partition.ID) {
	ctx, cancel := context.WithTimeout(ctx, armTimeout)
	defer cancel()
	c.cfg.Meta.Await(ctx, func(v *meta.View) bool {
		parent, retiring := v.RetiringParent()
		return !retiring || !v.Cluster.Layout().Descends(id, meta.PartitionOf(parent))
	})
}

// verifyGroup compares the replicas of one group, and writes the result to v.
func (c *Copies) verifyGroup(ctx context.Context, g storage.RaftGroupID, v *waystationv1.VerifiedGroup) {
	for _, distance := range compareDistances {
		leader, applied, err := c.findLeader(ctx, g)
		if err != nil {
			v.Error = err.Error()
			return
		}
		if passed := c.compareAt(ctx, g, leader, applied+distance, v); !passed {
			markDiffering(v)
			return
		}
	}
	v.Error = "at every attempt a replica was already past the entry to compare; try again with less load"
}

// findLeader returns the node that leads a group, and its applied index. It waits up to armTimeout
// for a group without a leader. It returns errSplit for a retired partition.
func (c *Copies) findLeader(ctx context.Context, g storage.RaftGroupID) (n identity.NodeID, applied uint64, err error) {
	limited, cancel := context.WithTimeout(ctx, armTimeout)
	defer cancel()
	for !c.isRetired(g) {
		asked, done := context.WithTimeout(limited, time.Second)
		reports := c.cfg.Nodes.Reports(asked)
		done()
		term := uint64(0)
		for node, r := range reports {
			for _, x := range r.GetGroups() {
				if storage.RaftGroupID(x.GetGroup()) == g && x.GetError() == "" && x.GetLeader() == x.GetReplica() && x.GetTerm() > term {
					n, applied, term = node, x.GetApplied(), x.GetTerm()
				}
			}
		}
		if term > 0 {
			return n, applied, nil
		}
		if !cadence.Sleep(limited, 100*time.Millisecond) {
			return n, 0, fmt.Errorf("no leader answers: %w", limited.Err())
		}
	}
	return n, 0, errSplit
}

// replicaCheck is the state of one replica during a comparison.
type replicaCheck struct {
	result   *waystationv1.VerifiedReplica
	node     identity.NodeID
	armed    chan struct{}
	response *peerv1.VerifyResponse
}

// compareAt collects the checksums of all replicas of a group at index. If a replica was already
// past index, it returns true and leaves no replicas and no error in v.
func (c *Copies) compareAt(ctx context.Context, g storage.RaftGroupID, leader identity.NodeID, index uint64, v *waystationv1.VerifiedGroup) (passed bool) {
	ctx, cancel := context.WithCancel(ctx)
	list := c.newReplicaChecks(g)
	var wait sync.WaitGroup
	defer wait.Wait()
	defer cancel()
	for _, a := range list {
		wait.Go(func() { a.response = c.requestChecksum(ctx, g, index, a) })
	}
	c.awaitArmed(ctx, list)
	if err := c.advanceLeader(ctx, g, leader, index); err != nil {
		v.Error = err.Error()
		cancel()
	}
	wait.Wait()
	v.Index, v.Replicas = index, nil
	for _, a := range list {
		if a.response.GetPassed() {
			passed = true
		}
		a.result.Checksum, a.result.Records, a.result.Bytes, a.result.Payloads = a.response.GetChecksum(), a.response.GetRecords(), a.response.GetBytes(), a.response.GetPayloads()
		a.result.Error, a.result.Damaged = a.response.GetError(), a.response.GetDamaged()
		v.Replicas = append(v.Replicas, a.result)
	}
	if passed {
		v.Replicas, v.Error = nil, ""
	}
	return passed
}

// newReplicaChecks returns a replicaCheck for each replica of the group that should be running.
func (c *Copies) newReplicaChecks(g storage.RaftGroupID) (list []*replicaCheck) {
	view := c.cfg.Meta.View()
	for _, r := range view.RaftGroupReplicas(g) {
		if !r.State.Runs() {
			continue
		}
		n, _ := view.Node(r.Node)
		list = append(list, &replicaCheck{
			node: r.Node, armed: make(chan struct{}),
			result: &waystationv1.VerifiedReplica{Node: n.Name, NodeId: r.Node.String(), Replica: uint64(r.ID)},
		})
	}
	return list
}

// awaitArmed waits, up to armTimeout, until every replica is armed or has responded.
func (c *Copies) awaitArmed(ctx context.Context, list []*replicaCheck) {
	ctx, cancel := context.WithTimeout(ctx, armTimeout)
	defer cancel()
	for _, a := range list {
		cadence.Receive(ctx, a.armed)
	}
}

// advanceLeader makes the group's current leader apply entries up to index.
func (c *Copies) advanceLeader(ctx context.Context, g storage.RaftGroupID, leader identity.NodeID, index uint64) error {
	err := retryOnLeader(ctx, leader,
		func(n identity.NodeID) error { return c.advanceAt(ctx, g, n, index) },
		func() (identity.NodeID, error) {
			n, _, err := c.findLeader(ctx, g)
			return n, err
		})
	if err != nil {
		return fmt.Errorf("advance the leader to entry %d: %w", index, err)
	}
	return nil
}

func (c *Copies) advanceAt(ctx context.Context, g storage.RaftGroupID, n identity.NodeID, index uint64) error {
	if n == c.cfg.Self {
		return c.advance(ctx, g, index)
	}
	peer, err := c.peerClient(n)
	if err != nil {
		return err
	}
	_, err = peer.Advance(ctx, &peerv1.AdvanceRequest{Group: uint32(g), Index: index})
	return err
}

// The number of attempts in retryOnLeader, and the delay between them.
const (
	leaderRetries    = 20
	leaderRetryDelay = 250 * time.Millisecond
)

// retryOnLeader calls do with the leader, and after a failure retries with the leader that find
// returns. Leaderships move often while nodes restart.
func retryOnLeader(ctx context.Context, leader identity.NodeID, do func(identity.NodeID) error, find func() (identity.NodeID, error)) error {
	for try := 1; ; try++ {
		err := do(leader)
		if err == nil || try == leaderRetries || !cadence.Sleep(ctx, leaderRetryDelay) {
			return err
		}
		next, lost := find()
		if lost != nil {
			return errors.Join(err, lost)
		}
		leader = next
	}
}

// requestChecksum gets the checksum of one local or remote replica. It closes a.armed.
func (c *Copies) requestChecksum(ctx context.Context, g storage.RaftGroupID, index uint64, a *replicaCheck) *peerv1.VerifyResponse {
	armed := sync.OnceFunc(func() { close(a.armed) })
	defer armed()
	var out *peerv1.VerifyResponse
	var err error
	if a.node == c.cfg.Self {
		out, err = c.checksumAt(ctx, g, index, func() error { armed(); return nil })
	} else {
		out, err = c.requestPeerChecksum(ctx, g, index, a.node, armed)
	}
	if err != nil {
		return &peerv1.VerifyResponse{Error: err.Error()}
	}
	return out
}

func (c *Copies) requestPeerChecksum(ctx context.Context, g storage.RaftGroupID, index uint64, n identity.NodeID, armed func()) (*peerv1.VerifyResponse, error) {
	peer, err := c.peerClient(n)
	if err != nil {
		return nil, err
	}
	stream, err := peer.Verify(ctx, &peerv1.VerifyRequest{Group: uint32(g), Index: index})
	if err != nil {
		return nil, err
	}
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil, io.ErrUnexpectedEOF
		}
		if err != nil {
			return nil, err
		}
		if r.GetPassed() || r.GetError() != "" || r.GetIndex() != 0 {
			return r, nil
		}
		armed()
	}
}

// markDiffering marks the replicas whose checksum is not the most common one. In a tie it marks all
// readable replicas.
func markDiffering(v *waystationv1.VerifiedGroup) {
	type sum struct{ checksum, records, bytes uint64 }
	of := func(r *waystationv1.VerifiedReplica) sum { return sum{r.GetChecksum(), r.GetRecords(), r.GetBytes()} }
	count, most := map[sum]int{}, 0
	for _, r := range v.GetReplicas() {
		if r.GetError() == "" {
			count[of(r)]++
			most = max(most, count[of(r)])
		}
	}
	winners := 0
	for _, n := range count {
		if n == most {
			winners++
		}
	}
	for _, r := range v.GetReplicas() {
		r.Differs = r.GetError() == "" && (count[of(r)] < most || winners > 1)
	}
}

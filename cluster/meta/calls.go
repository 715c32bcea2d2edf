package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
)

// Proposer proposes raft entries. *cluster.Engine implements it.
type Proposer interface {
	Propose(g storage.RaftGroupID, term uint64, data []byte, done func(result any, err error))
}

// Forwarder sends a command to the node that leads meta, where Calls.HandleForwarded executes it.
// Forward makes one attempt. Any error means that the outcome is unknown, and Calls sends the
// command again to the current leader. Forward does not keep body.
type Forwarder interface {
	Forward(ctx context.Context, kind uint8, body []byte) (result []byte, err error)
}

// Calls changes meta's state. The node that leads meta executes each command: this node, or another
// one through the Forwarder. Each method blocks until the command has a result, or returns ctx's
// error. Calls is safe for concurrent use.
//
// A command whose outcome is unknown is proposed again; each command type documents why that is
// safe. A result from another node may be ahead of this node's view. For administrative changes
// (SetNodeState, SetGroup and DropGroup) the method also waits, for up to a second, until this
// node's view shows the change.
type Calls struct {
	store     *Store
	proposer  Proposer
	forwarder Forwarder
}

// NewCalls returns Calls that propose to store's group through p. If f is nil, calls wait until
// this node leads meta.
func NewCalls(store *Store, p Proposer, f Forwarder) *Calls {
	return &Calls{store: store, proposer: p, forwarder: f}
}

// Init creates the cluster, and succeeds if the same cluster exists already. It returns
// ErrAlreadyCreated if a different cluster exists.
func (c *Calls) Init(ctx context.Context, i Init) (*View, error) {
	if _, err := c.execute(ctx, &i); err != nil {
		return nil, fmt.Errorf("make cluster: %w", err)
	}
	return c.store.View(), nil
}

// JoinNode adds a node to the cluster and returns the node's meta replica. A member calls it on
// behalf of the joining node. It refuses with ErrNameTaken, ErrRemoved, ErrCopy, ErrFeature or
// ErrTooMany.
func (c *Calls) JoinNode(ctx context.Context, n Node) (storage.ReplicaID, error) {
	r, err := c.call(ctx, "join node "+n.Name, &JoinNode{Node: n}, nil)
	return r.Replica, err
}

// ReplaceNode is like JoinNode, but also removes a member.
func (c *Calls) ReplaceNode(ctx context.Context, old identity.NodeID, n Node) (storage.ReplicaID, error) {
	r, err := c.call(ctx, "replace node "+n.Name, &ReplaceNode{Old: old, Node: n}, nil)
	return r.Replica, err
}

// SetNodeState activates, drains, undrains or removes a node.
func (c *Calls) SetNodeState(ctx context.Context, n identity.NodeID, s NodeState) error {
	_, err := c.call(ctx, fmt.Sprintf("set node %s %s", n, s), &SetNodeState{Node: n, State: s}, func(v *View, _ *Result) bool {
		have, ok := v.Node(n)
		return !ok || have.State == s || have.State == NodeRemoved
	})
	return err
}

// SetMap changes the placement map if the map still has m's generation, and otherwise returns
// ErrStale. A retry after an unknown outcome also returns ErrStale although the change was made, so
// the caller must read the map again.
func (c *Calls) SetMap(ctx context.Context, m SetMap) error {
	_, err := c.call(ctx, "set map", &m, nil)
	return err
}

// ReportRaftGroup reports a raft group's configuration. It returns ErrStale if the reporter's map
// version or term is outdated.
func (c *Calls) ReportRaftGroup(ctx context.Context, r ReportRaftGroup) error {
	_, err := c.call(ctx, fmt.Sprintf("report group %d", r.Group), &r, nil)
	return err
}

// ReplicaGone reports that this node has deleted a replica.
func (c *Calls) ReplicaGone(ctx context.Context, g storage.RaftGroupID, r storage.ReplicaID) error {
	_, err := c.call(ctx, fmt.Sprintf("report replica %d of group %d gone", r, g), &ReplicaGone{Group: g, Replica: r}, nil)
	return err
}

// ReplaceReplica reports a quarantined replica and returns its successor. It returns 0 if no
// successor is needed. It also returns 0 if the replica first had to be taken out of the map's
// voters; the caller must then report it again. ErrNeededForMajority means that the replica must be
// kept.
func (c *Calls) ReplaceReplica(ctx context.Context, g storage.RaftGroupID, r storage.ReplicaID, why string) (storage.ReplicaID, error) {
	cmd := &ReplaceReplica{Group: g, Replica: r, Why: truncateUTF8(why, maxReasonBytes)}
	res, err := c.call(ctx, fmt.Sprintf("replace replica %d of group %d", r, g), cmd, nil)
	return res.Replica, err
}

// RaiseFeature raises the feature level. If a node does not support the level, it returns
// ErrFeature with that node's name.
func (c *Calls) RaiseFeature(ctx context.Context, level uint32) error {
	_, err := c.call(ctx, "raise feature level", &RaiseFeature{Level: level}, nil)
	return err
}

// StartNode records a node's start. It returns ErrCopy if the data folder must not be used, and
// ErrRemoved if the node is no longer a member.
func (c *Calls) StartNode(ctx context.Context, n Node) error {
	_, err := c.call(ctx, "record start of node "+n.ID.String(), &StartNode{Node: n}, nil)
	return err
}

// OpenProducer returns the next epoch of a producer name.
func (c *Calls) OpenProducer(ctx context.Context, name string) (epoch uint64, err error) {
	r, err := c.call(ctx, "open producer", &OpenProducer{Name: name}, nil)
	return r.Epoch, err
}

// SetGroup creates a consumer group if version is 0. Otherwise it changes the settings of a group
// that has this version. It returns ErrGroupExists, ErrNoGroup or ErrGroupChanged if the
// precondition fails. It copies settings.
func (c *Calls) SetGroup(ctx context.Context, name string, version uint32, settings []byte) (ConsumerGroup, error) {
	r, err := c.call(ctx, "set group", &SetGroup{Name: name, Version: version, Settings: settings}, showsGroup)
	return r.Group, err
}

// showsGroup reports whether v is at least as new as the consumer group in r.
func showsGroup(v *View, r *Result) bool {
	have, ok := v.GroupByID(r.Group.ID)
	return ok && have.Version >= r.Group.Version && have.Relabels >= r.Group.Relabels || v.GroupDeleted(r.Group.ID)
}

// DropGroup deletes the consumer group with this id. It returns ErrNoGroup if the id was never
// assigned.
func (c *Calls) DropGroup(ctx context.Context, id uint32) error {
	_, err := c.call(ctx, "delete group", &DropGroup{ID: id}, func(v *View, _ *Result) bool { return v.GroupDeleted(id) })
	return err
}

// localApplyTimeout limits the wait for this node to apply a change. A removed node never applies
// it.
const localApplyTimeout = time.Second

// call executes cmd. If the string argument is not empty, it is used as a prefix for errors.
//
// If a predicate is given, the method then waits until the predicate is true for this node's view. The wait is needed because
// this node may apply the change later than the leader, and the caller's next request to this node must see the change.
func (c *Calls) call(ctx context.Context, what string, cmd Command, shown func(*View, *Result) bool) (Result, error) {
	r, err := c.execute(ctx, cmd)
	switch {
	case err != nil && what != "":
		return Result{}, fmt.Errorf("%s: %w", what, err)
	case err == nil && shown != nil:
		limited, cancel := context.WithTimeout(ctx, localApplyTimeout)
		defer cancel()
		c.store.Await(limited, func(v *View) bool { return shown(v, &r) })
	}
	return r, err
}

// execute proposes or forwards cmd until its outcome is known.
func (c *Calls) execute(ctx context.Context, cmd Command) (Result, error) {
	if err := cmd.validate(); err != nil {
		return Result{}, err
	}
	delay := cadence.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	for {
		term, changed := c.store.Leading()
		if term == 0 {
			r, done, err := c.forwardToLeader(ctx, cmd, changed, &delay)
			if done || err != nil {
				return r, cmp.Or(err, r.Err)
			}
			continue
		}
		r, err := c.propose(ctx, term, cmd)
		switch {
		case err == nil && !errors.Is(r.Err, ErrWrongTerm):
			return r, r.Err
		case errors.Is(err, cluster.ErrDropped): // a leader usually drops proposals because it is transferring its leadership
			if !cadence.SleepOrWake(ctx, delay.Next(), changed) {
				return Result{}, fmt.Errorf("%w: %w", err, ctx.Err())
			}
			continue
		case err != nil && !errors.Is(err, cluster.ErrUnknown) && !errors.Is(err, cluster.ErrNotLeader):
			return Result{}, err
		}
		// The term has ended. If the store does not know that yet, wait until it does.
		if now, _ := c.store.Leading(); now == term {
			if err := awaitLeaderChange(ctx, changed); err != nil {
				return Result{}, err
			}
		}
	}
}

func awaitLeaderChange(ctx context.Context, changed <-chan struct{}) error {
	if !cadence.Receive(ctx, changed) {
		return fmt.Errorf("no leader of the meta group: %w", ctx.Err())
	}
	return nil
}

func (c *Calls) propose(ctx context.Context, term uint64, cmd Command) (Result, error) {
	data := EncodeEntry(cmd)
	type proposalResult struct {
		result any
		err    error
	}
	answered := make(chan proposalResult, 1)
	c.proposer.Propose(MetaGroup, term, data, func(result any, err error) { answered <- proposalResult{result, err} })
	select {
	case a := <-answered:
		r, _ := a.result.(Result)
		return r, a.err
	case <-ctx.Done():
		return Result{}, ctx.Err()
	}
}

package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

const (
	// removeWait is how long a removal waits until no raft group depends on the node and meta knows
	// that. removePoll is the time between two checks.
	removeWait = 8 * time.Second
	removePoll = 100 * time.Millisecond
)

// nodeRemoval removes a node from the cluster once every raft group has a majority without it. No
// node talks to a removed node, so without this check, removing two of three nodes in quick
// succession could cost meta its majority before its configuration has dropped them.
//
// Two checks must pass, and both are repeated after each wait. The raft groups' leaders know the
// current voters and which of them are up. Meta decides from its records in log order, so that two
// concurrent removals cannot both succeed wrongly.
type nodeRemoval struct {
	// blocker describes a raft group that depends on the node according to its leader, or returns
	// "".
	blocker func(ctx context.Context) string
	// commit removes the node in meta. meta.ErrNeededForMajority means that meta's records still
	// depend on the node, because a raft group has not reported its new configuration yet.
	commit func(ctx context.Context) error
	wait   time.Duration
}

func (a *Admin) newRemoval(n identity.NodeID) *nodeRemoval {
	return &nodeRemoval{
		blocker: func(ctx context.Context) string {
			return removalBlocker(a.Meta.View(), a.Member.Reports(ctx), n)
		},
		commit: func(ctx context.Context) error { return a.Calls.SetNodeState(ctx, n, meta.NodeRemoved) },
		wait:   removeWait,
	}
}

// run blocks until the node is removed. After r.wait it returns a refusal.
func (r *nodeRemoval) run(ctx context.Context) error {
	over := time.NewTimer(r.wait)
	defer over.Stop()
	tick := time.NewTicker(removePoll)
	defer tick.Stop()
	for {
		why := r.blocker(ctx)
		if why == "" {
			err := r.commit(ctx)
			if !errors.Is(err, meta.ErrNeededForMajority) {
				return err
			}
			why = "has replicas that a majority depends on"
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-over.C:
			return &refuse.Refusal{
				Code: refuse.CodeUnavailable, Field: "node", RetryAfter: time.Second,
				Message: why + ": `drain` it first until it has no replicas, or restart the nodes that are down; see `nodes`",
			}
		}
	}
}

// removalBlocker describes a raft group that has no leader, or that would lose its majority if the
// given node were removed. It returns "" if there is none.
func removalBlocker(v *meta.View, reports map[identity.NodeID]*peerv1.ReportResponse, gone identity.NodeID) string {
	for _, g := range v.Cluster.LiveGroups() {
		leads := member.LeaderReport(reports, g)
		if leads == nil {
			return v.Cluster.RaftGroupName(g) + " has no leader"
		}
		all, stay, counts := len(leads.GetVoters()), 0, false
		for _, r := range leads.GetVoters() {
			on, _ := v.NodeOf(g, storage.ReplicaID(r))
			switch n, known := v.Node(on); {
			case on == gone:
				counts = true
			case known && n.State != meta.NodeRemoved && reports[on] != nil:
				stay++
			}
		}
		if counts && stay <= all/2 {
			return fmt.Sprintf("%s counts on it: of %d voters, %d would be left", v.Cluster.RaftGroupName(g), all, stay)
		}
	}
	return ""
}

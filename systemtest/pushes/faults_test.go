//go:build linux

package pushes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/systemtest/production"
)

// The faults type kills processes while the test keeps pushing.
type faults struct {
	fleet  *production.Cluster
	client *client.Client
	box    sandbox

	nodeKills, leaderKills, senderKills int
}

// killNodes kills and restarts nodes, once for each value from the channel. The value true kills all nodes. The
// value false kills one node, alternating between the repository's leader and a random node.
func (f *faults) killNodes(ctx context.Context, all <-chan bool) error {
	random := rand.New(rand.NewPCG(*seed, 1))
	restart := func(i int, away time.Duration) error {
		return f.fleet.Node(fmt.Sprint("node-", i+1)).KillAndRestart(ctx, away)
	}
	for whole := range all {
		var err error
		switch leader := f.leader(ctx); {
		case whole:
			err = errors.Join(parallel.Times(production.Nodes, func(i int) error { return restart(i, *away) })...)
		case leader != nil && f.leaderKills*2 <= f.nodeKills:
			f.nodeKills, f.leaderKills = f.nodeKills+1, f.leaderKills+1
			err = leader.KillAndRestart(ctx, *away/30)
		default:
			f.nodeKills++
			err = restart(random.IntN(production.Nodes), *away/30)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// leader returns the node that leads the repository's partition, or nil during an election.
func (f *faults) leader(ctx context.Context) *fleet.Node {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	info, err := f.client.Repository(ctx, repo)
	if err != nil {
		return nil
	}
	status, err := f.client.Cluster(ctx)
	if err != nil {
		return nil
	}
	i := slices.IndexFunc(status.Nodes, func(n client.NodeInfo) bool { return n.ID == status.Partitions[info.Partition].Leader })
	if i < 0 {
		return nil
	}
	return f.fleet.Node(status.Nodes[i].Name)
}

// killSenders kills the outbox's sending process at random moments until ctx ends. The next push starts a new sending process.
func (f *faults) killSenders(ctx context.Context, meanPause time.Duration) {
	random := rand.New(rand.NewPCG(*seed, 2))
	for cadence.Sleep(ctx, time.Duration(random.Int64N(int64(2*meanPause)))) {
		if f.box.killSender() {
			f.senderKills++
		}
	}
}

package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/loadtest/fleet"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// killAway is how long a node that was killed in a split stays down.
const killAway = time.Second

// doublePartitions requests a doubling, and follows it to its end while it kills nodes. The kills begin after the request, which
// needs an answer from all nodes.
func (r *testRun) doublePartitions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	target := 2 * r.figures.Partitions
	r.announce(r.clock.now(), fmt.Sprint("double the partitions to ", target))
	err := r.raw.retry(ctx, "request a doubling", func(ctx context.Context, api waystationv1.WaystationClient) error {
		_, err := api.DoublePartitions(ctx, &waystationv1.DoublePartitionsRequest{Target: uint32(target)})
		return err
	})
	if err != nil {
		return err
	}
	defer r.start(ctx, func(doubling context.Context) error { return r.killInSplits(doubling, ctx) })()
	var cluster *waystationv1.DescribeClusterResponse
	err = await(ctx, func() bool {
		cluster, _ = r.raw.describe(ctx) // nil if the node does not answer
		return len(cluster.GetPartitions()) == target && cluster.GetDoubling() == nil
	})
	if err != nil {
		return fmt.Errorf("%w: the doubling stands at {%v}", err, cluster.GetDoubling())
	}
	r.figures.Partitions = target
	return nil
}

// killInSplits kills a node at each step of a split in turn, until ctx ends. The restarts run under the longer-lived context life.
func (r *testRun) killInSplits(ctx, life context.Context) error {
	steps := fleet.SplitSteps()
	for i := 0; ctx.Err() == nil; i++ {
		step := steps[i%len(steps)]
		if err := r.cfg.Fleet.KillInSplit(ctx, life, step, killAway, r.faults.recorder("kill at "+step)); err != nil {
			return fmt.Errorf("kill at the step %s: %w", step, err)
		}
	}
	return nil
}

package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// A send is stored at its source, accepted by its target, and then deleted at the source. If the two partitions are copied at different
// moments, the send can be in neither copy, or reach a target whose source has not made it yet. A cut prevents both with one rule: no
// leader publishes or deletes a send between the first view of a partition and the last.
//
// The node that the backup asks coordinates the cut. All leaders hold their sends, then all open their views, and then all release
// their sends. The views are streamed afterwards, so neither their size nor the backup's speed lengthens the hold. A hold is only in a
// leader's memory, so the cut is taken again if a leader has changed, or a hold has expired.
//
// A send that was published before the hold may still arrive during it. It is then in the source's view, and the target recognises its
// position after a restore.

// A hold lasts at most firstHold. After each expiry that time doubles, so that a slow cluster gets its backup too.
const firstHold, longestHold = 5 * time.Second, 80 * time.Second

var errHoldExpired = errors.New("the leaders have not opened their views while sends were held")

// cutStep runs one step of a cut on one node. Only STEP_READ calls send.
type cutStep func(q *peerv1.CutRequest, send func(*waystationv1.ExportGroupResponse) error) error

// cut is the coordinator's record of one attempt.
type cut struct {
	c       *Copies
	groups  []storage.RaftGroupID // in the order of their ranges
	leaders map[storage.RaftGroupID]identity.NodeID
	led     map[identity.NodeID][]uint32
	nodes   map[identity.NodeID]cutStep
}

// exportCut streams all partitions as they were at one cut.
func (c *Copies) exportCut(ctx context.Context, send func(*waystationv1.ExportGroupResponse) error) error {
	for try, hold := 1, firstHold; ; try++ {
		again, err := c.tryCut(ctx, hold, send)
		if !again || isDiskFull(err) {
			return err
		}
		if errors.Is(err, errHoldExpired) {
			if hold *= 2; hold > longestHold {
				return fmt.Errorf("export the partitions: %w for %v: see `status`", err, longestHold)
			}
		}
		if try == leaderRetries || !cadence.Sleep(ctx, leaderRetryDelay) {
			return status.Errorf(codes.Unavailable, "export the partitions: %v", err) // this code makes a backup ask again
		}
	}
}

// tryCut takes a cut and streams it. again is true if it has failed before it sent anything, and another attempt may succeed.
func (c *Copies) tryCut(ctx context.Context, hold time.Duration, send func(*waystationv1.ExportGroupResponse) error) (again bool, err error) {
	x, err := c.planCut(ctx)
	if err != nil {
		return errors.Is(err, errSplit), err
	}
	local := &cutShare{c: c}
	defer local.close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := x.connect(ctx, local); err != nil {
		return true, err
	}
	if err := x.take(hold, cancel); err != nil {
		return true, cmp.Or(context.Cause(ctx), err)
	}
	for _, g := range x.groups {
		err := x.nodes[x.leaders[g]](&peerv1.CutRequest{Step: peerv1.CutRequest_STEP_READ, Groups: []uint32{uint32(g)}}, send)
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

// planCut finds the live partitions and their leaders.
func (c *Copies) planCut(ctx context.Context) (*cut, error) {
	x := &cut{c: c, leaders: map[storage.RaftGroupID]identity.NodeID{}, led: map[identity.NodeID][]uint32{}, nodes: map[identity.NodeID]cutStep{}}
	layout := c.layout()
	for id := range partition.ID(layout.Initial) {
		for _, heir := range layout.Heirs(id) {
			g := meta.RaftGroupOf(heir)
			n, _, err := c.findLeader(ctx, g)
			if err != nil {
				return nil, fmt.Errorf("export group %d: %w", g, err)
			}
			x.groups, x.leaders[g], x.led[n] = append(x.groups, g), n, append(x.led[n], uint32(g))
		}
	}
	return x, nil
}

// connect opens a stream to each other leader, which lasts until ctx ends.
func (x *cut) connect(ctx context.Context, local *cutShare) error {
	for n := range x.led {
		if n == x.c.cfg.Self {
			x.nodes[n] = func(q *peerv1.CutRequest, send func(*waystationv1.ExportGroupResponse) error) error {
				return local.step(ctx, q, send)
			}
			continue
		}
		peer, err := x.c.peerClient(n)
		if err != nil {
			return err
		}
		stream, err := peer.Cut(ctx)
		if err != nil {
			return err
		}
		x.nodes[n] = func(q *peerv1.CutRequest, send func(*waystationv1.ExportGroupResponse) error) error {
			_ = stream.Send(q) // Recv returns the reason for a failure
			for {
				r, err := stream.Recv()
				if err != nil || r.GetHead() == nil && len(r.GetData()) == 0 {
					return err
				}
				if err := send(&waystationv1.ExportGroupResponse{Head: r.GetHead(), Data: r.GetData()}); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// take makes the leaders open their views while they hold their sends. It calls cancel at the first failure, which ends all holds.
func (x *cut) take(hold time.Duration, cancel context.CancelCauseFunc) error {
	onAll := func(step peerv1.CutRequest_Step) error {
		var all errgroup.Group
		for n, run := range x.nodes {
			all.Go(func() error {
				err := run(&peerv1.CutRequest{Step: step, Groups: x.led[n], HoldMs: hold.Milliseconds()}, nil)
				if err != nil {
					cancel(err)
				}
				return err
			})
		}
		return all.Wait()
	}
	if err := onAll(peerv1.CutRequest_STEP_SPILL); err != nil {
		return err
	}
	expiry := time.AfterFunc(hold, func() { cancel(errHoldExpired) })
	err := onAll(peerv1.CutRequest_STEP_HOLD)
	if err == nil {
		err = onAll(peerv1.CutRequest_STEP_PIN)
	}
	if err == nil {
		err = onAll(peerv1.CutRequest_STEP_RELEASE)
	}
	if !expiry.Stop() {
		return errHoldExpired
	}
	return err
}

package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// featureLevels remembers the highest feature levels that the cluster has reported. A level that is too low is asked for again,
// because the cluster may be updated at any time.
type featureLevels struct {
	supported highestLevel // by all nodes; the cluster switches to a level when a sender first needs it
	inUse     highestLevel
}

type highestLevel struct{ atomic.Uint32 }

func (h *highestLevel) raise(level uint32) {
	for old := h.Load(); old < level && !h.CompareAndSwap(old, level); {
		old = h.Load()
	}
}

// checkSupport returns an error if p uses a field that an older node in the cluster would silently ignore.
func (c *Client) checkSupport(ctx context.Context, p *Packet) error {
	switch {
	case p.isTimer():
		return c.requireTimers(ctx)
	case fifoqueue.WidePrefix(p.RepoID) != "": // an older node would store it in the wrong partition
		return c.requireSupport(ctx, feature.QueueIDs, "a message of a FIFO queue with DeduplicationScope=queue")
	case p.IDWindow != 0 || p.ForgetIdle:
		return c.requireSupport(ctx, feature.Queues, "a packet with IDWindow or ForgetIdle")
	case p.Unordered:
		return c.requireSupport(ctx, feature.Unordered, "an unordered packet")
	case p.IDByContent:
		return c.requireSupport(ctx, feature.Unordered, "an id by content")
	}
	return nil
}

func (c *Client) requireTimers(ctx context.Context) error {
	return c.requireSupport(ctx, feature.Timers, "a timer")
}

// requireSupport returns an error unless all nodes are new enough for the feature. It blocks to ask
// the cluster, unless an earlier call has confirmed the support.
func (c *Client) requireSupport(ctx context.Context, level uint32, what string) error {
	return c.requireLevel(ctx, &c.levels.supported, level, what, "update all nodes")
}

// requireInUse returns an error unless the cluster has already switched the feature on. A sender's
// first use of a feature switches it on, but a worker's does not.
func (c *Client) requireInUse(ctx context.Context, what string) error {
	return c.requireLevel(ctx, &c.levels.inUse, feature.NextPackets, what, "update all nodes, then run `waystation upgrade`")
}

func (c *Client) requireLevel(ctx context.Context, known *highestLevel, level uint32, what, remedy string) error {
	if known.Load() >= level {
		return nil
	}
	err := c.invokeUntil(ctx, c.fetchLevels, func() bool { return true })
	switch {
	case known.Load() >= level:
		return nil
	case err == nil || ErrorCode(err) == CodeUnimplemented:
		return &Error{Code: CodeUnimplemented, Message: fmt.Sprintf("%s needs the cluster's feature level %d: %s", what, level, remedy)}
	case ctx.Err() != nil:
		return errors.Join(&Error{Code: CodeUnavailable, Message: "not sent: no node has reported the cluster's feature level"}, err)
	}
	return err
}

func (c *Client) fetchLevels(ctx context.Context, s waystationv1.WaystationClient) error {
	resp, err := s.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err == nil && resp.GetClusterId() == "" {
		return &Error{Code: CodeUnavailable, Message: "the node has not joined its cluster yet", RetryAfter: 100 * time.Millisecond}
	}
	c.levels.supported.raise(max(resp.GetFeatureLevel(), resp.GetSupportedFeatureLevel()))
	c.levels.inUse.raise(resp.GetFeatureLevel())
	return err
}

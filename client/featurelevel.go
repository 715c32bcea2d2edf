package client

import (
	"context"
	"errors"
	"time"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// needsLevel reports whether p has a field that makes its sender call requireLevel.
func (p *Packet) needsLevel() bool {
	return p.isTimer() || p.IDWindow != 0 || p.ForgetIdle || p.Unordered || p.IDByContent || fifoqueue.WidePrefix(p.RepoID) != ""
}

// requireLevel refuses a cluster that is too old for this client, because its nodes would silently ignore some fields. It blocks to ask
// the cluster, unless an earlier answer has confirmed the level. A refusal is not remembered, because the cluster may be updated at any time.
func (c *Client) requireLevel(ctx context.Context) error {
	if c.levelConfirmed.Load() {
		return nil
	}
	err := c.invokeUntil(ctx, c.confirmLevel, func() bool { return true })
	if err != nil && ctx.Err() != nil {
		return errors.Join(&Error{Code: CodeUnavailable, Message: "not sent: no node has reported the cluster's feature level"}, err)
	}
	return err
}

func (c *Client) confirmLevel(ctx context.Context, s waystationv1.WaystationClient) error {
	resp, err := s.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return err
	}
	if resp.GetClusterId() == "" {
		return &Error{Code: CodeUnavailable, Message: "the node has not joined its cluster yet", RetryAfter: 100 * time.Millisecond}
	}
	if err := feature.CheckCluster(resp.GetFeatureLevel()); err != nil {
		return &Error{Code: CodeUnimplemented, Message: err.Error()}
	}
	c.levelConfirmed.Store(true)
	return nil
}

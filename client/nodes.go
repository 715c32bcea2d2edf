package client

import (
	"context"
	"fmt"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// DrainNode moves the replicas and leaderships of a node, given by name or id, to the other nodes.
// It returns once the cluster has recorded the request. [Client.Cluster] shows the progress.
func (c *Client) DrainNode(ctx context.Context, node string) error {
	err := c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) error {
		_, err := s.DrainNode(ctx, &waystationv1.DrainNodeRequest{Node: node})
		return err
	})
	if err != nil {
		return fmt.Errorf("drain node %s: %w", node, err)
	}
	return nil
}

// RemoveNode permanently removes a node, given by name or id, from the cluster. If the node is
// running, call [Client.DrainNode] first.
func (c *Client) RemoveNode(ctx context.Context, node string) error {
	err := c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) error {
		_, err := s.RemoveNode(ctx, &waystationv1.RemoveNodeRequest{Node: node})
		return err
	})
	if err != nil {
		return fmt.Errorf("remove node %s: %w", node, err)
	}
	return nil
}

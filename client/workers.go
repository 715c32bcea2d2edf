package client

import (
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// WorkerInfo is a worker of a group, or one that was there until lately.
type WorkerInfo struct {
	Group, Name string
	// ID tells workers with the same name apart.
	ID string
	// Version, Weight, Variant and Metadata are what it says of itself.
	Version  string
	Weight   uint32
	Variant  string
	Metadata map[string]string
	// Node is the name of the node that it is connected to, since Since.
	Node             string
	Since, LastHeard time.Time
	// Healthy: it missed fewer than three heartbeats.
	Healthy bool
	// Held packets are under its leases.
	Held uint32
	// Done and Failed count its settlements.
	Done, Failed uint64
	// Rate is how many packets a second it may get now; 0: any number.
	Rate float64
}

// Workers returns the workers of a group, of all groups if it is empty, by group and
// name, and the names of nodes that did not answer: the workers that are connected to
// those are missing.
func (c *Client) Workers(ctx context.Context, group string) (workers []WorkerInfo, unanswered []string, err error) {
	req := &waystationv1.ListWorkersRequest{Group: group, Limit: 1000}
	for {
		var resp *waystationv1.ListWorkersResponse
		err := c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) (err error) {
			resp, err = s.ListWorkers(ctx, req)
			return err
		})
		if err != nil {
			return nil, nil, fmt.Errorf("list workers: %w", err)
		}
		for _, x := range resp.GetWorkers() {
			workers = append(workers, WorkerInfo{
				Group: x.GetGroup(), Name: x.GetName(), ID: x.GetId(), Version: x.GetVersion(), Weight: x.GetWeight(), Variant: x.GetVariant(), Metadata: x.GetMetadata(),
				Node: x.GetNode(), Since: timeFrom(x.GetSince()), LastHeard: timeFrom(x.GetLastHeard()), Healthy: x.GetHealthy(),
				Held: x.GetHeld(), Done: x.GetDone(), Failed: x.GetFailed(), Rate: x.GetRate(),
			})
		}
		unanswered = resp.GetUnanswered()
		if req.Cursor = resp.GetCursor(); req.Cursor == "" {
			return workers, unanswered, nil
		}
	}
}

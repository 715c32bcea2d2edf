package client

import (
	"context"
	"fmt"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// WorkerInfo describes a worker that is connected, or was until recently.
type WorkerInfo struct {
	Group, Name string
	// ID distinguishes workers with the same name.
	ID string
	// Version, Weight, Variant and Metadata are reported by the worker itself.
	Version  string
	Weight   uint32
	Variant  string
	Metadata map[string]string
	// Node is the name of the node that the worker is connected to. Since is when it connected.
	Node             string
	Since, LastHeard time.Time
	// Healthy is true if the worker takes packets and answers in time. It is also true if the worker is merely busy.
	Healthy bool
	// Held is the number of packets under the worker's leases.
	Held uint32
	// Done and Failed count the worker's settlements.
	Done, Failed uint64
	// Rate is the worker's current limit in packets per second; 0 means no limit.
	Rate float64
	// State is "healthy", "busy", "draining", "breaker_open" or "unhealthy".
	State string
}

// Workers returns the workers of a group, or of all groups if group is empty, sorted by group and
// name. unanswered names the nodes that did not answer. Their workers are missing from the list.
func (c *Client) Workers(ctx context.Context, group string) (workers []WorkerInfo, unanswered []string, err error) {
	req := &waystationv1.ListWorkersRequest{Group: group, Limit: 1000}
	for {
		resp, err := unary(ctx, c, waystationv1.WaystationClient.ListWorkers, req)
		if err != nil {
			return nil, nil, fmt.Errorf("list workers: %w", err)
		}
		for _, x := range resp.GetWorkers() {
			workers = append(workers, WorkerInfo{
				Group: x.GetGroup(), Name: x.GetName(), ID: x.GetId(), Version: x.GetVersion(), Weight: x.GetWeight(), Variant: x.GetVariant(), Metadata: x.GetMetadata(),
				Node: x.GetNode(), Since: timeFrom(x.GetSince()), LastHeard: timeFrom(x.GetLastHeard()), Healthy: x.GetHealthy(),
				Held: x.GetHeld(), Done: x.GetDone(), Failed: x.GetFailed(), Rate: x.GetRate(), State: x.GetState(),
			})
		}
		unanswered = resp.GetUnanswered()
		if req.Cursor = resp.GetCursor(); req.Cursor == "" {
			return workers, unanswered, nil
		}
	}
}

package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/rude"
)

// idleConnections holds thousands of idle connections, and the nodes' resource use before and after
// they were opened.
type idleConnections struct {
	*rude.IdleConns

	nodes         []client.NodeInfo
	before, after nodeResources
	// kibPerConn is the node memory that one connection uses.
	kibPerConn float64
}

// memorySettleTime lets the nodes allocate or release memory before it is measured.
const memorySettleTime = 2 * time.Second

// openIdleConnections opens the connections to one node before the load starts, and measures their
// memory.
func openIdleConnections(ctx context.Context, r *testRun) (*idleConnections, error) {
	s := r.o.Scenario
	r.display.printAbove(fmt.Sprintf("measuring the memory of %d idle connections", s.Connections))
	info, err := r.publishClient.Cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("open idle connections: %w", err)
	}
	w := &idleConnections{nodes: info.Nodes}
	sleep(ctx, memorySettleTime)
	if w.before, err = r.readResources(ctx, w.nodes); err != nil {
		return nil, err
	}
	addr := w.nodes[0].GRPC
	if rude.Kind(s.Kind) == rude.HTTP {
		addr = w.nodes[0].HTTP
	}
	if w.IdleConns, err = rude.OpenIdle(ctx, rude.Kind(s.Kind), addr, s.Connections); err != nil {
		return nil, err
	}
	sleep(ctx, memorySettleTime)
	if w.after, err = r.readResources(ctx, w.nodes); err != nil {
		w.Close()
		return nil, err
	}
	w.kibPerConn = (w.after.memory - w.before.memory) / 1024 / float64(s.Connections)
	return w, nil
}

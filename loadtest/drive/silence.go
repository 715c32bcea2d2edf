package drive

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/rude"
)

// idleConnections are thousands of connections that say nothing, and what the nodes took
// before they came and with them.
type idleConnections struct {
	*rude.IdleConns

	nodes         []client.NodeInfo
	before, after nodeResources
	// kibPerConn is what one connection takes of the node's memory, in KiB.
	kibPerConn float64
}

// memorySettleTime is how long nodes get to take memory for what just happened, or give it back.
const memorySettleTime = 2 * time.Second

// openIdleConnections opens them, all to one node, while nothing else happens.
func openIdleConnections(ctx context.Context, r *testRun) (*idleConnections, error) {
	s := r.o.Scenario
	r.display.printAbove(fmt.Sprintf("weighing %d connections that say nothing", s.Connections))
	info, err := r.publishClient.Cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("silence: %w", err)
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

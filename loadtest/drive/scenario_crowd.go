package drive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/rude"
	"github.com/waystation/waystation/loadtest/verify"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// crowdScenario runs thousands of idle connections and misbehaving clients beside the load. None of them
// may affect the load.
type crowdScenario struct {
	r           *testRun
	nodes       []client.NodeInfo
	idle        *rude.IdleConns
	misbehaving *misbehavingClients
	// unread counts the publish streams whose answers are never read.
	unread atomic.Int64
	// These fields hold the nodes' resource use at three times: before and after opening the idle connections, and at the end of the load.
	before, after, atEnd nodeResources
	// closedByNode is the number of idle connections that the nodes had closed at the end of the load.
	closedByNode int
}

// memorySettleTime lets the nodes allocate or release memory before it is measured.
const memorySettleTime = 2 * time.Second

// prepareCrowd opens the idle connections to one node, and measures their memory.
func prepareCrowd(ctx context.Context, r *testRun) (*crowdScenario, error) {
	s := r.o.Scenario
	r.display.printAbove(fmt.Sprintf("measuring the memory of %d idle connections", s.Connections))
	info, err := r.publishClient.Cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("open idle connections: %w", err)
	}
	c := &crowdScenario{r: r, nodes: info.Nodes, misbehaving: &misbehavingClients{r: r}}
	sleep(ctx, memorySettleTime)
	if c.before, err = r.readResources(ctx, c.nodes); err != nil {
		return nil, err
	}
	addr := c.nodes[0].GRPC
	if rude.Kind(s.Kind) == rude.HTTP {
		addr = c.nodes[0].HTTP
	}
	if c.idle, err = rude.OpenIdle(ctx, rude.Kind(s.Kind), addr, s.Connections); err != nil {
		return nil, err
	}
	r.atEnd(ctx, c.idle.Close)
	sleep(ctx, memorySettleTime)
	c.after, err = r.readResources(ctx, c.nodes)
	return c, err
}

// runDuringLoad runs the misbehaving clients until the load ends.
func (c *crowdScenario) runDuringLoad(ctx context.Context) (err error) {
	var unread sync.WaitGroup
	defer unread.Wait()
	for range unreadStreamCount {
		unread.Go(func() { c.runUnreadStream(ctx) })
	}
	c.misbehaving.run(ctx, c.nodes)
	c.closedByNode = c.idle.ClosedByNode()
	// The unread streams are still open here, so their memory is included.
	c.atEnd, err = c.r.readResources(context.WithoutCancel(ctx), c.nodes)
	return err
}

const (
	// unreadStreamPackets, which each stream tries to send, is more than a node accepts from a
	// client that does not read.
	unreadStreamCount   = 64
	unreadStreamPackets = 32_768
	unreadFramePackets  = 1024
)

// runUnreadStream opens a publish stream, which ends with ctx, and never reads its answers. Each packet has
// no repository and gets its own refusal, so answers pile up in the node and nothing is stored.
func (c *crowdScenario) runUnreadStream(ctx context.Context) {
	api, _ := c.r.raw.api()
	stream, err := api.PublishStream(ctx)
	if err != nil {
		return
	}
	c.unread.Add(1)
	frame := slices.Repeat([]*waystationv1.CodePacket{{}}, unreadFramePackets)
	for range unreadStreamPackets / unreadFramePackets {
		if stream.Send(&waystationv1.PublishStreamRequest{Packets: frame}) != nil {
			return
		}
	}
}

// idleConnGoalKiB is the most node memory that one idle connection may use.
const idleConnGoalKiB = 64

// evaluate reports the memory used, and any wrong answer of the relay.
func (c *crowdScenario) evaluate(s *report.Scenario, _ *verify.Totals) {
	o := &c.r.o.Scenario
	kibPerConn := (c.after.memory - c.before.memory) / 1024 / float64(o.Connections)
	s.Set("silent_connections", float64(o.Connections))
	s.Set("silent_kib_each", kibPerConn)
	s.Set("silent_ended", float64(c.closedByNode))
	s.Set("calm_rss_mb", c.before.memory/1e6)
	s.Set("silent_rss_mb", c.after.memory/1e6)
	s.Set("end_rss_mb", c.atEnd.memory/1e6)
	s.Set("deaf_streams", float64(c.unread.Load()))
	s.Linef("%d idle connections (%s): %.1f KiB of node memory each; the node closed %d of them", o.Connections, o.Kind, kibPerConn, c.closedByNode)
	s.Linef("node memory: %.0f MB without the connections, %.0f MB with them, %.0f MB at the end of the load", c.before.memory/1e6, c.after.memory/1e6, c.atEnd.memory/1e6)
	s.Linef("publish streams whose answers are never read: %d", c.unread.Load())
	c.misbehaving.addResults(s)
	s.Goalf(kibPerConn <= idleConnGoalKiB, "an idle connection uses %.0f KiB", kibPerConn)
}

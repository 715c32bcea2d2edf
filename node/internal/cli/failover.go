package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/cadence"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// reconnectInterval is how often the nodes are tried while none answers.
const reconnectInterval = 500 * time.Millisecond

// failoverConn is a connection for long-running commands. When its node stops or falls silent, calls
// are retried on another node of the cluster, or on the same node once it is back. It prefers near nodes.
type failoverConn struct {
	waystationv1.WaystationClient
	node           *nodeConn
	stderr         io.Writer
	command        string // for messages
	reached        bool   // a node has answered; only later failures are retried
	outageReported bool   // the current outage was printed
	// maxUnavailable is how long calls are retried while the nodes answer that they are
	// unavailable, for example without a leader; 0: forever.
	maxUnavailable   time.Duration
	unavailableSince time.Time // first failure since the last success
}

// withFailover returns a connection that repeats its calls. When it changes to another node, so does cmd.node.
func (cmd *invocation) withFailover(ctx context.Context) *failoverConn {
	f := &failoverConn{node: cmd.node, stderr: cmd.Err, command: cmd.Name(), maxUnavailable: time.Minute}
	f.WaystationClient = waystationv1.NewWaystationClient(f)
	f.node.watched = true
	if f.node.connect(ctx) == nil { // else the command's own call reports the problem
		if f.node.nodes == nil { // the command has made calls before
			f.node.nodes = watchNodes(ctx, []string{f.node.addr})
		}
		f.discoverNodes(ctx)
	}
	return f
}

// discoverNodes adds the addresses of all the cluster's nodes to the monitor.
func (f *failoverConn) discoverNodes(ctx context.Context) {
	resp, err := f.node.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return // the command's own call will report the problem
	}
	f.reached = true
	addClusterNodes(f.node.nodes, resp)
}

// Invoke implements grpc.ClientConnInterface. It retries a call until a node answers it or ctx ends, so the
// call must be repeatable. The time limit applies to each attempt.
func (f *failoverConn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	if err := f.node.connect(ctx); err != nil {
		return err
	}
	if f.node.nodes.ShouldLeave(f.node.addr) {
		f.moveOn(ctx)
	}
	for {
		_, err := f.node.attempt(ctx, method, req, resp, opts)
		switch code := status.Code(err); {
		case err == nil:
			f.reached, f.outageReported, f.unavailableSince = true, false, time.Time{}
			return nil
		case ctx.Err() != nil, !f.reached, f.unavailableTooLong(err), code != codes.Unavailable && code != codes.DeadlineExceeded:
			return explainRPCError(err, f.node.addr)
		}
		f.reconnect(ctx, err)
	}
}

// NewStream implements grpc.ClientConnInterface. A stream is not repeated.
func (f *failoverConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return f.node.NewStream(ctx, desc, method, opts...)
}

// unavailableTooLong reports whether err is a node's own answer and calls have failed for longer
// than maxUnavailable.
func (f *failoverConn) unavailableTooLong(err error) bool {
	if f.unavailableSince.IsZero() {
		f.unavailableSince = time.Now()
	}
	return f.maxUnavailable > 0 && len(status.Convert(err).Details()) > 0 && time.Since(f.unavailableSince) > f.maxUnavailable
}

// reconnect blocks until it has connected to a node, preferably a different one, or until ctx ends.
func (f *failoverConn) reconnect(ctx context.Context, why error) {
	if !f.outageReported {
		f.outageReported = true
		fmt.Fprintf(f.stderr, "waystation: %s: %v: retrying until a node answers\n", f.command, explainRPCError(why, f.node.addr))
	}
	for f.node.nodes.Avoid(f.node.addr); cadence.Sleep(ctx, reconnectInterval); f.node.nodes.Avoid(f.node.addr) {
		if f.moveOn(ctx) {
			f.discoverNodes(ctx)
			return
		}
	}
}

// moveOn changes to the node that the monitor picks, and reports whether that node accepts a connection.
func (f *failoverConn) moveOn(ctx context.Context) bool {
	next := f.node.nodes.Pick(f.node.addr)
	found := reachableAddrs(ctx, []string{next}, dialNode)
	if len(found) == 0 {
		f.node.nodes.Avoid(next)
	}
	return len(found) > 0 && f.node.connectFastest(ctx, found) == nil
}

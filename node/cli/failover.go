package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// reconnectInterval is how often the nodes are tried again while none answers.
const reconnectInterval = 500 * time.Millisecond

// failoverConn is a connection for commands that run for long. When its node stops or restarts, calls are repeated on
// another node of the cluster, or on the same one once it is back.
type failoverConn struct {
	node    *nodeConn
	stderr  io.Writer
	command string // of the command
	// addrs are the gRPC addresses of the cluster's nodes, learned while one answers.
	addrs          []string
	reached        bool // a node answered: what fails from then on is tried again
	outageReported bool // that none answers now
	// maxUnavailable is how long a node may go on to answer that it can't do it for now, such as without a leader; 0: for ever.
	maxUnavailable   time.Duration
	unavailableSince time.Time // when it began to
}

// newFailoverConn has the calls of a command go on over the restart of n. It takes n over: close the persistent instead.
func newFailoverConn(ctx context.Context, n *nodeConn, notes io.Writer, name string) *failoverConn {
	p := &failoverConn{node: n, stderr: notes, command: name, addrs: []string{n.addr}, maxUnavailable: time.Minute}
	p.discoverNodes(ctx)
	return p
}

func (p *failoverConn) close() { p.node.close() }

// discoverNodes asks for the addresses of all nodes. Without an answer those that are known stay.
func (p *failoverConn) discoverNodes(ctx context.Context) {
	answer, err := call(ctx, p.node, p.node.DescribeCluster, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return // the command's own call says what is wrong
	}
	p.reached = true
	for _, n := range answer.GetNodes() {
		if addr := n.GetAddresses().GetGrpc(); addr != "" && !slices.Contains(p.addrs, addr) {
			p.addrs = append(p.addrs, addr)
		}
	}
}

// rpcMethod is a call of the API, as in waystationv1.WaystationClient.ReadPackets.
type rpcMethod[Q, A any] func(c waystationv1.WaystationClient, ctx context.Context, req Q, opts ...grpc.CallOption) (A, error)

// callWithFailover makes a call that may be repeated, until a node answers it or ctx ends. limit bounds each try.
func callWithFailover[Q, A any](ctx context.Context, p *failoverConn, do rpcMethod[Q, A], req Q, limit time.Duration) (A, error) {
	for {
		limited, cancel := context.WithTimeout(ctx, limit)
		answer, err := do(p.node, limited, req)
		cancel()
		switch code := status.Code(err); {
		case err == nil:
			p.reached, p.outageReported, p.unavailableSince = true, false, time.Time{}
			return answer, nil
		case ctx.Err() != nil, !p.reached, p.unavailableTooLong(err), code != codes.Unavailable && code != codes.DeadlineExceeded:
			return answer, explainRPCError(err, p.node.addr)
		}
		p.reconnect(ctx, err)
	}
}

// unavailableTooLong says whether the nodes have answered for too long that they can't do it for now.
func (p *failoverConn) unavailableTooLong(err error) bool {
	if p.unavailableSince.IsZero() {
		p.unavailableSince = time.Now()
	}
	return p.maxUnavailable > 0 && len(status.Convert(err).Details()) > 0 && time.Since(p.unavailableSince) > p.maxUnavailable
}

// reconnect connects to a node that answers, and prefers another one than before. It returns when there is one, or when ctx ends.
func (p *failoverConn) reconnect(ctx context.Context, why error) {
	if !p.outageReported {
		p.outageReported = true
		fmt.Fprintf(p.stderr, "waystation: %s: %v: retrying until a node answers\n", p.command, explainRPCError(why, p.node.addr))
	}
	before := p.node.addr
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(reconnectInterval):
		}
		found := reachableAddrs(ctx, p.addrs, dialNode)
		if len(found) > 1 {
			found = slices.DeleteFunc(found, func(addr string) bool { return addr == before })
		}
		if len(found) == 0 {
			continue
		}
		n, err := connectFastest(ctx, found)
		if err != nil {
			continue
		}
		p.node.close()
		p.node = n
		p.discoverNodes(ctx)
		return
	}
}

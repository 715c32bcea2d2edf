package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/cadence"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// reconnectInterval is how often the nodes are tried while none answers.
	reconnectInterval = 500 * time.Millisecond
	// renewTimeout is the time limit for renewing a lease. It is short, so that there is time to try another node if the current node hangs.
	renewTimeout = 4 * time.Second
)

// invoker makes the unary calls of a client.
type invoker func(ctx context.Context, method string, req, resp any, opts []grpc.CallOption) error

// Invoke implements grpc.ClientConnInterface.
func (f invoker) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	return f(ctx, method, req, resp, opts)
}

// NewStream implements grpc.ClientConnInterface.
func (invoker) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

// WithFailover returns a client for a long-running command. Use it only for unary calls that are safe to repeat. If a node stops or no longer
// answers, the call is retried on another node, or on the same node once it is back. cmd.Node always uses the same node as this client.
//
// Nothing is retried until a node has answered once. The nodes may answer that they are unavailable, for example without a leader.
// The retries then end after the time maxUnavailable, or never if that is 0.
func (cmd *Invocation) WithFailover(ctx context.Context, maxUnavailable time.Duration) waystationv1.WaystationClient {
	n := cmd.Node
	n.Close() // reconnect, because an existing connection's monitor is not started
	n.watched = true
	_, _ = n.Connect(ctx) // ignore the error, because the command's first call reports it
	var failingSince time.Time
	return waystationv1.NewWaystationClient(invoker(func(ctx context.Context, method string, req, resp any, opts []grpc.CallOption) error {
		if _, err := n.Connect(ctx); err != nil {
			return err
		}
		if n.nodes.ShouldLeave(n.Addr) {
			n.moveOn(ctx)
		}
		var refusal error // the last answer of a node
		for {
			_, err := attempt(ctx, n.conns[n.Addr], method, req, resp, opts)
			if err == nil {
				n.reached, cmd.outageReported, failingSince = true, false, time.Time{}
				return nil
			}
			byNode := len(status.Convert(err).Details()) > 0
			if byNode {
				refusal = err
			}
			if errors.Is(ctx.Err(), context.DeadlineExceeded) && refusal != nil { // the refusal says more than that the time is over
				return ExplainRPCError(refusal, n.Addr)
			}
			undecided := byNode && status.Code(err) == codes.Unknown // the leader has changed during the call
			if n.reached = n.reached || undecided; ctx.Err() != nil || !n.reached {
				return ExplainRPCError(err, n.Addr)
			}
			failingSince = cmp.Or(failingSince, time.Now())
			if !isOutage(err) && !undecided || byNode && maxUnavailable > 0 && time.Since(failingSince) > maxUnavailable {
				return ExplainRPCError(err, n.Addr)
			}
			cmd.Reconnect(ctx, err)
		}
	}))
}

func isOutage(err error) bool {
	return status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
}

// Reconnect blocks until it has connected to a node, preferably a different one, or until ctx ends. Call WithFailover first.
func (cmd *Invocation) Reconnect(ctx context.Context, why error) {
	n := cmd.Node
	if cmd.reconnected = true; !cmd.outageReported {
		cmd.outageReported = true
		fmt.Fprintf(cmd.Err, "waystation: %s: %v: retrying until a node answers\n", cmd.Name(), ExplainRPCError(why, n.Addr))
	}
	for n.nodes.Avoid(n.Addr); cadence.Sleep(ctx, reconnectInterval); n.nodes.Avoid(n.Addr) {
		if n.moveOn(ctx) {
			n.learnAddrs(ctx, n.conns[n.Addr])
			return
		}
	}
}

// HasReconnected reports whether a call has failed and was repeated. The failed call may have taken effect.
func (cmd *Invocation) HasReconnected() bool { return cmd.reconnected }

// moveOn switches to the best other node, if that node accepts a connection. It reports whether the switch succeeded.
func (n *Conn) moveOn(ctx context.Context) bool {
	next := n.nodes.Pick(n.Addr)
	found := reachableAddrs(ctx, []string{next}, dialNode)
	if len(found) == 0 {
		n.nodes.Avoid(next)
		return false
	}
	return n.connectFastest(ctx, found) == nil
}

// SharedClient returns a client for concurrent unary calls. The client does not retry calls, and returns raw gRPC errors.
// Each call repeats node discovery until a cluster is found. If a node cannot serve a call, later calls use another node.
func (n *Conn) SharedClient() waystationv1.WaystationClient {
	return waystationv1.NewWaystationClient(n.sharedInvoker())
}

// RepeatingClient is a SharedClient for calls that are safe to repeat. For up to CallTimeout, it repeats a call that has failed because a
// node has stopped or a leader has changed.
func (n *Conn) RepeatingClient() waystationv1.WaystationClient {
	invoke := n.sharedInvoker()
	return waystationv1.NewWaystationClient(invoker(func(ctx context.Context, method string, req, resp any, opts []grpc.CallOption) error {
		for end := time.Now().Add(CallTimeout); ; {
			err := invoke(ctx, method, req, resp, opts)
			undecided := status.Code(err) == codes.Unknown || status.Code(err) == codes.Canceled // see abandon
			if !isOutage(err) && !undecided || time.Now().After(end) || !cadence.Sleep(ctx, reconnectInterval) {
				return err
			}
		}
	}))
}

func (n *Conn) sharedInvoker() invoker {
	n.watched, n.shared = true, true
	return func(ctx context.Context, method string, req, resp any, opts []grpc.CallOption) error {
		conn, err := n.Connect(ctx)
		if status.Code(err) == codes.Unknown && ctx.Err() == nil && !errors.As(err, new(*UnreachableError)) {
			return status.Error(codes.FailedPrecondition, err.Error()) // a setting is wrong, such as the key's file
		} else if err != nil {
			return err
		}
		switch q := req.(type) {
		case *waystationv1.RenewRequest:
			opts = append(opts, Within(renewTimeout))
		case interface{ GetWaitMs() uint32 }:
			opts = append(opts, Within(CallTimeout+time.Duration(q.GetWaitMs())*time.Millisecond))
		}
		if _, err = attempt(ctx, conn, method, req, resp, opts); isOutage(err) {
			n.abandon(ctx, conn)
		}
		return err
	}
}

// learnAddrs adds the advertised addresses of all nodes to the monitor. It returns the status code of its call.
func (n *Conn) learnAddrs(ctx context.Context, conn *grpc.ClientConn) codes.Code {
	limit := CallTimeout
	if n.shared { // use a short limit, because lease renewals may be waiting for this connection
		limit = probeGrace + 4*n.nodes.RoundTrip(n.Addr)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cluster, err := waystationv1.NewWaystationClient(conn).DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	n.reached = n.reached || err == nil // err is not returned, because the next call reports the same problem
	for _, node := range cluster.GetNodes() {
		if addr := node.GetAddresses().GetGrpc(); addr != "" {
			n.nodes.Add(addr)
		}
	}
	return status.Code(err)
}

// abandon closes the connection, unless ctx has ended or the connection is already closed. Calls that still use it fail with codes.Canceled.
func (n *Conn) abandon(ctx context.Context, conn *grpc.ClientConn) {
	if n.turn.Acquire(ctx, 1) != nil {
		return
	}
	defer n.turn.Release(1)
	for addr, open := range n.conns {
		if open == conn {
			n.nodes.Avoid(addr)
			delete(n.conns, addr)
			_ = conn.Close() // fails only if it is already closed
		}
	}
}

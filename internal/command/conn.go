package command

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Conn is a command's connection to a cluster. It connects at the first call, with the credentials and the namespace of that call's
// context. Each call has a time limit. Errors are rewritten for the user, and carry the right exit code.
//
// A Conn keeps using the node that answered first. Use WithFailover or SharedClient to switch nodes after a failure.
type Conn struct {
	waystationv1.WaystationClient
	find    func(context.Context) ([]string, error)
	options []grpc.DialOption
	watched bool // a monitor tracks the nodes' health, for failover
	shared  bool // SharedClient was called, so calls may be concurrent

	turn    *semaphore.Weighted         // a lock that guards the fields below during concurrent calls
	err     error                       // the error that chooseNode returned
	nodes   *nearby.Monitor             // the health monitor; it probes the nodes only if the watched field is true
	Addr    string                      // the node that receives new calls
	conns   map[string]*grpc.ClientConn // open connections by address; old ones stay open because calls may still use them
	reached bool                        // a node has answered at least once since monitoring began
}

// NewConn returns a connection that calls the given function to discover nodes. The caller must close the connection.
func NewConn(find func(context.Context) ([]string, error), options ...grpc.DialOption) *Conn {
	n := &Conn{find: find, options: options, turn: semaphore.NewWeighted(1), conns: map[string]*grpc.ClientConn{}}
	n.WaystationClient = waystationv1.NewWaystationClient(n)
	return n
}

// Connect returns the gRPC connection for the next call. After it has found a cluster, later calls use the same cluster.
func (n *Conn) Connect(ctx context.Context) (*grpc.ClientConn, error) {
	if !n.turn.TryAcquire(1) && n.turn.Acquire(ctx, 1) != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	defer n.turn.Release(1)
	if n.Addr == "" && (n.err == nil || n.shared) {
		n.err = n.chooseNode(ctx)
	}
	if !n.shared || n.err != nil {
		return n.conns[n.Addr], n.err
	}
	if n.conns[n.Addr] == nil || n.nodes.ShouldLeave(n.Addr) {
		n.Addr = n.nodes.Pick(n.Addr)
	}
	if n.conns[n.Addr] == nil {
		conn, err := DialGRPC(ctx, n.Addr, n.nodes, n.options...)
		if err != nil {
			n.nodes.Avoid(n.Addr)
			return nil, err
		}
		n.conns[n.Addr] = conn
		n.learnAddrs(ctx, conn)
	}
	return n.conns[n.Addr], nil
}

// chooseNode waits until a node answers. An accepted connection is not enough, because a hung node accepts connections too.
func (n *Conn) chooseNode(ctx context.Context) error {
	found, err := n.find(ctx)
	if err != nil {
		return err
	}
	if n.nodes = newMonitor(ctx, found); n.watched {
		n.nodes.Start()
	}
	if n.shared {
		n.Addr = found[0]
		n.nodes.Await(ctx, n.Addr)
		return nil
	}
	// A node may stop between the probe and the first call. The other addresses then get one try each, within ProbeTimeout.
	for start := time.Now(); ; {
		if err := n.connectFastest(ctx, found); err != nil || !n.watched {
			return err
		}
		if n.learnAddrs(ctx, n.conns[n.Addr]) != codes.Unavailable || len(found) == 1 || time.Since(start) >= ProbeTimeout {
			return nil
		}
		at := slices.Index(found, n.Addr)
		found = slices.Concat(found[:at], found[at+1:])
	}
}

// connectFastest switches to the node that answers first, and closes the previous connection. It must not run concurrently with a call.
func (n *Conn) connectFastest(ctx context.Context, found []string) (err error) {
	conns := make([]*grpc.ClientConn, len(found))
	for i, addr := range found {
		if conns[i], err = DialGRPC(ctx, addr, n.nodes, n.options...); err != nil {
			closeAll(slices.Values(conns[:i]))
			return err
		}
	}
	at := firstReady(ctx, conns)
	closeAll(maps.Values(n.conns))
	clear(n.conns)
	n.Addr, n.conns[found[at]] = found[at], conns[at]
	closeAll(slices.Values(slices.Delete(conns, at, at+1)))
	return nil
}

// DialGRPC returns a connection that uses the credentials and the namespace from ctx. The monitor may be nil.
func DialGRPC(ctx context.Context, addr string, nodes *nearby.Monitor, more ...grpc.DialOption) (*grpc.ClientConn, error) {
	if nodes != nil {
		more = append(more, nodes.DialOptions(addr)...)
	}
	creds := CredentialsOf(ctx)
	opts := append(slices.Concat(more, nsmeta.DialOptions(namespaceToSend(ctx)), creds.KeyOptions()),
		grpc.WithTransportCredentials(creds.Transport(addr)), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	conn, err := grpc.NewClient("passthrough:///"+strings.ReplaceAll(addr, "%", "%25"), opts...)
	if err != nil {
		return nil, Usagef("--addr %q: %v", addr, err)
	}
	return conn, nil
}

// WatchNodes returns a monitor for a command that retries its calls. Commands that do not retry start no monitor, because leaving a
// paused node would make them fail. It is better for them to wait.
func WatchNodes(ctx context.Context, found []string) *nearby.Monitor {
	nodes := newMonitor(ctx, found)
	nodes.Start()
	return nodes
}

// newMonitor returns a monitor that is not started. It only keeps the calls in the command's cluster.
func newMonitor(ctx context.Context, found []string) *nearby.Monitor {
	creds := CredentialsOf(ctx)
	return nearby.New(clusterOf(ctx), found, func(addr string) []grpc.DialOption {
		return []grpc.DialOption{grpc.WithTransportCredentials(creds.Transport(addr))}
	})
}

// Close closes the connections and the monitor. It must not run concurrently with a call. A later call connects again.
func (n *Conn) Close() {
	if n.nodes != nil {
		n.nodes.Close()
	}
	closeAll(maps.Values(n.conns))
	clear(n.conns)
	n.nodes, n.Addr, n.err = nil, "", nil
}

func closeAll(conns iter.Seq[*grpc.ClientConn]) {
	for conn := range conns {
		_ = conn.Close() // no call uses the connection any more
	}
}

// timeLimit is a call option that overrides CallTimeout.
type timeLimit struct {
	grpc.EmptyCallOption
	limit time.Duration
}

// Within returns the option that replaces a call's time limit.
func Within(limit time.Duration) grpc.CallOption { return timeLimit{limit: limit} }

// attempt makes one call, and returns the raw gRPC error. The bool is true if the node did not answer within the default time limit.
func attempt(ctx context.Context, conn *grpc.ClientConn, method string, req, resp any, opts []grpc.CallOption) (silent bool, err error) {
	limit := CallTimeout
	for _, o := range opts {
		if own, ok := o.(timeLimit); ok {
			limit = own.limit
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = conn.Invoke(ctx, method, req, resp, opts...)
	return err != nil && limit == CallTimeout && errors.Is(ctx.Err(), context.DeadlineExceeded), err
}

// Invoke implements grpc.ClientConnInterface.
func (n *Conn) Invoke(ctx context.Context, method string, req, resp any, opts ...grpc.CallOption) error {
	_, err := n.InvokeWithCode(ctx, method, req, resp, opts)
	return err
}

// InvokeWithCode makes a unary call. It returns the gRPC status code, and an error that is rewritten for the user.
func (n *Conn) InvokeWithCode(ctx context.Context, method string, req, resp any, opts []grpc.CallOption) (codes.Code, error) {
	conn, err := n.Connect(ctx)
	if err != nil {
		return codes.Unavailable, err
	}
	silent, err := attempt(ctx, conn, method, req, resp, opts)
	if silent {
		return codes.DeadlineExceeded, &UnreachableError{Message: explainSilence(ctx, conn, n.Addr)}
	}
	return status.Code(err), ExplainRPCError(err, n.Addr)
}

// NewStream implements grpc.ClientConnInterface. A stream has no time limit, and returns gRPC's errors.
func (n *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := n.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, opts...)
}

// firstReady returns the index of the connection that becomes ready first, but prefers a node that serves. One that is starting or
// cut off may report an outage that the others do not have. If none is ready within ProbeTimeout it returns 0, so that a call on that
// connection reports the reason.
func firstReady(ctx context.Context, conns []*grpc.ClientConn) int {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	const silent, starting, started, serving = 0, 1, 2, 3
	ranks := parallel.Each(conns, func(conn *grpc.ClientConn) int {
		conn.Connect()
		for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
			if !conn.WaitForStateChange(ctx, state) {
				return silent
			}
		}
		switch {
		case len(conns) == 1 || passes(ctx, conn, ""):
			cancel()
			return serving
		case passes(ctx, conn, "liveness"):
			return started
		}
		return starting
	})
	return slices.Index(ranks, slices.Max(ranks))
}

// passes asks a node's health service. Any answer but NOT_SERVING counts, because an older node answers only once it has started.
func passes(ctx context.Context, conn *grpc.ClientConn, check string) bool {
	resp, _ := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{Service: check})
	return resp.GetStatus() != healthv1.HealthCheckResponse_NOT_SERVING && ctx.Err() == nil
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/noreplay"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// connSet holds at most one gRPC connection per target. Unary calls and workers use the current
// target, or a nearer node, and move to the next target after a failure. A publisher uses any of the
// connections.
//
// Sets do not share connections, because the streams of one TCP connection contend for that
// connection's lock and writer.
type connSet struct {
	seeds []string // the addresses that were passed to Dial
	opts  []grpc.DialOption
	nodes *nearby.Monitor // all connSets of a client share this monitor

	namespace string
	transport func(addr string) grpc.DialOption

	mu       sync.Mutex
	targets  []string // seeds, followed by discovered addresses
	current  int      // index into targets
	picked   int      // the index of the target that the conn method returned last
	conns    map[string]*grpc.ClientConn
	silences map[string]int // for each address, the value of Monitor.Silences when its connection was created
	closing  sync.WaitGroup // the goroutines that close replaced connections
	closed   bool
}

func newConnSets(list string, cfg *config, pool *codec.Pool) ([]*connSet, error) {
	var targets []string
	for t := range strings.SplitSeq(list, ",") {
		t = strings.TrimSpace(t)
		if t == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(t); err != nil && cfg.dialer == nil {
			return nil, fmt.Errorf("target %q: %w", t, err)
		}
		targets = append(targets, t)
	}
	if len(targets) == 0 {
		return nil, errors.New("no target: give at least one address as host:port")
	}
	n := cmp.Or(cfg.connections, len(targets))
	connSets, nodes := make([]*connSet, n), nearby.New(cfg.cluster, targets, cfg.probeOptions)
	for i := range connSets {
		connSets[i] = &connSet{
			seeds: targets, targets: slices.Clone(targets), current: i % len(targets), nodes: nodes,
			conns: make(map[string]*grpc.ClientConn), silences: make(map[string]int),
			opts: dialOptions(cfg, pool), namespace: cfg.namespace, transport: cfg.transportOption,
		}
	}
	return connSets, nil
}

// probeOptions returns the dial options for the connection that probes the node at addr.
func (c *config) probeOptions(addr string) []grpc.DialOption {
	opts := []grpc.DialOption{c.transportOption(addr)}
	if c.dialer != nil {
		opts = append(opts, grpc.WithContextDialer(c.dialer))
	}
	return opts
}

// dialOptions returns the options of all connections except probes. Buffers of 128 KiB and large
// flow-control windows make publishing 8 to 10 % faster. A window of 16 MiB lets deliveries fill 1
// Gbit/s at a round trip of 130 ms. gRPC's back-off is shortened, because by default it can take 2
// min to notice a restarted node. RetryPolicy paces the retries instead.
func dialOptions(cfg *config, pool *codec.Pool) []grpc.DialOption {
	const buffer, window = 128 << 10, 16 << 20
	opts := []grpc.DialOption{
		grpc.WithReadBufferSize(buffer),
		grpc.WithWriteBufferSize(buffer),
		grpc.WithInitialWindowSize(window),
		grpc.WithInitialConnWindowSize(2 * window),
		experimental.WithBufferPool(pool), // gRPC's own pool clears each buffer before it receives into it
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		noreplay.DialOption(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 500 * time.Millisecond},
			MinConnectTimeout: 2 * time.Second,
		}),
		// A node behind a network partition sends no TCP reset. The keepalive timeout closes the connection when sent data
		// stays unacknowledged. The client's probes detect this sooner, but only if there is a second node.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(codec.NewClient(pool)),
			grpc.MaxCallRecvMsgSize(maxMessageBytes),
			grpc.MaxCallSendMsgSize(maxMessageBytes),
		),
	}
	if cfg.dialer != nil {
		opts = append(opts, grpc.WithContextDialer(cfg.dialer))
	}
	return append(opts, cfg.access.KeyOptions()...)
}

// maxMessageBytes is above any frame or delivery, so that only the node's limits apply.
const maxMessageBytes = 64 << 20

// conn returns the connection to the current target, or to a near target if the current target is far or has failed.
// It also returns the target's index. The first calls wait until the nodes' round trips are measured or ctx ends.
func (cs *connSet) conn(ctx context.Context) (*grpc.ClientConn, int, error) {
	cs.mu.Lock()
	usual := cs.targets[cs.current]
	cs.mu.Unlock()
	cs.nodes.Await(ctx, usual)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.picked = slices.Index(cs.targets, cs.nodes.Pick(cs.targets[cs.current])); cs.picked < 0 {
		cs.picked = cs.current // this set has not discovered the picked address yet
	}
	c, err := cs.connect(cs.targets[cs.picked])
	return c, cs.picked, err
}

// connTo returns the connection to an address.
func (cs *connSet) connTo(addr string) (*grpc.ClientConn, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.connect(addr)
}

// connect returns the connection to addr, and creates it if necessary. The caller holds mu.
func (cs *connSet) connect(addr string) (*grpc.ClientConn, error) {
	if cs.closed {
		return nil, ErrClosed
	}
	silences := cs.nodes.Silences(addr)
	if old := cs.conns[addr]; old != nil {
		if cs.silences[addr] == silences {
			return old, nil
		}
		cs.closing.Go(func() { _ = old.Close() }) // Close may block on a full socket buffer
	}
	// With passthrough, the dialer resolves the name on each connect. The target is a URL, so the %
	// in fe80::1%eth0 must be escaped.
	c, err := grpc.NewClient("passthrough:///"+strings.ReplaceAll(addr, "%", "%25"),
		slices.Concat(cs.nodes.DialOptions(addr), nsmeta.DialOptions(cs.namespace), cs.opts, []grpc.DialOption{cs.transport(addr)})...)
	if err != nil {
		return nil, fmt.Errorf("connect %s: %w", addr, err)
	}
	cs.conns[addr], cs.silences[addr] = c, silences
	return c, nil
}

// address returns the address of the target with the given index.
func (cs *connSet) address(target int) string {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.targets[target]
}

// markFailed moves on to the next target, unless another user of the set already has.
func (cs *connSet) markFailed(target int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.current == target || cs.picked == target {
		cs.current = cs.nextTarget()
		cs.picked = cs.current
	}
}

// nextTarget returns the target after the current one. Behind a load balancer only the seed is
// reachable, whatever addresses the nodes report. So it skips the discovered addresses that are known
// to be unreachable, and returns to the seed after trying one. The caller holds mu.
func (cs *connSet) nextTarget() int {
	if cs.current >= len(cs.seeds) && cs.unreachable(cs.current) && !cs.unreachable(0) {
		return 0
	}
	for next := cs.current + 1; next < len(cs.targets); next++ {
		if next < len(cs.seeds) || !cs.unreachable(next) {
			return next
		}
	}
	return 0
}

// unreachable reports whether the latest attempt to connect to a target has failed. gRPC keeps trying in
// the background. The caller holds mu.
func (cs *connSet) unreachable(target int) bool {
	c := cs.conns[cs.targets[target]]
	return c != nil && c.GetState() == connectivity.TransientFailure
}

// addTarget appends addr to the targets, unless it is already known.
func (cs *connSet) addTarget(addr string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.closed || len(cs.targets) >= maxTargets || slices.Contains(cs.targets, addr) {
		return
	}
	cs.targets = append(cs.targets, addr)
	cs.nodes.Add(addr)
}

// knownTargets returns a copy of the targets.
func (cs *connSet) knownTargets() []string {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Clone(cs.targets)
}

// hasAlternatives reports whether there is another target to fail over to.
func (cs *connSet) hasAlternatives() bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return len(cs.targets) > 1
}

func (cs *connSet) close() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.closed = true
	for _, c := range cs.conns {
		_ = c.Close() // fails only if it is already closed
	}
	cs.closing.Wait()
}

// waitReady blocks until one of the targets is connected, or ctx ends.
func (cs *connSet) waitReady(ctx context.Context, retry RetryPolicy) error {
	var last error
	for try := 1; ; try++ {
		conn, target, err := cs.conn(ctx)
		if err != nil {
			return err
		}
		for state := conn.GetState(); state != connectivity.TransientFailure; state = conn.GetState() {
			if state == connectivity.Ready {
				return nil
			}
			if state == connectivity.Shutdown {
				return ErrClosed
			}
			conn.Connect()
			if !conn.WaitForStateChange(ctx, state) {
				return fmt.Errorf("connect %s: %w", strings.Join(cs.knownTargets(), ","), withLastFailure(context.Cause(ctx), last))
			}
		}
		if err := connectError(ctx, conn); err != nil && ctx.Err() == nil {
			last = explainUnreachable(cs.address(target), err)
		}
		cs.nodes.Avoid(cs.address(target))
		cs.markFailed(target)
		if err := sleep(ctx, retry.delay(try, 0)); err != nil {
			return fmt.Errorf("connect %s: %w", strings.Join(cs.knownTargets(), ","), withLastFailure(err, last))
		}
	}
}

// connectError returns why a connection has failed. gRPC reveals that only as the error of a call.
func connectError(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the call fails at once, unless the connection has just recovered
	defer cancel()
	_, err := waystationv1.NewWaystationClient(conn).DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	return fromStatus(ctx, err)
}

package client

import (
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
	"google.golang.org/grpc/keepalive"

	"github.com/waystation/waystation/messages/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// connSet is a set of connections, one to each target: calls and workers use one
// target at a time, and the next one after a failure; publishers use those that
// they want. Each connSet has TCP connections of its own, because all streams of one
// TCP connection share its lock and its writer.
type connSet struct {
	seeds []string // by the caller
	opts  []grpc.DialOption

	mu      sync.Mutex
	targets []string // given, and behind them those that nodes told of
	current int      // index of the target in use
	conns   map[string]*grpc.ClientConn
	closed  bool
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
		return nil, errors.New("no target: want host:port")
	}
	n := cfg.connections
	if n == 0 {
		n = len(targets)
	}
	connSets := make([]*connSet, n)
	for i := range connSets {
		connSets[i] = &connSet{
			seeds: targets, targets: slices.Clone(targets), current: i % len(targets),
			conns: make(map[string]*grpc.ClientConn), opts: dialOptions(cfg, pool),
		}
	}
	return connSets, nil
}

// dialOptions: buffers of 128 KiB and windows of 4 MiB were worth 8 to 10 % of
// the publishing path. gRPC's own back-off, of up to 2 min, would hide a node
// that is back; ours stands above it.
func dialOptions(cfg *config, pool *codec.Pool) []grpc.DialOption {
	const buffer, window = 128 << 10, 4 << 20
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(cfg.credentials),
		grpc.WithReadBufferSize(buffer),
		grpc.WithWriteBufferSize(buffer),
		grpc.WithInitialWindowSize(window),
		grpc.WithInitialConnWindowSize(2 * window),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 500 * time.Millisecond},
			MinConnectTimeout: 2 * time.Second,
		}),
		// A node that is cut off sends no reset; the system gives up on what it does
		// not acknowledge after the timeout.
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
	return opts
}

// maxMessageBytes lets any frame or delivery through that the relay may send: its
// own limits are the ones that count.
const maxMessageBytes = 64 << 20

// conn returns the connection in use and the index of its target.
func (cs *connSet) conn() (*grpc.ClientConn, int, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c, err := cs.connect(cs.targets[cs.current])
	return c, cs.current, err
}

// connTo returns the connection to an address.
func (cs *connSet) connTo(addr string) (*grpc.ClientConn, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.connect(addr)
}

// connect makes a connection if need be; the caller holds l.mu.
func (cs *connSet) connect(addr string) (*grpc.ClientConn, error) {
	if cs.closed {
		return nil, ErrClosed
	}
	if c := cs.conns[addr]; c != nil {
		return c, nil
	}
	// passthrough: the name is resolved at each connect, in the dialer. It is a URL, in which fe80::1%eth0 has to be escaped.
	c, err := grpc.NewClient("passthrough:///"+strings.ReplaceAll(addr, "%", "%25"), cs.opts...)
	if err != nil {
		return nil, fmt.Errorf("connect %s: %w", addr, err)
	}
	cs.conns[addr] = c
	return c, nil
}

// address returns the target with an index.
func (cs *connSet) address(target int) string {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.targets[target]
}

// isSeed says whether the caller gave an address.
func (cs *connSet) isSeed(addr string) bool { return slices.Contains(cs.seeds, addr) }

// markFailed moves on to the next target, unless another user of the link did.
func (cs *connSet) markFailed(target int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.current == target {
		cs.current = (cs.current + 1) % len(cs.targets)
	}
}

func (cs *connSet) close() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.closed = true
	for _, c := range cs.conns {
		_ = c.Close() // only says that it was closed before
	}
}

// waitReady blocks until the link is connected to one of its targets.
func (cs *connSet) waitReady(ctx context.Context, retry RetryPolicy) error {
	var last error
	for try := 1; ; try++ {
		conn, target, err := cs.conn()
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
		cs.markFailed(target)
		if err := sleep(ctx, retry.delay(try, 0)); err != nil {
			return fmt.Errorf("connect %s: %w", strings.Join(cs.knownTargets(), ","), withLastFailure(err, last))
		}
	}
}

// connectError returns why a connection has failed. gRPC reveals that only as the error of a call.
func connectError(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // it fails at once, unless the connection has just recovered
	defer cancel()
	_, err := waystationv1.NewWaystationClient(conn).DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	return fromStatus(ctx, err)
}

// sleep waits for d, or returns the cause of ctx's end.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

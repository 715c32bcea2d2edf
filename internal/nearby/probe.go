package nearby

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	probeTimeout = 3 * time.Second
	// idleTimeout is the time after which an unused probe connection is closed.
	idleTimeout = 10 * time.Second
)

func (m *Monitor) run() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		m.onTick()
		select {
		case <-ticker.C:
		case <-m.ctx.Done():
			return
		}
	}
}

func (m *Monitor) onTick() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	_, limit := m.near(now)
	for _, n := range m.nodes {
		if n.onTick(now, limit) {
			m.startProbe(n, now)
		}
	}
	for _, n := range m.nodes {
		if n.overdue() && !n.isSilent() {
			m.findWitness(n, now)
		}
	}
}

// findWitness aborts the calls to n if n has stopped answering while another node (the witness) still answers. The witness's probe must
// have begun after the probe of n, because congestion on the client's own link delays all probes equally. As long as there is no
// witness, findWitness probes all other nodes at once. This finds a working node quickly, even if several nodes have failed.
func (m *Monitor) findWitness(n *node, now time.Time) {
	answered := func(o *node) bool { return o.answeredAt.After(n.waitingSince) && !o.overdue() }
	if n.outOfPatience() && slices.ContainsFunc(m.nodes, answered) {
		n.silences++
		n.life.Load().end()
		return
	}
	for _, o := range m.nodes {
		if !o.askedAt.After(n.waitingSince) {
			m.startProbe(o, now)
		}
	}
}

func (m *Monitor) startProbe(n *node, now time.Time) {
	if n.probing {
		return
	}
	if n.wakeup == nil {
		n.wakeup = make(chan struct{}, 1)
		m.running.Go(func() { m.probeLoop(n) })
	}
	if n.probing, n.active, n.askedAt = true, false, now; n.waited == 0 {
		n.waitingSince = now
	}
	n.wakeup <- struct{}{} // never blocks, because the channel is empty between probes
}

func (m *Monitor) probeLoop(n *node) {
	p := m.newProber(n.addr)
	defer p.close()
	for {
		select {
		case <-n.wakeup:
			m.record(n, p.probe(m.ctx))
		case <-m.ctx.Done():
			return
		}
	}
}

func (m *Monitor) record(n *node, r probeResult) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if n.record(r, now); r.state != down && m.firstAnswer.IsZero() {
		m.firstAnswer = now
	}
	close(m.changed)
	m.changed = make(chan struct{})
}

type probeResult struct {
	state     state
	roundTrip time.Duration
	timedOut  bool
	cluster   string // the id that the node has stated, or ""
}

// prober checks one node's health. It closes its connection after a failure, so that the next probe is not delayed by
// the back-off of gRPC or TCP. It does the same after another cluster has answered, because the address may be a load balancer.
type prober struct {
	addr    string
	dial    func(addr string) []grpc.DialOption
	cluster *Cluster
	conn    *grpc.ClientConn
}

func (m *Monitor) newProber(addr string) *prober {
	return &prober{addr: addr, dial: m.dial, cluster: m.cluster}
}

func (p *prober) probe(ctx context.Context) probeResult {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reused := p.conn != nil
	r := p.check(ctx)
	if r.state == down && reused && ctx.Err() == nil { // retry, because a node may close an unauthenticated connection
		p.close()
		r = p.check(ctx)
	}
	p.cluster.Heard(p.addr, r.cluster)
	if own, _ := p.cluster.chosen(); r.state == down || own != "" && r.cluster != "" && r.cluster != own {
		p.close()
	}
	return r
}

func (p *prober) check(ctx context.Context) probeResult {
	if p.connect(ctx) != nil {
		return probeResult{state: down}
	}
	own, _ := p.cluster.chosen() // to a client of another cluster, a node reports that it is not ready
	var trailer metadata.MD
	begin := time.Now()
	resp, err := healthv1.NewHealthClient(p.conn).Check(expecting(ctx, own), &healthv1.HealthCheckRequest{}, grpc.Trailer(&trailer))
	switch code := status.Code(err); {
	case code == codes.Unavailable || code == codes.DeadlineExceeded || ctx.Err() != nil:
		return probeResult{state: down, timedOut: code == codes.DeadlineExceeded}
	case resp.GetStatus() == healthv1.HealthCheckResponse_NOT_SERVING:
		return probeResult{state: unready, roundTrip: time.Since(begin), cluster: StatedID(trailer)}
	}
	// A proxy may refuse the check, but any answer shows that the address is reachable.
	return probeResult{state: serving, roundTrip: time.Since(begin), cluster: StatedID(trailer)}
}

// connect waits for the handshake, which must not count as part of the round trip.
func (p *prober) connect(ctx context.Context) (err error) {
	if p.conn == nil {
		opts := slices.Concat(p.dial(p.addr), []grpc.DialOption{grpc.WithDisableServiceConfig(), grpc.WithIdleTimeout(idleTimeout)})
		if p.conn, err = grpc.NewClient("passthrough:///"+strings.ReplaceAll(p.addr, "%", "%25"), opts...); err != nil {
			return err
		}
	}
	for s := p.conn.GetState(); s == connectivity.Idle || s == connectivity.Connecting; s = p.conn.GetState() {
		if p.conn.Connect(); !p.conn.WaitForStateChange(ctx, s) {
			break
		}
	}
	return nil
}

func (p *prober) close() {
	if p.conn != nil {
		_ = p.conn.Close() // fails only if it is already closed
		p.conn = nil
	}
}

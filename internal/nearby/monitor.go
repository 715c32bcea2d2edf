// Package nearby tells a client which nodes are near. It also aborts the client's calls to a node that has stopped answering, and keeps
// the client in one [Cluster]. The Go client and the command line use this package.
//
// A [Monitor] probes nodes with gRPC's health check. That check needs no key, and nodes of all versions answer it. A node's round trip is
// its shortest response time. After the first measurements, the monitor probes only nodes that are in use or have failed. When a probe is
// overdue, the monitor probes all other nodes too.
//
// If a network link fails, a connection hangs without an error. So the monitor declares a node silent after about a second without an
// answer to any call or probe. It does so only if another node still answers. If no node answers, the fault may be in the client's own
// network, and a switch to another node would not help.
//
// gRPC's keepalive is too slow for this purpose, because it pings at most every 10 s. The probes use a separate connection to each node.
// Otherwise a probe would wait behind megabytes of packets.
package nearby

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
)

const (
	// A node counts as near if its round trip is at most 1.5 times the shortest round trip, plus margin.
	margin = 5 * time.Millisecond
	// Grace is how long to wait for the other nodes after the first node has answered a probe. Slower nodes are assumed to be far or down.
	Grace = 25 * time.Millisecond
	// avoidTime is how long a node is avoided after a call to it has failed. If the node is cut off from its cluster, its health check
	// reports the problem only after this time.
	avoidTime = 5 * time.Second
	// maxNodes limits the addresses that are probed.
	maxNodes = 64
)

// Monitor watches the nodes of one cluster. It sends probes only after its first use, and only if it knows several
// addresses. It is safe for concurrent use.
type Monitor struct {
	cluster *Cluster
	dial    func(addr string) []grpc.DialOption
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu            sync.Mutex
	nodes         []*node
	used, started bool
	firstAnswer   time.Time
	changed       chan struct{}
	rollCallEnded chan struct{} // nil unless a roll call is running
}

// New returns a monitor of the given addresses. The callback supplies the gRPC options for the connections that carry
// the probes. The caller must call Close.
func New(cluster *Cluster, given []string, dial func(addr string) []grpc.DialOption) *Monitor {
	cluster.Give(given)
	m := &Monitor{cluster: cluster, dial: dial, changed: make(chan struct{})}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	for _, addr := range given {
		m.Trust(addr)
	}
	return m
}

// Add adds an address that a node has advertised. In the client's network, that address may lead to another cluster. So Pick chooses
// it only if all trusted addresses (see Trust) are unhealthy.
func (m *Monitor) Add(addr string) { m.add(addr, false) }

// Trust adds an address that is known to belong to the cluster.
func (m *Monitor) Trust(addr string) { m.add(addr, true) }

func (m *Monitor) add(addr string, trusted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.find(addr)
	if n == nil {
		if len(m.nodes) >= maxNodes {
			return
		}
		n = newNode(addr)
		m.nodes = append(m.nodes, n)
	}
	n.trusted = n.trusted || trusted
	m.startIfNeeded()
}

func (m *Monitor) find(addr string) *node {
	if i := slices.IndexFunc(m.nodes, func(n *node) bool { return n.addr == addr }); i >= 0 {
		return m.nodes[i]
	}
	return nil
}

// Start starts probing the nodes. Calling it again does nothing.
func (m *Monitor) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used = true
	m.startIfNeeded()
}

func (m *Monitor) startIfNeeded() {
	if m.used && !m.started && len(m.nodes) > 1 && m.ctx.Err() == nil {
		m.started = true
		m.running.Go(m.run)
	}
}

// Await starts probing, and blocks until the given address has been measured or is clearly slower than another node, or ctx ends.
// If the cluster is still to be chosen, Await waits in the same way for all addresses.
func (m *Monitor) Await(ctx context.Context, usual string) {
	m.Start()
	for ctx.Err() == nil && m.ctx.Err() == nil {
		changed, wait := m.pendingMeasurement(usual)
		if wait <= 0 {
			return
		}
		select {
		case <-changed:
		case <-time.After(wait):
		case <-ctx.Done():
		case <-m.ctx.Done():
		}
	}
}

// pendingMeasurement returns a channel that signals the next probe result, and a timeout. If the timeout is 0 or less, do not wait.
func (m *Monitor) pendingMeasurement(usual string) (changed <-chan struct{}, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.find(usual)
	_, undecided := m.cluster.chosen()
	switch {
	case !m.started || n == nil || !slices.ContainsFunc(m.nodes, func(n *node) bool { return n.state == unknown }):
		return nil, 0
	case m.firstAnswer.IsZero():
		return m.changed, probeTimeout
	case n.state != unknown && !undecided:
		return nil, 0
	}
	return m.changed, time.Until(m.firstAnswer.Add(Grace))
}

// Pick returns the given address if its node is healthy and near. Otherwise it returns a healthy, near node as a substitute. Different
// addresses get different substitutes where possible. If no node is healthy, Pick prefers nodes without a recent failed call.
// Among those, it prefers nodes that answer probes.
func (m *Monitor) Pick(usual string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, now := m.find(usual), time.Now()
	if n == nil || !m.started {
		return usual
	}
	near, limit := m.near(now)
	at := slices.Index(m.nodes, n)
	switch {
	case n.inOrder(now) && n.roundTrip <= limit, n.state == unknown && now.Before(m.firstAnswer.Add(Grace)):
		return usual
	case len(near) > 0:
		return near[at%len(near)].addr
	}
	var best *node
	for i := range m.nodes {
		o := m.nodes[(at+i)%len(m.nodes)]
		if o.state != down && !o.overdue() && (best == nil || now.Before(best.avoidUntil) && o.avoidUntil.Before(best.avoidUntil)) {
			best = o
		}
	}
	// A late probe may only mean a busy machine, so it weighs less than a call that has just failed.
	late := slices.IndexFunc(m.nodes, func(o *node) bool { return o.state != down && !o.isSilent() && !now.Before(o.avoidUntil) })
	if best = cmp.Or(best, n); late >= 0 && now.Before(best.avoidUntil) {
		best = m.nodes[late]
	}
	return best.addr
}

// near returns the near nodes that are healthy, and the longest round trip that counts as near.
func (m *Monitor) near(now time.Time) (near []*node, limit time.Duration) {
	anyTrusted := slices.ContainsFunc(m.nodes, func(n *node) bool { return n.trusted && n.inOrder(now) })
	for _, n := range m.nodes {
		if n.inOrder(now) && (n.trusted || !anyTrusted) {
			if near = append(near, n); limit == 0 || nearLimit(n.roundTrip) < limit {
				limit = nearLimit(n.roundTrip)
			}
		}
	}
	return slices.DeleteFunc(near, func(n *node) bool { return n.roundTrip > limit }), limit
}

func nearLimit(shortest time.Duration) time.Duration { return shortest*3/2 + margin }

// ShouldLeave reports whether a long-lived stream to addr should move to another node. The stream should move if its node is not ready,
// or is clearly farther away than the nearest node. It stays unless some healthy node is known to belong to the cluster.
func (m *Monitor) ShouldLeave(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.find(addr)
	near, limit := m.near(time.Now())
	return n != nil && len(near) > 0 && near[0].trusted && (n.state == unready || n.samples >= certainSamples && n.roundTrip > limit)
}

// Candidates returns the healthy addresses that are not yet known to belong to the cluster, but are clearly nearer than those in use.
func (m *Monitor) Candidates() (addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	near, _ := m.near(now)
	for _, n := range m.nodes {
		if !n.trusted && n.inOrder(now) && !slices.ContainsFunc(near, func(o *node) bool { return o.roundTrip <= nearLimit(n.roundTrip) }) {
			addrs = append(addrs, n.addr)
		}
	}
	return addrs
}

// Avoid records that a call to the node at addr has failed. For the next few seconds, Pick prefers any other node.
func (m *Monitor) Avoid(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.find(addr); n != nil {
		n.avoidUntil = time.Now().Add(avoidTime)
		n.sent.Store(true) // mark the node as in use, so that it is probed
	}
	for _, n := range m.nodes {
		n.failures = 0 // reset the probes' back-off, because the client may now need a node that failed earlier
	}
}

// RoundTrip returns the shortest round trip to addr, or 0 if none was measured.
func (m *Monitor) RoundTrip(addr string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.find(addr); n != nil {
		return n.roundTrip
	}
	return 0
}

// Silences returns how often the node at addr has stopped answering, or has answered for another cluster. When this number rises, replace
// the older connections to the node. A router may have forgotten those connections, and TCP retransmits only after a long back-off.
// A load balancer may give the next connection to another node.
func (m *Monitor) Silences(addr string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := m.find(addr); n != nil {
		return n.silences
	}
	return 0
}

// Changed returns a channel that is closed when the next probe has ended.
func (m *Monitor) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changed
}

// Close ends the probes and waits for them. It may be called more than once.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.running.Wait()
}

package nearby

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/internal/protocol/clusterid"
)

// rollCallTries is how often a roll call asks an address at which another cluster answers. Behind a load balancer, each new connection
// may reach another node.
const rollCallTries = 8

// expecting returns a context whose calls the nodes of all other clusters refuse. An empty id expects nothing.
func expecting(ctx context.Context, id string) context.Context {
	if id == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, clusterid.MetadataKey, id)
}

// StatedID returns the cluster's id in a call's trailer, or "".
func StatedID(trailer metadata.MD) string { return cmp.Or(trailer.Get(clusterid.MetadataKey)...) }

// onTrailer handles the end of a call that expected a cluster. If the node belongs to another one, onTrailer blocks until a
// roll call or ctx has ended. So the caller's next try already goes to the right cluster.
func (m *Monitor) onTrailer(ctx context.Context, n *node, expected string, trailer metadata.MD) {
	stated := StatedID(trailer)
	m.cluster.Heard(n.addr, stated)
	if own := m.cluster.Choose(); stated == "" || expected == "" || stated == own {
		return
	}
	m.mu.Lock()
	n.silences++
	if m.rollCallEnded == nil && m.ctx.Err() == nil {
		m.rollCallEnded = make(chan struct{})
		m.running.Go(m.rollCall) // it must outlast a call with a short deadline
	}
	ended := m.rollCallEnded
	m.mu.Unlock()
	select {
	case <-ended:
	case <-ctx.Done():
	case <-m.ctx.Done():
	}
}

// rollCall leaves the client's cluster unless one of its nodes answers. Earlier probes do not count, because they may have failed
// while the client's own network was down.
func (m *Monitor) rollCall() {
	own, addrs := m.cluster.Choose(), m.cluster.addresses()
	m.mu.Lock()
	for _, n := range m.nodes {
		addrs = append(addrs, n.addr)
	}
	m.mu.Unlock()
	slices.Sort(addrs)
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	var asking sync.WaitGroup
	for _, addr := range slices.Compact(addrs) {
		asking.Go(func() {
			if m.answersFor(ctx, addr, own) {
				cancel()
			}
		})
	}
	asking.Wait()
	if ctx.Err() == nil {
		m.cluster.leave(own)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.rollCallEnded)
	m.rollCallEnded = nil
}

// answersFor reports whether a node of the given cluster answers at addr, even if it is not ready.
func (m *Monitor) answersFor(ctx context.Context, addr, own string) bool {
	p := m.newProber(addr)
	defer p.close()
	for range rollCallTries {
		switch r := p.probe(ctx); {
		case r.cluster == own:
			return true
		case r.cluster != "":
		case ctx.Err() != nil:
			return false
		default:
			m.cluster.forget(addr)
			return false
		}
	}
	return false
}

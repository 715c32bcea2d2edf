package member

import (
	"context"
	"fmt"
	"sync"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Reports returns the replica status of all nodes, including this one. It queries them
// concurrently, and omits nodes that do not answer before ctx ends.
func (m *Member) Reports(ctx context.Context) map[identity.NodeID]*peerv1.ReportResponse {
	return askAll(ctx, m, m.localReport(), func(ctx context.Context, p peerv1.PeerClient) (*peerv1.ReportResponse, error) {
		return p.Report(ctx, &peerv1.ReportRequest{})
	})
}

// ReportsWithEvents is like Reports, but includes each node's latest events. Older versions send no
// events.
func (m *Member) ReportsWithEvents(ctx context.Context) map[identity.NodeID]*peerv1.ReportResponse {
	own := m.localReport()
	own.Events = m.parts.Load().events()
	return askAll(ctx, m, own, func(ctx context.Context, p peerv1.PeerClient) (*peerv1.ReportResponse, error) {
		return p.Report(ctx, &peerv1.ReportRequest{Events: true})
	})
}

func (w *Work) events() []*waystationv1.Event {
	if w.Events == nil {
		return nil
	}
	return w.Events()
}

// Workers returns the workers that each node knows, including this node. It queries the nodes
// concurrently, and omits those that do not answer before ctx ends.
func (m *Member) Workers(ctx context.Context, q *peerv1.WorkersRequest) map[identity.NodeID]*peerv1.WorkersResponse {
	return askAll(ctx, m, m.parts.Load().Workers(q), func(ctx context.Context, p peerv1.PeerClient) (*peerv1.WorkersResponse, error) {
		return p.Workers(ctx, q)
	})
}

// askAll calls ask for all other members concurrently, and adds own as this node's response.
func askAll[A any](ctx context.Context, m *Member, own A, ask func(context.Context, peerv1.PeerClient) (A, error)) map[identity.NodeID]A {
	out := map[identity.NodeID]A{m.cfg.Identity.Node: own}
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, n := range m.parts.Load().Meta.View().Nodes {
		if n.ID == m.cfg.Identity.Node || n.State == meta.NodeRemoved {
			continue
		}
		wait.Go(func() {
			peer, err := m.peerClient(n.ID)
			if err == nil {
				var a A
				if a, err = ask(ctx, peer); err == nil {
					mu.Lock()
					defer mu.Unlock()
					out[n.ID] = a
					return
				}
			}
			m.log.Debug("no answer", "node", n.Name, "err", err)
		})
	}
	wait.Wait()
	return out
}

func (m *Member) peerClient(n identity.NodeID) (peerv1.PeerClient, error) {
	addr, ok := m.rpcAddress(n)
	if !ok {
		return nil, fmt.Errorf("%w: %s", errNoAddress, n)
	}
	return m.pool.Peer(n.String(), addr)
}

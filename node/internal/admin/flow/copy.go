package flow

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/admin/flow/forecast"
	"github.com/waystation/waystation/node/internal/member/peers"
)

const (
	// pageGroups is the maximum number of group histories in one response to another node. A full response is about a megabyte.
	pageGroups = 64
	// copySources is the number of nodes to copy from. One is not enough, because that node may also be new.
	copySources = 2
	copyTimeout = 30 * time.Second // the timeout for copying from one node
	// copyRest is the minimum pause between two copies, so that a node whose measurements often fail does not copy constantly.
	copyRest = 5 * time.Minute
)

// copyLoop copies missing history from other nodes. It does so whenever measuring resumes after the node's start or after a gap.
func (t *Tracker) copyLoop(ctx context.Context) {
	for cadence.Receive(ctx, t.lacking) {
		others, copied := t.cfg.Others(), 0
		for _, id := range others.IDs {
			if err := t.copyFrom(ctx, others, id); err != nil {
				t.cfg.Logger.Debug("copy the groups' histories", slog.Any("node", id), slog.Any("error", err))
			} else if copied++; copied == copySources {
				break
			}
		}
		if copied == 0 && len(others.IDs) > 0 {
			cadence.Wake(t.lacking)
		}
		cadence.Sleep(ctx, copyRest)
	}
}

func (t *Tracker) copyFrom(ctx context.Context, nodes peers.Nodes, id identity.NodeID) error {
	client, err := nodes.Client(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for after := uint32(0); ; {
		page, err := client.CopyFlows(ctx, &peerv1.CopyFlowsRequest{After: after})
		if err != nil || len(page.GetGroups()) == 0 {
			return err
		}
		for _, x := range page.GetGroups() {
			t.merge(x)
			after = x.GetGroup()
		}
	}
}

// CopyFlows implements peerv1.PeerServer.
func (t *Tracker) CopyFlows(_ context.Context, q *peerv1.CopyFlowsRequest) (*peerv1.CopyFlowsResponse, error) {
	return &peerv1.CopyFlowsResponse{Groups: t.page(q.GetAfter())}, nil
}

// page returns one page of histories. The page starts with the first group whose id is greater than the given id.
func (t *Tracker) page(after uint32) (page []*peerv1.FlowHistory) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.histories)) {
		if uint32(id) > after && len(page) < pageGroups {
			page = append(page, t.histories[id].toProto(uint32(id)))
		}
	}
	return page
}

// merge fills the gaps in a group's history from a saved or copied history. It also accepts a group that this node does not know yet.
func (t *Tracker) merge(x *peerv1.FlowHistory) {
	id, name := repository.GroupID(x.GetGroup()), namespace.ID(x.GetNamespace()).Qualify(x.GetName())
	model, _ := forecast.Decode(x.GetModel()) // nil if the model is missing or has another version
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.histories[id]
	if h == nil {
		if h = (&history{name: name}); len(t.histories) >= maxHistories || !h.belongsTo(t.cfg.Group(id)) {
			return
		}
		t.histories[id] = h
	}
	if h.name != name {
		return
	}
	if h.model == nil && model != nil {
		if t.models >= maxModels {
			model = nil
		} else {
			t.models++
		}
	}
	h.merge(x, model)
	h.skipTo(t.current)
}

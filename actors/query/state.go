package query

import (
	"context"
	"strings"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

var refusedNoRoomForState = &refuse.Refusal{
	Code: refuse.CodeResourceExhausted, Field: "state", RetryAfter: refuse.RetrySoon,
	Message: "does not fit into the namespace's disk limit: delete other states, let workers catch up, or raise the namespace's --disk-bytes",
}

// ReadState returns a repository's state in one group. It blocks for a read barrier.
func (h *Handler) ReadState(ctx context.Context, q *peerv1.ReadStateRequest) (*peerv1.ReadStateResponse, error) {
	out, repo := &peerv1.ReadStateResponse{}, string(q.GetRepo())
	_, err := h.viewAfterBarrier(ctx, repo, func(m *repository.View) (err error) {
		out.State, out.ChangedMs, err = m.State(repository.GroupID(q.GetGroup()), repo)
		return err
	})
	return out, err
}

// ChangeState replaces or deletes a repository's state, and returns once this node has applied the change. The group must be stateful, and
// take the repository.
func (h *Handler) ChangeState(ctx context.Context, q *peerv1.ChangeStateRequest) (*peerv1.ChangeStateResponse, error) {
	p, leave, err := h.awaitTurn(ctx, h.partitionOf(string(q.GetRepo())), len(q.GetState()))
	defer leave()
	if err != nil {
		return nil, err
	}
	cmd := &repository.StateChange{Group: repository.GroupID(q.GetGroup()), Repo: q.GetRepo(), Data: q.GetState(), Erase: q.GetErase(), Tag: h.commandTag.Add(1)}
	switch out, err := runCommand(ctx, p, func(e *repository.EntryBuilder) { e.AddSetState(cmd) }, cmd.Tag, findChange); {
	case err != nil:
		return nil, err
	case out.Code == repository.NamespaceFull:
		return nil, refusedNoRoomForState
	case out.Code != repository.OK: // the group has just been created or deleted
		return nil, refuse.Loading
	default:
		return &peerv1.ChangeStateResponse{Change: &peerv1.Change{Existed: out.Existed, Index: out.Erased}}, nil
	}
}

// ListHeld returns one partition's part of a page of states or timers, sorted by name. It blocks for a read barrier.
func (h *Handler) ListHeld(ctx context.Context, q *peerv1.ListHeldRequest) (*peerv1.ListHeldResponse, error) {
	if q.GetPartition() >= uint32(h.layout().End()) { // the caller knows a later layout
		return nil, refuse.NotLeader
	}
	p := h.partition(repository.PartitionID(q.GetPartition()))
	if err := awaitBarrier(ctx, p); err != nil {
		return nil, err
	}
	page := &heldPage{q: q, ns: namespace.ID(q.GetNamespace()), visible: repository.Filter{Repos: q.GetPatterns()}, out: &peerv1.ListHeldResponse{}}
	list := page.listStates
	if q.GetGroup() == 0 {
		list = page.listTimers
	}
	if err := p.ViewSnapshot(func(m *repository.View) error { return list(ctx, m) }); err != nil {
		return nil, refuse.OrInternal(err)
	}
	if err := awaitBarrier(ctx, p); err != nil { // a split may have retired the partition, and deleted its records
		return nil, err
	}
	return page.out, ctx.Err()
}

// heldPage collects the answer to a ListHeldRequest.
type heldPage struct {
	q       *peerv1.ListHeldRequest
	ns      namespace.ID
	visible repository.Filter
	out     *peerv1.ListHeldResponse
}

func (x *heldPage) hasRoom(ctx context.Context) bool {
	return len(x.out.States)+len(x.out.Timers) < int(x.q.GetLimit()) && ctx.Err() == nil
}

func (x *heldPage) listStates(ctx context.Context, m *repository.View) error {
	after, prefix := x.q.GetAfterRepo(), x.q.GetPrefix()
	return m.States(repository.GroupID(x.q.GetGroup()), x.ns.Qualify(max(after, prefix)), func(s repository.StateInfo) bool {
		repo := namespace.Plain(s.Repo)
		if !strings.HasPrefix(repo, prefix) {
			return false
		}
		if repo != after && x.visible.TakesRepo(repo) {
			x.out.States = append(x.out.States, &waystationv1.StateInfo{RepoId: repo, Bytes: uint32(s.Bytes), ChangedAt: wire.TimestampOf(s.SetMs)})
		}
		return x.hasRoom(ctx)
	})
}

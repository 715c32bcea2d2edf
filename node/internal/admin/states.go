package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

var refusalNoState = &refuse.Refusal{
	Code: refuse.CodeNotFound, Field: "repo_id", Message: "has no state in this group: none was stored, or it was deleted or has expired. See `state list`",
}

// GetState returns a repository's state in a stateful group.
func (a *Admin) GetState(ctx context.Context, q *waystationv1.GetStateRequest) (*waystationv1.GetStateResponse, error) {
	if err := cmp.Or(refuse.CheckPlainRepository(q.GetRepoId()), access.FromContext(ctx).CheckRead(q.GetRepoId())); err != nil {
		return nil, err
	}
	g, err := a.statefulGroup(ctx, q.GetGroup())
	if err != nil {
		return nil, err
	}
	repo, p, err := a.locateRepository(ctx, q.GetRepoId())
	if err != nil {
		return nil, err
	}
	x, err := askLeader(ctx, a, p, peerv1.Peer_ReadState_FullMethodName, &peerv1.ReadStateRequest{Repo: []byte(repo), Group: uint32(g.ID)}, a.queries.ReadState)
	switch {
	case err != nil:
		return nil, err
	case len(x.GetState()) == 0:
		return nil, refusalNoState
	}
	return &waystationv1.GetStateResponse{State: x.GetState(), ChangedAt: wire.TimestampOf(x.GetChangedMs())}, nil
}

// ListStates returns a page of the repositories that have a state in a group.
func (a *Admin) ListStates(ctx context.Context, q *waystationv1.ListStatesRequest) (*waystationv1.ListStatesResponse, error) {
	if q.GetPrefix() != "" && refuse.CheckPlainRepository(q.GetPrefix()) != nil {
		return nil, refuse.Invalid("prefix", "is too long or not UTF-8: give the beginning of a repository's name")
	}
	g, err := a.statefulGroup(ctx, q.GetGroup())
	if err != nil {
		return nil, err
	}
	list, cursor, err := listHeld(ctx, a, q, &peerv1.ListHeldRequest{Group: uint32(g.ID), Prefix: q.GetPrefix()},
		(*peerv1.ListHeldResponse).GetStates, func(x *waystationv1.StateInfo) heldPosition { return heldPosition{repo: x.GetRepoId()} })
	return &waystationv1.ListStatesResponse{States: list, Cursor: cursor}, err
}

// SetState replaces a repository's state.
func (a *Admin) SetState(ctx context.Context, q *waystationv1.SetStateRequest) (*waystationv1.SetStateResponse, error) {
	switch n := len(q.GetState()); {
	case n == 0:
		return nil, refuse.Invalid("state", "is empty: to remove a state, use `state delete`")
	case n > wire.MaxStateBytes:
		return nil, refuse.Invalid("state", fmt.Sprintf("has %d bytes, and the limit is %d: store a reference to the data instead", n, wire.MaxStateBytes))
	case wire.IsUnorderedRepo(q.GetRepoId()):
		return nil, refuse.Invalid("repo_id", "names an unordered packet, which gets no state: give an ordered repository")
	}
	_, _, err := a.changeState(ctx, q.GetGroup(), q.GetRepoId(), &peerv1.ChangeStateRequest{State: q.GetState()})
	return &waystationv1.SetStateResponse{}, err
}

// DeleteState deletes a repository's state. For an erase, it then asks all nodes whether their files are free of it.
func (a *Admin) DeleteState(ctx context.Context, q *waystationv1.DeleteStateRequest) (*waystationv1.DeleteStateResponse, error) {
	deadline, err := erasureDeadline(q)
	if err != nil {
		return nil, err
	}
	change, repo, err := a.changeState(ctx, q.GetGroup(), q.GetRepoId(), &peerv1.ChangeStateRequest{Erase: q.GetErase()})
	if err != nil {
		return nil, err
	}
	resp := &waystationv1.DeleteStateResponse{Deleted: change.GetExisted()}
	if q.GetErase() {
		resp.Erasure = a.awaitErasure(ctx, repo, change, deadline)
	}
	return resp, ctx.Err()
}

// changeState completes q, and sends it to the repository's leader. It also returns the repository's stored name.
func (a *Admin) changeState(ctx context.Context, group, plain string, q *peerv1.ChangeStateRequest) (_ *peerv1.Change, repo string, _ error) {
	g, err := a.statefulGroup(ctx, group)
	if err != nil {
		return nil, "", err
	}
	repo, p, err := a.locateRepository(ctx, plain)
	if err != nil {
		return nil, "", err
	}
	if !g.Filter.TakesRepo(namespace.Plain(repo)) {
		return nil, "", refuse.Invalid("repo_id", fmt.Sprintf("is not taken by the group, whose --repos are %.200s: check both names", strings.Join(g.Filter.Repos, ", ")))
	}
	q.Repo, q.Group = []byte(repo), uint32(g.ID)
	x, err := askLeader(ctx, a, p, peerv1.Peer_ChangeState_FullMethodName, q, a.queries.ChangeState)
	return x.GetChange(), repo, err
}

// statefulGroup returns a group's settings. A key that works only for some groups has no access to the states of the others.
func (a *Admin) statefulGroup(ctx context.Context, name string) (g repository.GroupConfig, err error) {
	if caller := access.FromContext(ctx); caller.Has(access.Work) && !caller.WorksFor(name) {
		return g, caller.CheckGroup(name)
	}
	id, err := a.GroupID(ctx, name)
	if err != nil {
		return g, err
	}
	if g = a.groupSettings(id); !g.Stateful {
		return g, refuse.Invalid("group", "is not stateful, so its repositories have no state: create a group with --stateful")
	}
	return g, nil
}

// askLeader makes a peer call to a partition's leader. If this node is the leader, it calls the last argument instead.
func askLeader[Q proto.Message, A any](ctx context.Context, a *Admin, p repository.PartitionID, method string, q Q, here func(context.Context, Q) (*A, error)) (*A, error) {
	answer := new(A)
	local, err := a.router.CallLeader(ctx, p, method, q, answer)
	if local {
		return here(ctx, q)
	}
	return answer, err
}

// ReadState implements peerv1.PeerServer.
func (s *PeerService) ReadState(ctx context.Context, q *peerv1.ReadStateRequest) (*peerv1.ReadStateResponse, error) {
	resp, err := s.admin.queries.ReadState(ctx, q)
	return resp, api.GRPCError(err)
}

// ChangeState implements peerv1.PeerServer.
func (s *PeerService) ChangeState(ctx context.Context, q *peerv1.ChangeStateRequest) (*peerv1.ChangeStateResponse, error) {
	resp, err := s.admin.queries.ChangeState(ctx, q)
	return resp, api.GRPCError(err)
}

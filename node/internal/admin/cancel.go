package admin

import (
	"context"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/route/scope"
)

// CancelPacket withdraws a packet from one group, or from all groups that have not settled it.
func (a *Admin) CancelPacket(ctx context.Context, q *waystationv1.CancelPacketRequest) (*waystationv1.CancelPacketResponse, error) {
	w := withdrawal{chain: q.GetChain()}
	if w.chain && q.GetGroup() != "" {
		return nil, refuse.Invalid("chain", "cancels the steps in all groups: leave out group")
	}
	if q.GetGroup() != "" {
		var err error
		if w.group, err = scope.Group(ctx, q.GetGroup()); err != nil {
			return nil, err
		}
	}
	return api.FindPacket(ctx, a.listings, q, func(repo string, name query.PacketName) (*waystationv1.CancelPacketResponse, error) {
		x, _, err := a.withdraw(ctx, repo, name, w)
		if err != nil {
			return nil, err
		}
		resp := &waystationv1.CancelPacketResponse{Sequence: x.GetSequence(), Cancelled: x.GetCancelled(), Groups: x.GetGroups(), Leased: x.GetLeased(), Steps: x.GetSteps()}
		if repo != q.GetRepoId() {
			resp.UnorderedRepoId = repo
		}
		return resp, nil
	})
}

// withdrawal says how a packet is withdrawn. The zero value cancels it in all groups.
type withdrawal struct {
	erase     bool
	forgotten bool   // if true, the packet is erased even if its id is no longer remembered
	chain     bool   // if true, the packet's later steps are cancelled too
	group     string // if set, the packet is cancelled only in the group with this stored name
}

// withdraw cancels or erases a packet at its partition's leader. repo is any spelling of a plain name.
func (a *Admin) withdraw(ctx context.Context, repo string, name query.PacketName, w withdrawal) (_ *peerv1.CancelResponse, resolvedRepo string, _ error) {
	if err := checkWithdrawal(repo, name); err != nil {
		return nil, "", err
	}
	repo, err := a.spellings.Resolve(ctx, repo)
	if err != nil {
		return nil, "", err
	}
	q := &peerv1.CancelRequest{
		Repo: []byte(namespace.FromContext(ctx).ID.Qualify(repo)), Sequence: uint64(name.Seq), PacketId: name.ID, OrSequence: name.OrSequence,
		Erase: w.erase, Group: []byte(w.group), Forgotten: w.forgotten, Chain: w.chain,
	}
	p, resp := a.router.PartitionOf(ctx, repo), &peerv1.CancelResponse{}
	local, err := a.router.CallLeader(ctx, p, peerv1.Peer_Cancel_FullMethodName, q, resp)
	if local {
		resp, err = a.withdrawLocally(ctx, q)
	}
	return resp, repo, err
}

func checkWithdrawal(repo string, name query.PacketName) error {
	switch {
	case !utf8.ValidString(repo):
		return refuse.Invalid("repo_id", "is not valid UTF-8")
	case !utf8.ValidString(name.ID):
		return refuse.Invalid("packet_id", "is not valid UTF-8")
	case name.Seq == 0 && name.ID == "":
		return refuse.Invalid("sequence", "is missing: give a sequence, or a packet_id")
	case name.Seq != 0 && name.ID != "":
		return refuse.Invalid("packet_id", "is given with a sequence: give only one of them")
	}
	return refuse.CheckRepository(repo)
}

// withdrawLocally cancels or erases a packet of a partition that this node leads.
func (a *Admin) withdrawLocally(ctx context.Context, q *peerv1.CancelRequest) (*peerv1.CancelResponse, error) {
	repo, name := string(q.GetRepo()), query.PacketName{Seq: repository.Seq(q.GetSequence()), ID: q.GetPacketId(), OrSequence: q.GetOrSequence()}
	w := withdrawal{erase: q.GetErase(), group: string(q.GetGroup())}
	var group repository.GroupID
	if w.group != "" {
		var err error
		if group, err = a.queries.GroupID(w.group); err != nil {
			return nil, err
		}
	}
	switch {
	case w.erase && q.GetForgotten():
		return a.queries.EraseForgotten(ctx, repo, name.ID)
	case w.erase:
		return a.queries.Erase(ctx, repo, name)
	case q.GetChain():
		return a.queries.CancelChain(ctx, repo, name)
	case w.group != "":
		return a.queries.CancelIn(ctx, group, repo, name)
	}
	return a.queries.Cancel(ctx, repo, name)
}

// Cancel implements peerv1.PeerServer.
func (s *PeerService) Cancel(ctx context.Context, q *peerv1.CancelRequest) (*peerv1.CancelResponse, error) {
	resp, err := s.admin.withdrawLocally(ctx, q)
	return resp, api.GRPCError(err)
}

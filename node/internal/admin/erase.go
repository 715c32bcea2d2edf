package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// maxEraseWaitMs limits how long one call waits for the confirmations of a packet's erase.
const maxEraseWaitMs = 60_000

// collectTimeout is how long the nodes are asked about one partition, before the repository's partition is looked up again.
const collectTimeout = time.Second

type erasedIn struct {
	*peerv1.CancelResponse
	repo, resolvedRepo string
}

// ErasePacket erases a packet in its partition, and then asks all nodes whether their files are free
// of it. A repetition gets the first erase's index from the partition, so it starts no new scrub.
func (a *Admin) ErasePacket(ctx context.Context, q *waystationv1.ErasePacketRequest) (*waystationv1.ErasePacketResponse, error) {
	if q.GetWaitMs() > maxEraseWaitMs {
		return nil, refuse.Invalid("wait_ms", fmt.Sprintf("must be at most %d: repeat the call to wait longer", maxEraseWaitMs))
	}
	deadline := eraseDeadline(q.GetWaitMs())
	list, err := a.eraseEverywhere(ctx, q)
	if err != nil {
		return nil, adviseForgotten(err)
	}
	var resp *waystationv1.ErasePacketResponse
	for _, x := range list {
		resp = confirmedByBoth(a.awaitScrubs(ctx, x.resolvedRepo, x.GetIndex(), deadline), resp)
	}
	for _, x := range list {
		if resp.MoreMayExist = resp.GetMoreMayExist() || x.GetMoreMayExist(); x.repo == q.GetRepoId() {
			resp.Sequence, resp.Others = x.GetSequence(), x.GetOthers()
		} else if x.GetSequence() != 0 { // report only the repository, because the sequence does not belong to the requested repository
			resp.UnorderedRepoId = x.repo
		}
	}
	return resp, ctx.Err()
}

func eraseDeadline(waitMs uint32) time.Time {
	return time.Now().Add(time.Duration(waitMs) * time.Millisecond)
}

// removalRequest is a request that removes a state or a timer, and may ask for an erase.
type removalRequest interface {
	GetErase() bool
	GetWaitMs() uint32
}

// erasureDeadline allows any wait. Nothing records which state or timer was erased, so a repeated call would start another rewrite.
func erasureDeadline(q removalRequest) (time.Time, error) {
	if q.GetWaitMs() != 0 && !q.GetErase() {
		return time.Time{}, refuse.Invalid("wait_ms", "is only for an erase: add erase=true, or leave it out")
	}
	return eraseDeadline(q.GetWaitMs()), nil
}

// awaitErasure collects the confirmations for the erase of a state or a timer in the repository with the given stored name.
func (a *Admin) awaitErasure(ctx context.Context, repo string, change *peerv1.Change, deadline time.Time) *waystationv1.Erasure {
	if change.GetIndex() == 0 { // at the partition's feature level, nothing can have been stored
		return &waystationv1.Erasure{Erased: true}
	}
	x := a.awaitScrubs(ctx, namespace.Plain(repo), change.GetIndex(), deadline)
	return &waystationv1.Erasure{Erased: x.GetErased(), Confirmed: x.GetConfirmed(), Pending: x.GetPending(), Reasons: x.GetReasons(), Unsearched: x.GetUnsearched()}
}

// awaitScrubs collects the nodes' confirmations. It follows the repository through splits: a child inherits its parent's last erase.
func (a *Admin) awaitScrubs(ctx context.Context, repo string, index uint64, deadline time.Time) *waystationv1.ErasePacketResponse {
	for {
		left := max(time.Until(deadline), 0)
		resp := a.erasure.Collect(ctx, uint16(a.router.PartitionOf(ctx, repo)), index, min(left, collectTimeout))
		if resp.GetErased() || left <= collectTimeout || !cadence.Sleep(ctx, askInterval) {
			return resp
		}
	}
}

// eraseEverywhere erases every packet that the request names. One id can name two packets: an ordered packet in the repository, and an
// unordered packet, which is stored under a derived repository name. The cluster may have forgotten the id of either.
func (a *Admin) eraseEverywhere(ctx context.Context, q *waystationv1.ErasePacketRequest) (list []erasedIn, err error) {
	var named query.PacketName
	w, id := withdrawal{erase: true, forgotten: q.GetForgotten()}, query.PacketName{ID: q.GetPacketId()}
	erase := func(repo string, name query.PacketName) (erasedIn, error) {
		x, resolved, err := a.withdraw(ctx, repo, name, w)
		named = name
		return erasedIn{x, repo, resolved}, err
	}
	var first erasedIn
	maxID := wire.DefaultLimits().PacketID
	switch {
	case !q.GetForgotten():
		first, err = api.FindPacket(ctx, a.listings, q, erase)
	case q.GetSequence() != 0:
		err = refuse.Invalid("forgotten", "is only for an id: leave it out")
	case len(q.GetPacketId()) > maxID:
		err = refuse.Invalid("packet_id", fmt.Sprintf("has more than %d bytes, so no packet had it: give the id from the receipt", maxID))
	default:
		var imported string
		if imported, err = api.ImportedRepoOf(ctx, a.listings, q); err == nil {
			first, err = erase(cmp.Or(imported, q.GetRepoId()), id)
		}
	}
	other := api.UnorderedRepoOf(q)
	if first.repo != q.GetRepoId() && first.repo != other { // an imported packet: a trace of its id under the sender's name would answer a repeated call
		other = ""
	}
	if err != nil || other == "" || named.OrSequence { // if OrSequence is set, FindPacket has already tried the unordered packet
		return []erasedIn{first}, err
	}
	if first.repo == other {
		other = q.GetRepoId()
	}
	w.forgotten = true
	second, err := erase(other, id)
	if api.IsNoUnordered(err) {
		return []erasedIn{first}, nil
	}
	return []erasedIn{first, second}, refuse.AfterPart(true, err)
}

// confirmedByBoth merges two erase results: a node that is still pending in either result is pending in the merged one. other may be nil.
func confirmedByBoth(resp, other *waystationv1.ErasePacketResponse) *waystationv1.ErasePacketResponse {
	for i, node := range other.GetPending() {
		if !slices.Contains(resp.GetPending(), node) {
			resp.Erased, resp.Pending, resp.Reasons = false, append(resp.Pending, node), append(resp.Reasons, other.GetReasons()[i])
			resp.Confirmed = slices.DeleteFunc(resp.Confirmed, func(name string) bool { return name == node })
		}
	}
	return resp
}

// adviseForgotten adds the advice to use --forgotten to an "unknown id" error. A packet's content can stay on disk after its id is forgotten.
func adviseForgotten(err error) error {
	r, ok := errors.AsType[*refuse.Refusal](err)
	if !ok || r.Code != refuse.CodeNotFound || r.Field != "packet_id" {
		return err
	}
	advised := *r
	advised.Message += "; nothing was erased. The content of a settled packet can stay on disk after its id is forgotten: " +
		"if the namespace, the repository and the id are right, add --forgotten (forgotten=true in the API), or erase it by its sequence"
	return &advised
}

func (a *Admin) newConfirmer() *confirmer {
	return &confirmer{
		Self:       a.Self,
		Nodes:      func() []meta.Node { return a.Meta.View().Nodes },
		Peer:       a.Member.Client,
		Scrubbed:   a.confirmScrubbed,
		Unsearched: a.Unsearched,
	}
}

// confirmScrubbed confirms an erase only for a live partition, and only once nothing is left of the partitions from which it was split.
// A retired partition confirms nothing, because the erase may have reached its child.
func (a *Admin) confirmScrubbed(p uint16, index uint64) error {
	l, id := a.Relay.Layout(), partition.ID(p)
	if !l.IsLive(id) {
		return errors.New("the partition has just been split, and not all nodes know that yet")
	}
	err := a.Engine.ConfirmScrub(meta.RaftGroupOf(id), index, a.Relay.Partition(id))
	for ancestor, ok := l.Parent(id); ok; ancestor, ok = l.Parent(ancestor) {
		g := meta.RaftGroupOf(ancestor)
		if _, placed := a.Meta.View().Placement(g); placed { // this node may still get a replica of it
			return errors.New("the partition's split is not finished yet")
		}
		if pending := a.Engine.ConfirmRemoval(g, a.Relay.Partition(ancestor)); err == nil && pending != nil {
			err = fmt.Errorf("the partition from before a split: %w", pending)
		}
	}
	return err
}

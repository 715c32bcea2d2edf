package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/member/peers"
)

const (
	defaultSlowPackets = 20
	maxSlowPackets     = 200
	// If a key may see only some repositories, each node returns up to maxSlowOfNode packets. Those that the key may not see are removed later.
	maxSlowOfNode = 1000
)

// ListSlowPackets returns the slowest packets of the last 15 minutes. It asks every node, because a former leader remembers packets too.
func (a *Admin) ListSlowPackets(ctx context.Context, q *waystationv1.ListSlowPacketsRequest) (*waystationv1.ListSlowPacketsResponse, error) {
	req, err := a.slowRequest(ctx, q)
	if err != nil {
		return nil, err
	}
	caller, limit := access.FromContext(ctx), int(req.GetLimit())
	if caller.LimitsRepos() {
		req.Limit = maxSlowOfNode
	}
	ctx, cancel := a.Member.WithReportTimeout(ctx)
	defer cancel()
	answers, _ := peers.Ask(ctx, a.Member.All(), peerv1.PeerClient.SlowPackets, a.Peer.SlowPackets, req)
	out := &waystationv1.ListSlowPacketsResponse{}
	for _, n := range a.Meta.View().Members() {
		if answers[n.ID] == nil {
			out.Unanswered = append(out.Unanswered, n.Name)
		}
		out.Packets = append(out.Packets, answers[n.ID].GetPackets()...)
	}
	slices.Sort(out.Unanswered)
	slices.SortFunc(out.Packets, func(x, y *waystationv1.SlowPacket) int { return cmp.Compare(y.GetTotalMs(), x.GetTotalMs()) })
	seen := map[[3]string]bool{}
	out.Packets = slices.DeleteFunc(out.Packets, func(x *waystationv1.SlowPacket) bool {
		lane := [3]string{x.GetNamespace(), x.GetGroup(), x.GetRepoId()}
		again := seen[lane]
		seen[lane] = true
		return again || !caller.Reaches(x.GetRepoId())
	})
	out.Packets = out.Packets[:min(len(out.Packets), limit)]
	return out, nil
}

// slowRequest checks q, and translates it into the request for the nodes.
func (a *Admin) slowRequest(ctx context.Context, q *waystationv1.ListSlowPacketsRequest) (*peerv1.SlowPacketsRequest, error) {
	req := &peerv1.SlowPacketsRequest{Limit: cmp.Or(q.GetLimit(), defaultSlowPackets)}
	switch {
	case q.GetLimit() > maxSlowPackets:
		return nil, refuse.Invalid("limit", "must be at most 200")
	case q.GetAll() && q.GetGroup() != "":
		return nil, refuse.Invalid("all", "cannot be combined with group, which names a group of one namespace: leave one of them out")
	case q.GetAll():
		return req, access.FromContext(ctx).CheckCluster()
	case q.GetGroup() != "":
		id, err := a.GroupID(ctx, q.GetGroup())
		if err != nil {
			return nil, err
		}
		req.Group = uint32(id)
	}
	req.Namespace = new(uint32(namespace.FromContext(ctx).ID))
	return req, nil
}

// SlowPackets implements peerv1.PeerServer.
func (s *PeerService) SlowPackets(_ context.Context, q *peerv1.SlowPacketsRequest) (*peerv1.SlowPacketsResponse, error) {
	type row struct {
		*timing.Attempt
		namespace, group string
	}
	var rows []row
	selected := func(id repository.GroupID, stored string) bool {
		return (q.Namespace == nil || namespace.Of(stored) == namespace.ID(q.GetNamespace())) && (q.GetGroup() == 0 || uint32(id) == q.GetGroup())
	}
	for stored, slowest := range s.admin.delivery.SlowAttempts(selected) {
		name := s.admin.NamespaceName(namespace.Of(stored))
		for i := 0; i < len(slowest) && name != ""; i++ { // a deleted namespace has no name
			rows = append(rows, row{&slowest[i], name, namespace.Plain(stored)})
		}
	}
	slices.SortFunc(rows, func(x, y row) int { return cmp.Compare(y.Total(), x.Total()) })
	out := &peerv1.SlowPacketsResponse{}
	for _, x := range rows[:min(len(rows), int(min(q.GetLimit(), maxSlowOfNode)))] {
		out.Packets = append(out.Packets, slowPacket(x.namespace, x.group, x.Attempt))
	}
	return out, nil
}

func slowPacket(ns, group string, x *timing.Attempt) *waystationv1.SlowPacket {
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	p := &waystationv1.SlowPacket{
		Namespace: ns, Group: group, RepoId: namespace.Plain(x.Repo), Sequence: uint64(x.Seq), Attempt: x.Number, Outcome: string(x.Outcome),
		Worker: x.Worker, SettledAt: timestamppb.New(x.EndedAt.Truncate(time.Millisecond)),
		TotalMs: ms(x.Total()), WaitMs: ms(x.Wait), ProcessMs: ms(x.Process), SettleMs: ms(x.Settle),
	}
	if x.CommitKnown {
		p.CommitMs = new(ms(x.Commit))
	}
	return p
}

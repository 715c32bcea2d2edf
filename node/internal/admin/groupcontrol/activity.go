package groupcontrol

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

const (
	// An answer lists at most maxRunning packets, and at most maxTenants tenants for each of their two counts.
	maxRunning, maxTenants = 100, 10
	// A partition reads at most this many leases and ready lanes for an answer, because Apply waits meanwhile.
	maxLeasesRead, maxReadyRead = 500, 5000
)

// GetGroupActivity returns the packets that a group's workers hold, and the tenants that use and wait most.
func (c *Control) GetGroupActivity(ctx context.Context, q *waystationv1.GetGroupActivityRequest) (*waystationv1.GetGroupActivityResponse, error) {
	id, err := c.cfg.Group(ctx, q.GetGroup())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	answers := askAll(c, func(p repository.PartitionID) (*peerv1.ActivityResponse, error) {
		return callLeader(ctx, c, &peerv1.ActivityRequest{Partition: uint32(p), Group: uint32(id)}, peerv1.Peer_Activity_FullMethodName, c.leader.activity)
	})
	out, tenants := &waystationv1.GetGroupActivityResponse{}, tenantCounts{}
	layout := c.cfg.Layout()
	for _, a := range answers {
		if a.err != nil {
			out.Unanswered = append(out.Unanswered, uint32(layout.Number(a.partition)))
			continue
		}
		x := a.value.GetActivity()
		out.Running, out.RunningCount, out.Capped = append(out.Running, x.GetRunning()...), out.RunningCount+x.GetRunningCount(), out.Capped || x.GetCapped()
		for _, t := range x.GetTenants() {
			sum := tenants.of(t.GetName(), t.GetWeight())
			sum.Running, sum.Waiting = sum.Running+t.GetRunning(), sum.Waiting+t.GetWaiting()
		}
	}
	out.Running, out.Tenants = oldest(out.GetRunning()), tenants.top(maxTenants)
	return out, nil
}

func oldest(list []*waystationv1.RunningPacket) []*waystationv1.RunningPacket {
	slices.SortFunc(list, func(a, b *waystationv1.RunningPacket) int {
		return cmp.Or(a.GetSince().AsTime().Compare(b.GetSince().AsTime()), cmp.Compare(a.GetRepoId(), b.GetRepoId()))
	})
	return list[:min(len(list), maxRunning)]
}

type tenantCounts map[string]*waystationv1.TenantActivity

func (c tenantCounts) of(name string, weight uint32) *waystationv1.TenantActivity {
	if c[name] == nil {
		c[name] = &waystationv1.TenantActivity{Name: name, Weight: weight}
	}
	return c[name]
}

// top returns the n tenants with the most running packets, followed by the n others with the most waiting repositories.
func (c tenantCounts) top(n int) []*waystationv1.TenantActivity {
	byWaiting := func(a, b *waystationv1.TenantActivity) int {
		return cmp.Or(cmp.Compare(b.GetWaiting(), a.GetWaiting()), cmp.Compare(a.GetName(), b.GetName()))
	}
	list := slices.SortedFunc(maps.Values(c), func(a, b *waystationv1.TenantActivity) int {
		return cmp.Or(cmp.Compare(b.GetRunning(), a.GetRunning()), byWaiting(a, b))
	})
	slices.SortFunc(list[min(len(list), n):], byWaiting)
	return list[:min(len(list), 2*n)]
}

// Activity implements peerv1.PeerServer.
func (c *Control) Activity(ctx context.Context, q *peerv1.ActivityRequest) (*peerv1.ActivityResponse, error) {
	resp, err := c.leader.activity(ctx, q)
	return resp, api.GRPCError(err)
}

func (s *leaderService) activity(ctx context.Context, q *peerv1.ActivityRequest) (*peerv1.ActivityResponse, error) {
	p, err := s.current(ctx, q.GetPartition())
	if err != nil {
		return nil, err
	}
	id := repository.GroupID(q.GetGroup())
	var g repository.GroupConfig
	var running []repository.RunningLane
	var ready []repository.LaneEvent
	var leases int
	var more []byte
	err = p.View(func(m *repository.View) (err error) {
		g, _ = m.GroupByID(id)
		if running, leases, err = m.RunningLanes(id, maxLeasesRead); err == nil && g.FairBy != "" {
			ready, more, _, err = m.ReadyLanes(id, nil, s.nowMs(), maxReadyRead, nil)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	out, tenants := &waystationv1.GetGroupActivityResponse{RunningCount: uint64(leases), Capped: more != nil || leases > len(running)}, tenantCounts{}
	tenantOf := func(repo, named string) *waystationv1.TenantActivity {
		name := g.TenantOf(repo, named)
		return tenants.of(strings.ToValidUTF8(name, ""), uint32(g.WeightOf(name))) // the tenant of repositories that name none becomes ""
	}
	for _, l := range running {
		x := &waystationv1.RunningPacket{RepoId: namespace.Plain(l.Repo), Sequence: uint64(l.Seq), Worker: l.Worker.Name, Since: wire.TimestampOf(l.SinceMs)}
		if out.Running = append(out.Running, x); g.FairBy != "" {
			t := tenantOf(l.Repo, l.Tenant)
			x.Tenant, t.Running = t.GetName(), t.GetRunning()+1
		}
	}
	for _, l := range ready {
		tenantOf(l.Repo, l.Tenant).Waiting++
	}
	out.Running, out.Tenants = oldest(out.GetRunning()), tenants.top(10*maxTenants)
	return &peerv1.ActivityResponse{Activity: out}, nil
}

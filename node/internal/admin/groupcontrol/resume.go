package groupcontrol

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/api"
)

// FreeDelayed ends the holds of a group's tenants, and the back-offs after failures that counted no attempt. If tenant is not empty, it
// does so only for that tenant. It reports whether anything has ended.
func (c *Control) FreeDelayed(ctx context.Context, id repository.GroupID, tenant string) (ended bool, err error) {
	err = inRounds(ctx, c, "the resume has taken effect, but packets may still wait there: repeat it", (*peerv1.EndOutageResponse).GetDone,
		func(ctx context.Context, p repository.PartitionID, last *peerv1.EndOutageResponse) (*peerv1.EndOutageResponse, error) {
			q := &peerv1.EndOutageRequest{Partition: uint32(p), Group: uint32(id), Tenant: tenant, Last: last}
			return callLeader(ctx, c, q, peerv1.Peer_EndOutage_FullMethodName, c.leader.endOutage)
		}, func(x *peerv1.EndOutageResponse) { ended = ended || x.GetEnded() })
	if err == nil && ended && c.cfg.Settings(id).FairBy != "" {
		err = c.changeTenantEverywhere(ctx, id, tenant, recheckOnly)
	}
	return ended, err
}

// EndOutage implements peerv1.PeerServer.
func (c *Control) EndOutage(ctx context.Context, q *peerv1.EndOutageRequest) (*peerv1.EndOutageResponse, error) {
	resp, err := c.leader.endOutage(ctx, q)
	return resp, api.GRPCError(err)
}

// endOutage handles the next page of tenants and the next page of lanes that wait for a time.
func (s *leaderService) endOutage(ctx context.Context, q *peerv1.EndOutageRequest) (*peerv1.EndOutageResponse, error) {
	p, err := s.current(ctx, q.GetPartition())
	if err != nil {
		return nil, err
	}
	id, last, resp := repository.GroupID(q.GetGroup()), q.GetLast(), &peerv1.EndOutageResponse{}
	var holds []repository.TenantChange
	var repos []string
	err = p.View(func(m *repository.View) (err error) {
		progress, ok := m.GroupProgress(id)
		if !ok {
			return refusedNoGroup
		}
		resp.Before = cmp.Or(last.GetBefore(), progress.Index)
		if q.GetTenant() == "" && (last == nil || len(last.GetNextTenant()) > 0) {
			holds, resp.NextTenant, err = holdsToEnd(m, id, last.GetNextTenant())
		}
		if err == nil && (last == nil || len(last.GetNextLane()) > 0) {
			repos, resp.NextLane, err = freeRetries(m, id, q.GetTenant(), last.GetNextLane())
		}
		return err
	})
	if err == nil && len(holds) > 0 {
		err = propose(ctx, p, func(e *repository.EntryBuilder) {
			for i := range holds {
				e.AddTenantChange(&holds[i])
			}
		})
	}
	if err == nil && len(repos) > 0 {
		x := repository.Expedite{Group: id, Action: repository.EndBackoff, Before: resp.GetBefore(), Tag: rand.Uint64()}
		err = proposeExpedite(ctx, p, x, repos, &peerv1.ExpediteResponse{})
	}
	resp.Ended, resp.Done = len(holds)+len(repos) > 0, len(resp.GetNextTenant())+len(resp.GetNextLane()) == 0
	return resp, err
}

// holdsToEnd returns the commands that end the holds in a page of tenants. Unlike ResumeTenant, they keep an operator's pause.
func holdsToEnd(m *repository.View, id repository.GroupID, after []byte) (ends []repository.TenantChange, next []byte, err error) {
	tenants, err := m.TalliedTenants(id, string(after), lanesPerEntry)
	for i := 0; i < len(tenants) && err == nil; i++ {
		var x repository.Restraint
		if x, err = m.TenantRestraint(id, tenants[i]); x.Hold.Lasts(m.LogTime()) {
			end := repository.TenantHold{AtMs: max(m.LogTime(), x.Hold.AtMs+1)}
			ends = append(ends, repository.TenantChange{Group: id, Tenant: tenants[i], Action: repository.CopyHold, Hold: end})
		}
	}
	if len(tenants) == lanesPerEntry {
		next = []byte(tenants[lanesPerEntry-1])
	}
	return ends, next, err
}

// freeRetries returns the lanes in a page of the ready index that back off after a failure which was not their packet's fault.
func freeRetries(m *repository.View, id repository.GroupID, tenant string, after []byte) (repos []string, next []byte, err error) {
	g, _ := m.GroupByID(id)
	now := m.LogTime()
	lanes, next, _, err := m.ReadyLanesFrom(id, [...]int64{now + 1, now + 1, now + 1}, after, math.MaxInt64, lanesPerEntry, nil)
	for i := 0; i < len(lanes) && err == nil; i++ {
		var l repository.LaneDetail
		l, err = m.LaneDetail(id, []byte(lanes[i].Repo), now)
		if l.Next.RetryMs > now && l.Next.Failure.Blame != repository.BlamePacket && (tenant == "" || tenant == shownTenant(g.TenantOf(lanes[i].Repo, l.Tenant))) {
			repos = append(repos, lanes[i].Repo)
		}
	}
	return repos, next, err
}

// shownTenant returns the name by which a request names a stored tenant.
func shownTenant(name string) string {
	return cmp.Or(strings.ToValidUTF8(name, ""), wire.UnnamedTenant)
}

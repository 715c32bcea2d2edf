package groupcontrol

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

const (
	// A partition reads reposPerView repositories at a time, because Apply waits meanwhile, and maxReposRead for one answer.
	reposPerView, maxReposRead = 200, 20_000
	// A lane's packets and dead letters are counted in up to maxCountSteps steps of about recordsPerStep records.
	maxCountSteps, recordsPerStep = 16, 4096
)

// tenantCount describes a group's tenants in one partition.
type tenantCount struct {
	p       Partition
	g       repository.GroupConfig
	nowMs   int64
	tenants map[string]*waystationv1.Tenant // by the name in Fairness.TenantOf
	capped  bool
	// listsWaiting is true if the answer names the repositories in which packets wait.
	listsWaiting bool
}

// CountTenants implements peerv1.PeerServer.
func (c *Control) CountTenants(ctx context.Context, q *peerv1.CountTenantsRequest) (*peerv1.CountTenantsResponse, error) {
	resp, err := c.countTenantsLocally(ctx, q)
	return resp, api.GRPCError(err)
}

func (c *Control) countTenantsLocally(ctx context.Context, q *peerv1.CountTenantsRequest) (*peerv1.CountTenantsResponse, error) {
	p, err := c.leader.current(ctx, q.GetPartition())
	if err != nil {
		return nil, err
	}
	x := tenantCount{p: p, nowMs: c.cfg.NowMs(), tenants: map[string]*waystationv1.Tenant{}, listsWaiting: q.GetTenant() != ""}
	if err := x.begin(repository.GroupID(q.GetGroup()), q.GetTenant()); err != nil {
		return nil, err
	}
	if err := x.addLanes(q.GetTenant()); err != nil {
		return nil, err
	}
	for name, t := range x.tenants {
		if err := x.addTally(name, t); err != nil {
			return nil, err
		}
		why := c.cfg.WhyWaiting(repository.PartitionID(q.GetPartition()), x.g.ID, name)
		if why.OfTenant || t.GetWaiting() > 0 || x.g.Paused {
			t.Status = cmp.Or(limitStatus(x.g, t.GetName(), why, x.nowMs), t.GetStatus())
		}
	}
	list := slices.DeleteFunc(slices.SortedFunc(maps.Values(x.tenants), compareTenants), func(t *waystationv1.Tenant) bool { return q.GetTenant() == "" && isIdle(t) })
	return &peerv1.CountTenantsResponse{Tenants: list[:min(len(list), maxListed)], Capped: x.capped || len(list) > maxListed}, nil
}

func isIdle(t *waystationv1.Tenant) bool {
	return t.GetWaiting()+t.GetRunning()+t.GetDead() == 0 && !t.GetPaused() && !t.GetHeld() &&
		!slices.ContainsFunc(t.GetLimits(), func(u *waystationv1.LimitUse) bool { return u.GetUsed() > 0 })
}

func (x *tenantCount) of(name string) *waystationv1.Tenant {
	if x.tenants[name] == nil {
		x.tenants[name] = &waystationv1.Tenant{Name: strings.ToValidUTF8(name, ""), Weight: uint32(x.g.WeightOf(name))}
	}
	return x.tenants[name]
}

// begin reads the group's settings, and adds the tenants that must be described even if they have no packets.
func (x *tenantCount) begin(id repository.GroupID, only string) error {
	return x.p.View(func(m *repository.View) (err error) {
		var known bool
		if x.g, known = m.GroupByID(id); !known {
			return refusedNoGroup
		}
		names := []string{only}
		if only == "" {
			names, err = m.TalliedTenants(id, "", maxReposRead)
			x.capped = len(names) == maxReposRead
		}
		for _, name := range names {
			x.of(name)
		}
		return err
	})
}

func (x *tenantCount) addLanes(only string) (err error) {
	for read, after := 0, ""; err == nil && (read == 0 || after != ""); read += reposPerView {
		if read == maxReposRead {
			x.capped = true
			break
		}
		var repos []string
		err = x.p.View(func(m *repository.View) (err error) {
			repos, after, err = m.TenantLanes(x.g.ID, only, after, reposPerView)
			return err
		})
		for i := 0; i < len(repos) && err == nil; i++ {
			err = x.addLane(repos[i])
		}
	}
	return err
}

func (x *tenantCount) addLane(repo string) error {
	l, err := x.readLane(repo)
	if err != nil {
		return err
	}
	lane := &waystationv1.Tenant{Running: min(uint64(l.Token), 1), Dead: l.Count.Dead, OldestAcceptedAt: wire.TimestampOf(l.Next.AcceptedMs)}
	if lane.Waiting = l.Count.Waiting - min(lane.GetRunning(), l.Count.Waiting); l.Count.Dead > 0 {
		lane.DeadRepos = []string{namespace.Plain(repo)}
	}
	if x.listsWaiting && lane.GetWaiting() > 0 {
		lane.WaitingRepos = []*waystationv1.WaitingRepository{{
			RepoId: namespace.Plain(repo), Sequence: uint64(l.Next.Seq), AcceptedAt: lane.GetOldestAcceptedAt(), Running: lane.GetRunning() > 0, Waiting: lane.GetWaiting(),
		}}
	}
	failure, seq := l.Next.Failure, l.Next.Seq
	if n := len(l.DeadLetter.Failures); failure.AtMs == 0 && n > 0 {
		failure, seq = l.DeadLetter.Failures[n-1], l.DeadLetter.Seq
	}
	if failure.AtMs != 0 {
		lane.LastFailure = &waystationv1.TenantFailure{RepoId: namespace.Plain(repo), Sequence: uint64(seq), At: wire.TimestampOf(failure.AtMs), Error: failure.Error}
	}
	tenant := x.of(x.g.TenantOf(repo, l.Tenant))
	if l.Token == 0 && l.Next.RetryMs > x.nowMs {
		s := diagnosis.OfTenantsBackoff(namespace.Plain(x.g.Name), cmp.Or(tenant.GetName(), wire.UnnamedTenant), &l.Next)
		lane.Status = &waystationv1.LaneStatus{Reason: string(s.Reason), Text: s.Text, Until: wire.TimestampOf(s.UntilMs), Remedy: s.Remedy}
	}
	addTenant(tenant, lane)
	return nil
}

func (x *tenantCount) readLane(repo string) (l repository.LaneDetail, err error) {
	err = x.p.View(func(m *repository.View) (err error) {
		l, err = m.LaneDetail(x.g.ID, []byte(repo), x.nowMs)
		return err
	})
	for step := 0; err == nil && (!l.Count.WaitingDone() || !l.Count.DeadDone()); step++ {
		if step == maxCountSteps {
			x.capped = true
			break
		}
		err = x.p.View(func(m *repository.View) error { return m.Count(&l.Count, recordsPerStep) })
	}
	return l, err
}

func (x *tenantCount) addTally(name string, t *waystationv1.Tenant) error {
	return x.p.View(func(m *repository.View) error {
		r, err := m.TenantRestraint(x.g.ID, name)
		if err != nil {
			return err
		}
		use, err := m.TenantUse(x.g.ID, name, x.nowMs)
		t.Paused, t.Held, t.Limits = r.Paused, r.Hold.Lasts(x.nowMs), describeUse(x.g.LimitsOf(name), &use, x.nowMs)
		return err
	})
}

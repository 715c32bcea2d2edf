package groupcontrol

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

var refusedUnnamed = refuse.Invalid("tenant", "the repositories that name no tenant cannot be paused or purged as one: pause the group, or purge them by their names")

// PauseTenant stops a tenant's deliveries.
func (c *Control) PauseTenant(ctx context.Context, q *waystationv1.PauseTenantRequest) (*waystationv1.PauseTenantResponse, error) {
	if q.GetTenant() == wire.UnnamedTenant {
		return nil, refusedUnnamed
	}
	return &waystationv1.PauseTenantResponse{}, c.changeTenant(ctx, q.GetGroup(), q.GetTenant(), repository.PauseTenant)
}

// ResumeTenant ends a tenant's pause and hold, and the back-offs of its free retries.
func (c *Control) ResumeTenant(ctx context.Context, q *waystationv1.ResumeTenantRequest) (*waystationv1.ResumeTenantResponse, error) {
	return &waystationv1.ResumeTenantResponse{}, c.changeTenant(ctx, q.GetGroup(), q.GetTenant(), repository.ResumeTenant)
}

// ResetTenant empties the windows of a tenant's limits.
func (c *Control) ResetTenant(ctx context.Context, q *waystationv1.ResetTenantRequest) (*waystationv1.ResetTenantResponse, error) {
	return &waystationv1.ResetTenantResponse{}, c.changeTenant(ctx, q.GetGroup(), q.GetTenant(), repository.ResetTenant)
}

// recheckOnly is the action of a second round. A tenant's use is the sum over all partitions, so its packets can continue only after the first.
const recheckOnly repository.TenantAction = 0

func (c *Control) changeTenant(ctx context.Context, group, tenant string, action repository.TenantAction) error {
	id, err := c.groupOfTenant(ctx, group, tenant)
	if err == nil {
		err = c.changeTenantEverywhere(ctx, id, tenant, action)
	}
	if err == nil {
		err = c.changeTenantEverywhere(ctx, id, tenant, recheckOnly)
	}
	if err == nil && action == repository.ResumeTenant {
		_, err = c.FreeDelayed(ctx, id, tenant)
	}
	return err
}

func (c *Control) changeTenantEverywhere(ctx context.Context, id repository.GroupID, tenant string, action repository.TenantAction) error {
	_, err := inAllPartitions(ctx, c, "did not confirm", "the change may take effect in some partitions: repeat the request",
		func(ctx context.Context, p repository.PartitionID) (*peerv1.ChangeTenantResponse, error) {
			q := &peerv1.ChangeTenantRequest{Partition: uint32(p), Group: uint32(id), Tenant: tenant, Action: uint32(action)}
			return callLeader(ctx, c, q, peerv1.Peer_ChangeTenant_FullMethodName, c.changeTenantLocally)
		})
	return err
}

// ChangeTenant implements peerv1.PeerServer.
func (c *Control) ChangeTenant(ctx context.Context, q *peerv1.ChangeTenantRequest) (*peerv1.ChangeTenantResponse, error) {
	resp, err := c.changeTenantLocally(ctx, q)
	return resp, api.GRPCError(err)
}

func (c *Control) changeTenantLocally(ctx context.Context, q *peerv1.ChangeTenantRequest) (*peerv1.ChangeTenantResponse, error) {
	x := &repository.TenantChange{Group: repository.GroupID(q.GetGroup()), Tenant: q.GetTenant(), Action: repository.TenantAction(q.GetAction())}
	if q.GetAction() > uint32(repository.ResetTenant) || x.Action == repository.CopyHold {
		return nil, refuse.Invalid("action", "is unknown")
	}
	p, err := c.leader.withTenants(ctx, q.GetPartition(), x.Group)
	switch {
	case err != nil:
	case x.Action == recheckOnly:
		c.cfg.RecheckTenants(x.Group)
	default:
		err = proposeTenantChange(ctx, p, x)
	}
	return &peerv1.ChangeTenantResponse{}, err
}

// proposeTenantChange also resumes or resets the tenants that are only shown under the given name, because their stored names are
// not UTF-8. These are the tenant of the repositories that name none, and names that were cut within a character.
func proposeTenantChange(ctx context.Context, p Partition, x *repository.TenantChange) (err error) {
	var others []string
	if x.Action != repository.PauseTenant {
		err = p.View(func(m *repository.View) (err error) {
			others, err = m.TalliedTenants(x.Group, "", maxReposRead)
			return err
		})
	}
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(name string) bool {
		return name == x.Tenant || shownTenant(name) != x.Tenant
	})
	return propose(ctx, p, func(e *repository.EntryBuilder) {
		for _, name := range append(others, x.Tenant) {
			e.AddTenantChange(&repository.TenantChange{Group: x.Group, Tenant: name, Action: x.Action})
		}
	})
}

// withTenants returns a partition that this node leads, if Apply would obey a command about the group's tenants there.
func (s *leaderService) withTenants(ctx context.Context, partition uint32, id repository.GroupID) (Partition, error) {
	p, err := s.current(ctx, partition)
	if err != nil {
		return nil, err
	}
	return p, p.View(func(m *repository.View) error {
		if g, _ := m.GroupByID(id); g.FairBy == "" {
			return refusedNoGroup
		}
		return nil
	})
}

func propose(ctx context.Context, p Partition, add func(*repository.EntryBuilder)) error {
	return cadence.Await(ctx, func(done func(error)) {
		p.Command(add, func(res *repository.Results, err error) {
			if err == nil && res.Void {
				err = refuse.NotLeader
			}
			done(err)
		})
	})
}

// PurgeTenant counts a tenant's packets, or removes those up to the mark of an earlier count.
func (c *Control) PurgeTenant(ctx context.Context, q *waystationv1.PurgeTenantRequest) (*waystationv1.PurgeTenantResponse, error) {
	if q.GetTenant() == wire.UnnamedTenant {
		return nil, refusedUnnamed
	}
	id, err := c.groupOfTenant(ctx, q.GetGroup(), q.GetTenant())
	if err != nil {
		return nil, err
	}
	salt := c.cfg.Cluster + "/" + q.GetTenant() // so that the mark purges neither another tenant nor the group
	if q.GetMark() != "" {
		then, err := c.checkMark(ctx, id, q.GetMark(), salt)
		if err != nil {
			return nil, err
		}
		return &waystationv1.PurgeTenantResponse{Packets: then.packets, AtLeast: then.counting, Mark: q.GetMark(), Purged: true}, c.purgeLanes(ctx, q.GetTenant(), then)
	}
	now, err := c.count(ctx, id)
	if err != nil {
		return nil, err
	}
	list, capped, err := c.countTenants(ctx, id, q.GetTenant())
	if err != nil {
		return nil, err
	}
	now.packets, now.counting = list[0].GetWaiting()+list[0].GetRunning(), capped
	return &waystationv1.PurgeTenantResponse{Packets: now.packets, AtLeast: capped, Mark: now.encode(salt)}, nil
}

func (c *Control) purgeLanes(ctx context.Context, tenant string, counted *count) error {
	remedy := "some packets may be gone: repeat the purge with the same mark"
	_, err := inAllPartitions(ctx, c, "did not confirm", remedy, func(ctx context.Context, p repository.PartitionID) (*peerv1.PurgeLanesResponse, error) {
		at := counted.positionOf(p, c.cfg.Layout().Initial)
		q := &peerv1.PurgeLanesRequest{Partition: uint32(p), Group: uint32(counted.group), Tenant: tenant, Index: at.index, AtMs: at.timeMs}
		return callLeader(ctx, c, q, peerv1.Peer_PurgeLanes_FullMethodName, c.leader.purgeLanes)
	})
	return err
}

// PurgeLanes implements peerv1.PeerServer.
func (c *Control) PurgeLanes(ctx context.Context, q *peerv1.PurgeLanesRequest) (*peerv1.PurgeLanesResponse, error) {
	resp, err := c.leader.purgeLanes(ctx, q)
	return resp, api.GRPCError(err)
}

// purgeLanes stores the mark of a tenant's purge. Each attempt stores its own, which then finds nothing left to remove.
func (s *leaderService) purgeLanes(ctx context.Context, q *peerv1.PurgeLanesRequest) (*peerv1.PurgeLanesResponse, error) {
	mark := &repository.Mark{Group: repository.GroupID(q.GetGroup()), Kind: repository.MarkPurge, Index: q.GetIndex(), AtMs: q.GetAtMs()}
	p, err := s.withTenants(ctx, q.GetPartition(), mark.Group)
	if err != nil {
		return nil, err
	}
	if q.GetTenant() == "" {
		return nil, refuse.Invalid("tenant", "is missing") // the mark would purge the whole group
	}
	mark.Request, mark.Scope.Tenant = rand.Uint64(), q.GetTenant()
	return &peerv1.PurgeLanesResponse{Done: true}, storeMark(ctx, p, mark)
}

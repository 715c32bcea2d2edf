package fair

import (
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

// Preview is a lane's state just before its grant is requested.
type Preview struct {
	MixedPriorities bool // packets of several priorities wait
	Waiting         int  // an upper bound of the waiting packets; 0: the lane is leased or empty
	ReadyMs         int64
	Matched         bool   // a packet of the lane matched the group's variant
	Restrained      string // the lane's tenant if it is held or paused
	Err             error
	tried           bool   // its next packet was granted before
	tenant          string // see LaneInfo.Tenant
}

// IsReady reports whether the lane has a packet to grant.
func (x *Preview) IsReady(nowMs int64) bool {
	return x.Err == nil && x.Waiting > 0 && x.ReadyMs <= nowMs
}

// ReadPreview returns a lane's Preview.
func ReadPreview(m *repository.View, id repository.GroupID, repo string, nowMs int64) Preview {
	info, err := m.Lane(id, nocopy.Bytes(repo))
	if err != nil || info.Token != 0 || !info.Waiting {
		return Preview{Err: err}
	}
	most, err := mostWaiting(m, repo, &info)
	if err != nil {
		return Preview{Err: err}
	}
	restrained, err := m.RestrainedTenant(id, repo, info.Tenant, nowMs)
	return Preview{
		Waiting: int(most), ReadyMs: info.ReadyMs, MixedPriorities: info.MixedPriorities, Matched: info.Matched,
		tried: info.HeadSeq != 0, tenant: info.Tenant, Restrained: restrained, Err: err,
	}
}

// mostWaiting returns an upper bound of a lane's unfinished packets of one priority. It is at least 1.
func mostWaiting(m *repository.View, name string, info *repository.LaneInfo) (uint64, error) {
	repo, _, err := m.Repo(nocopy.Bytes(name))
	most := uint64(1)
	for r, n := range repo.Counts { // these counts include packets that only other groups still need
		most = max(most, min(n, uint64(repo.Head-min(repo.Head, info.Cursors[r]))))
	}
	return min(most, 1<<20), err
}

// Head is the packet that a lane's next grant starts with.
type Head struct {
	Seq        repository.Seq // 0 if the lane has no packet to grant
	Cost       uint32         // 0 if the group has no budget
	overBudget bool           // the packet exceeds the budget; it becomes a dead letter and needs no share
	tenant     string         // empty if the group has no tenants
	stopped    bool           // the tenant is paused or held; a round will park it, so the packet needs no share
}

// tenantCost returns how much room the packet needs in its tenant's budget.
func (h *Head) tenantCost() uint64 {
	if h.overBudget {
		return 1
	}
	return uint64(max(h.Cost, 1))
}

func readHead(replica Replica, id repository.GroupID, repo string, inTurn bool, nowMs int64) (head Head, err error) {
	var ref repository.Ref
	var budget uint64
	err = replica.View(func(m *repository.View) error {
		c, _ := m.GroupByID(id)
		info, err := m.Lane(id, nocopy.Bytes(repo))
		if err != nil {
			return err
		}
		head.tenant = c.TenantOf(repo, info.Tenant)
		restraint, err := m.TenantRestraint(id, head.tenant)
		if err != nil {
			return err
		}
		if head.stopped = restraint.Stops(nowMs); c.Counts(repository.ResourceCost) {
			budget = c.MaxCost(head.tenant)
		}
		next, err := m.NextToGrant(id, nocopy.Bytes(repo), inTurn, nowMs)
		head.Seq, ref = next.Seq, next.Ref
		return err
	})
	if err == nil && head.Seq != 0 && budget != 0 {
		head.Cost = replica.Cost(ref)
		head.overBudget = uint64(head.Cost) > budget
	}
	return head, err
}

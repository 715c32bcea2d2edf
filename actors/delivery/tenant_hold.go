package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// holdCopyTimeout covers an election. A partition that misses a tenant's hold starts its own after its next failure, and one that misses
// the hold's end finds it with its next finished packet.
const holdCopyTimeout = 10 * time.Second

// copyTenantHold sends a hold, or its end, from the partition that has applied it to all others. It does not block.
func (pl *partitionLeader) copyTenantHold(x *repository.TenantChange) {
	d := pl.service
	d.spawn(func() {
		ctx, cancel := context.WithTimeout(d.ctx, holdCopyTimeout)
		defer cancel()
		others := slices.DeleteFunc(slices.Collect(d.layout().Live()), func(id repository.PartitionID) bool { return id == pl.id })
		parallel.Each(others, func(id repository.PartitionID) (err error) {
			q := &peerv1.CopyTenantHoldRequest{Partition: uint32(id), Group: uint32(x.Group), Tenant: []byte(x.Tenant), AtMs: x.Hold.AtMs, UntilMs: x.Hold.UntilMs}
			for again := true; again; again = err != nil && cadence.Sleep(ctx, refuse.RetrySoon) {
				_, err = callLeader(ctx, d, id, peerv1.Peer_CopyTenantHold_FullMethodName, q, d.CopyTenantHold)
			}
			return err
		})
	})
}

// CopyTenantHold implements peerv1.PeerServer.
func (d *Service) CopyTenantHold(ctx context.Context, q *peerv1.CopyTenantHoldRequest) (*peerv1.CopyTenantHoldResponse, error) {
	if !d.isLive(q.GetPartition()) {
		return nil, refuse.NotLeader
	}
	x := &repository.TenantChange{
		Group: repository.GroupID(q.GetGroup()), Tenant: string(q.GetTenant()), Action: repository.CopyHold,
		Hold: repository.TenantHold{AtMs: q.GetAtMs(), UntilMs: q.GetUntilMs()},
	}
	pl := d.leaders.Get(repository.PartitionID(q.GetPartition()))
	return &peerv1.CopyTenantHoldResponse{}, pl.await(ctx, func(e *repository.EntryBuilder) { e.AddTenantChange(x) })
}

// RecheckTenants lets a group's waiting tenants try again at once, because an operator has resumed one or reset its limits.
func (d *Service) RecheckTenants(id repository.GroupID) {
	if g := d.knownGroup(id); g != nil {
		g.schedule(g.scheduler.RecheckTenants)
	}
}

package groupcontrol

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/shell"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

const defaultListed, maxListed, maxDeadRepos, maxWaitingRepos = 100, 1000, 20, 50

// ListTenants returns the tenants that are stopped or have the most waiting packets.
func (c *Control) ListTenants(ctx context.Context, q *waystationv1.ListTenantsRequest) (*waystationv1.ListTenantsResponse, error) {
	if q.GetLimit() > maxListed {
		return nil, refuse.Invalid("limit", "must be at most 1,000")
	}
	g, err := c.groupWithTenants(ctx, q.GetGroup())
	if err != nil {
		return nil, err
	}
	list, capped, err := c.countTenants(ctx, g.ID, "")
	return &waystationv1.ListTenantsResponse{Tenants: list[:min(len(list), int(cmp.Or(q.GetLimit(), defaultListed)))], Total: uint32(len(list)), Capped: capped}, err
}

// GetTenant describes one tenant.
func (c *Control) GetTenant(ctx context.Context, q *waystationv1.GetTenantRequest) (*waystationv1.GetTenantResponse, error) {
	id, err := c.groupOfTenant(ctx, q.GetGroup(), q.GetTenant())
	if err != nil {
		return nil, err
	}
	list, capped, err := c.countTenants(ctx, id, q.GetTenant())
	if err != nil {
		return nil, err
	}
	return &waystationv1.GetTenantResponse{Tenant: list[0], Capped: capped}, nil
}

func (c *Control) groupWithTenants(ctx context.Context, name string) (repository.GroupConfig, error) {
	id, err := c.cfg.Group(ctx, name)
	if err != nil {
		return repository.GroupConfig{}, err
	}
	g := c.cfg.Settings(id)
	if g.FairBy == "" {
		return g, refuse.Invalid("group", "has no tenants: say who they are with `group set "+shell.Quote(name)+" --fair-by owner`")
	}
	return g, nil
}

// groupOfTenant returns the id of a group that can have this tenant.
func (c *Control) groupOfTenant(ctx context.Context, group, tenant string) (repository.GroupID, error) {
	g, err := c.groupWithTenants(ctx, group)
	switch {
	case err != nil:
		return 0, err
	case tenant == "" || len(tenant) > repository.MaxTenantBytes || !utf8.ValidString(tenant):
		return 0, refuse.Invalid("tenant", "must be a name of 1 to 128 bytes of UTF-8, as `tenant list` shows it")
	case g.FairBy == "owner" && strings.Contains(tenant, "/"):
		return 0, refuse.Invalid("tenant", "must not contain a /: with fair_by owner, a tenant is the part of a repository's name before the first /")
	case g.FairBy == "owner" && !norm.NFC.IsNormalString(tenant):
		return 0, refuse.Invalid("tenant", "must be in Unicode's form NFC, in which repositories are stored: copy the name from `tenant list`")
	}
	return g.ID, nil
}

// countTenants adds up all partitions' answers about one tenant, or about all if the name is empty.
func (c *Control) countTenants(ctx context.Context, id repository.GroupID, name string) (list []*waystationv1.Tenant, capped bool, err error) {
	answers, err := inAllPartitions(ctx, c, "did not answer", "see `status`, and try again", func(ctx context.Context, p repository.PartitionID) (*peerv1.CountTenantsResponse, error) {
		q := &peerv1.CountTenantsRequest{Partition: uint32(p), Group: uint32(id), Tenant: name}
		return callLeader(ctx, c, q, peerv1.Peer_CountTenants_FullMethodName, c.countTenantsLocally)
	})
	if err != nil {
		return nil, false, err
	}
	sums := map[string]*waystationv1.Tenant{}
	for _, a := range answers {
		capped = capped || a.value.GetCapped()
		for _, x := range a.value.GetTenants() {
			if sum := sums[x.GetName()]; sum != nil {
				addTenant(sum, x)
			} else {
				sums[x.GetName()] = x
			}
		}
	}
	caller := access.FromContext(ctx)
	for _, x := range sums {
		if f := x.GetLastFailure(); f != nil && (!caller.Has(access.Read) || !caller.Reaches(f.GetRepoId())) { // an error may quote its packet
			f.Error = ""
		}
		completeRemedy(ctx, x.GetStatus())
	}
	return slices.SortedFunc(maps.Values(sums), compareTenants), capped, nil
}

func addTenant(sum, x *waystationv1.Tenant) {
	sum.Waiting, sum.Running, sum.Dead = sum.GetWaiting()+x.GetWaiting(), sum.GetRunning()+x.GetRunning(), sum.GetDead()+x.GetDead()
	sum.Paused, sum.Held = sum.GetPaused() || x.GetPaused(), sum.GetHeld() || x.GetHeld()
	sum.OldestAcceptedAt, sum.Limits = earlier(sum.GetOldestAcceptedAt(), x.GetOldestAcceptedAt()), addUse(sum.GetLimits(), x.GetLimits())
	if outranks(x.GetStatus(), sum.GetStatus()) {
		sum.Status = x.GetStatus()
	}
	if timeOf(x.GetLastFailure()).After(timeOf(sum.GetLastFailure())) {
		sum.LastFailure = x.GetLastFailure()
	}
	sum.DeadRepos = append(sum.DeadRepos, x.GetDeadRepos()[:min(len(x.GetDeadRepos()), maxDeadRepos-len(sum.GetDeadRepos()))]...)
	for _, r := range x.GetWaitingRepos() {
		at, _ := slices.BinarySearchFunc(sum.GetWaitingRepos(), r, compareWaiting)
		list := slices.Insert(sum.GetWaitingRepos(), at, r)
		sum.WaitingRepos = list[:min(len(list), maxWaitingRepos)]
	}
}

// outranks reports whether a tenant shows the status a in place of b. Either may be nil. A limit, hold or pause delays all of the
// tenant's packets, so it outranks a back-off. Otherwise the longer wait is shown.
func outranks(a, b *waystationv1.LaneStatus) bool {
	if a == nil || b == nil {
		return b == nil
	}
	if backsOff := b.GetReason() == string(diagnosis.Backoff); backsOff != (a.GetReason() == string(diagnosis.Backoff)) {
		return backsOff
	}
	return a.GetUntil().AsTime().After(b.GetUntil().AsTime())
}

func compareWaiting(a, b *waystationv1.WaitingRepository) int {
	return cmp.Or(a.GetAcceptedAt().AsTime().Compare(b.GetAcceptedAt().AsTime()), cmp.Compare(a.GetRepoId(), b.GetRepoId()))
}

func timeOf(f *waystationv1.TenantFailure) time.Time { return f.GetAt().AsTime() }

// compareTenants puts the tenants first that need attention most.
func compareTenants(a, b *waystationv1.Tenant) int {
	if stopped := a.GetPaused() || a.GetHeld(); stopped != (b.GetPaused() || b.GetHeld()) {
		if stopped {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(b.GetWaiting(), a.GetWaiting()), cmp.Compare(b.GetDead(), a.GetDead()), cmp.Compare(a.GetName(), b.GetName()))
}

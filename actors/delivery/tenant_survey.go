package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

const (
	// surveyTimeout limits a call to another leader. The workers' credit for the round's grants is blocked meanwhile.
	surveyTimeout = time.Second
	// surveyPatience is how long tenants with limits wait for a partition without a leader. It covers an election.
	// Afterwards this node's own replica of the partition is counted, or nothing if there is none.
	surveyPatience = 5 * time.Second
)

// tenantReport is what some partitions know about one tenant.
type tenantReport struct {
	use        repository.Use
	claims     []lease.TenantClaim
	holds      uint64 // this field and the next are the highest values of any node; see trial.go
	trialRanks [lease.TrialRules]uint64
}

// tenantSurvey asks the leaders of all partitions about a group's tenants. It is not safe for concurrent use.
type tenantSurvey struct {
	g *consumerGroup
	// byNode has the partitions for which each other node answered in the last round. These nodes are asked at the same time.
	byNode [][]uint32
	// missingSince has the time since which each missing partition has not answered.
	missingSince map[uint32]time.Duration
	// changed is as in peerv1.TenantUseRequest.
	changed [][]byte
}

func newTenantSurvey(g *consumerGroup) *tenantSurvey {
	return &tenantSurvey{g: g, missingSince: map[uint32]time.Duration{}}
}

// ask returns a report for each tenant, without the claims that are being judged. complete is false if a partition is missing.
// heldUntilMs is as in peerv1.TenantUseRequest, and may be nil.
func (s *tenantSurvey) ask(tenants []string, heldUntilMs []int64, judged map[*tenantClaim]bool) (reports []tenantReport, complete bool) {
	d := s.g.service
	layout := d.layout() // one layout for the whole round, so that each range of hashes counts exactly once
	reports, open := make([]tenantReport, len(tenants)), make([]uint32, 0, layout.Count())
	for id := range layout.Live() {
		open = append(open, uint32(id))
	}
	add := func(x *peerv1.TenantUseResponse) {
		open = slices.DeleteFunc(open, func(p uint32) bool { return slices.Contains(x.GetPartitions(), p) })
		for i, t := range x.GetTenants() {
			reports[i].add(t)
		}
	}
	add(d.reportTenants(s.g.id, d.serving(open), tenants, heldUntilMs, judged))
	known := slices.DeleteFunc(s.byNode, func(list []uint32) bool {
		return slices.ContainsFunc(list, func(p uint32) bool { return !slices.Contains(open, p) })
	})
	s.byNode = nil
	addRemote := func(x *peerv1.TenantUseResponse) {
		if len(x.GetPartitions()) > 0 && len(x.GetTenants()) == len(tenants) {
			s.byNode = append(s.byNode, x.GetPartitions())
			add(x)
		}
	}
	ctx, cancel := context.WithTimeout(d.ctx, surveyTimeout)
	defer cancel()
	for _, x := range parallel.Each(known, func(list []uint32) *peerv1.TenantUseResponse { return s.call(ctx, list[0], list, tenants, heldUntilMs) }) {
		addRemote(x)
	}
	for _, p := range slices.Clone(open) {
		if slices.Contains(open, p) {
			addRemote(s.call(ctx, p, open, tenants, heldUntilMs))
		}
	}
	if complete = s.hasGivenUpOn(open); complete && len(open) > 0 {
		add(d.reportTenants(s.g.id, d.localReplicas(layout, open), tenants, heldUntilMs, judged))
	}
	return reports, complete
}

// localReplicas returns the replicas on this node that stand in for partitions without a leader. Until the children of
// a split are complete here, the parent stands in for the lower child, which inherits the charges of all ended leases.
func (d *Service) localReplicas(layout partition.Layout, missing []uint32) (list []uint32) {
	for _, p := range missing {
		id := repository.PartitionID(p)
		if parent, ok := layout.Parent(id); ok && layout.Children(parent)[0] == id && repository.Read(d.leaders.Get(id).partition, (*repository.View).Applied) == 0 {
			id = parent
		}
		list = append(list, uint32(id))
	}
	return list
}

// call asks the leader of partition p about those of the listed partitions that it leads. It returns nil if there is no answer.
func (s *tenantSurvey) call(ctx context.Context, p uint32, partitions []uint32, tenants []string, heldUntilMs []int64) *peerv1.TenantUseResponse {
	d := s.g.service
	if d.cfg.CallLeader == nil {
		return nil
	}
	q, out := &peerv1.TenantUseRequest{Group: uint32(s.g.id), Partitions: partitions, HeldUntilMs: heldUntilMs, Changed: s.changed}, &peerv1.TenantUseResponse{}
	for _, tenant := range tenants {
		q.Tenants = append(q.Tenants, []byte(tenant))
	}
	if _, err := d.cfg.CallLeader(ctx, repository.PartitionID(p), peerv1.Peer_TenantUse_FullMethodName, q, out); err != nil {
		return nil
	}
	return out
}

// hasGivenUpOn records which partitions are missing, and reports whether each has been missing for too long.
func (s *tenantSurvey) hasGivenUpOn(missing []uint32) bool {
	now, before, all := s.g.service.mono(), s.missingSince, true
	s.missingSince = map[uint32]time.Duration{}
	for _, p := range missing {
		since, ok := before[p]
		if !ok {
			since = now
		}
		s.missingSince[p], all = since, all && now-since >= surveyPatience
	}
	return all
}

func (r *tenantReport) add(x *peerv1.TenantUse) {
	var use repository.Use
	copy(use.Used[:], x.GetUsed())
	copy(use.FreesInMs[:], x.GetFreesInMs())
	for e := x.GetExpiries(); len(e) >= 3; e = e[3:] {
		use.Expiries = append(use.Expiries, repository.Expiry{Resource: repository.Resource(e[0]), InMs: e[1], Amount: e[2]})
	}
	r.use.Add(&use)
	r.holds = max(r.holds, x.GetHolds())
	for rule, rank := range x.GetTrialRanks()[:min(len(x.GetTrialRanks()), lease.TrialRules)] {
		r.trialRanks[rule] = max(r.trialRanks[rule], rank)
	}
	for _, c := range x.GetClaims() {
		r.claims = append(r.claims, lease.TenantClaim{Urgency: c.GetUrgency(), Priority: repository.Priority(c.GetPriority() % repository.Priorities), Cost: c.GetCost()})
	}
}

// TenantUse implements peerv1.PeerServer.
func (d *Service) TenantUse(_ context.Context, q *peerv1.TenantUseRequest) (*peerv1.TenantUseResponse, error) {
	if g := d.knownGroup(repository.GroupID(q.GetGroup())); g != nil {
		for _, tenant := range q.GetChanged() {
			g.gate.recheckTenant(string(tenant))
		}
	}
	var tenants []string
	for _, tenant := range q.GetTenants() {
		tenants = append(tenants, string(tenant))
	}
	return d.reportTenants(repository.GroupID(q.GetGroup()), d.serving(q.GetPartitions()), tenants, q.GetHeldUntilMs(), nil), nil
}

// serving returns those of the partitions that this node leads. It has then applied all grants of their earlier leaders.
func (d *Service) serving(partitions []uint32) []uint32 {
	return slices.DeleteFunc(slices.Clone(partitions), func(p uint32) bool { return !d.isLive(p) || !d.leaders.Get(repository.PartitionID(p)).isServing() })
}

// reportTenants reads the claims and the tallies of this node's replicas. It reads the claims first, because a claim
// ends only after its grant is in the tally. An unreadable tally counts as empty; its partition cannot grant either.
func (d *Service) reportTenants(
	id repository.GroupID, partitions []uint32, tenants []string, heldUntilMs []int64, except map[*tenantClaim]bool,
) *peerv1.TenantUseResponse {
	out, g := &peerv1.TenantUseResponse{Partitions: partitions}, d.knownGroup(id)
	for i, tenant := range tenants {
		x := &peerv1.TenantUse{}
		if g != nil {
			if i < len(heldUntilMs) && heldUntilMs[i] != 0 {
				g.trialOffer(tenant, heldUntilMs[i]).report(x)
			}
			x.Claims = g.gate.claimsOf(tenant, partitions, except)
		}
		var sum repository.Use
		for _, p := range partitions {
			_ = d.leaders.Get(repository.PartitionID(p)).partition.View(func(m *repository.View) error {
				use, err := m.TenantUse(id, tenant, d.cfg.NowMs())
				sum.Add(&use)
				return err
			})
		}
		x.Used, x.FreesInMs = sum.Used[:], sum.FreesInMs[:]
		for _, e := range sum.Expiries {
			x.Expiries = append(x.Expiries, uint64(e.Resource), e.InMs, e.Amount)
		}
		out.Tenants = append(out.Tenants, x)
	}
	return out
}

// claimsOf returns a tenant's announced and parked claims in the given partitions.
func (t *tenantGate) claimsOf(tenant string, partitions []uint32, except map[*tenantClaim]bool) (list []*peerv1.TenantClaim) {
	now := t.g.service.mono()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.claims[tenant] {
		waits := c.op == nil && !c.unparked && t.g.windows.Load(c.leader.id) == c.w
		if except[c] || !waits && !c.announced || !slices.Contains(partitions, uint32(c.leader.id)) {
			continue
		}
		x := c.at(now)
		if c.announced {
			x.Urgency = lease.Announced
		}
		list = append(list, &peerv1.TenantClaim{Urgency: x.Urgency, Priority: uint32(x.Priority), Cost: x.Cost})
	}
	return list
}

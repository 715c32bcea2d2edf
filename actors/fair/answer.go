package fair

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Answer is a node's answer to a Round, while it is being built. It copies the claims first and reads the tallies afterwards. A
// claim ends only once its grant is in the tally, so in this order no grant is missed.
type Answer struct {
	q      *peerv1.TenantUseRequest
	out    *peerv1.TenantUseResponse
	trials []trialSearch
}

// BeginAnswer starts the answer for some partitions. The caller then calls Read and End. own is true if the request is from this
// Scheduler's Round. The Scheduler is nil if the group has had no worker on this node.
func (s *Scheduler) BeginAnswer(q *peerv1.TenantUseRequest, partitions []uint32, own bool, now Time) *Answer {
	a := &Answer{q: q, out: &peerv1.TenantUseResponse{Partitions: partitions}}
	for i, tenant := range q.GetTenants() {
		x := &peerv1.TenantUse{}
		if a.out.Tenants = append(a.out.Tenants, x); s == nil {
			continue
		}
		for _, c := range s.gate.claims[string(tenant)] {
			if (c.announced || c.isParked()) && (!own || !c.inRound) && slices.Contains(partitions, uint32(c.w.partition)) {
				y := c.toTenantClaim(now)
				if c.announced {
					y.Urgency = Announced
				}
				x.Claims = append(x.Claims, &peerv1.TenantClaim{Urgency: y.Urgency, Priority: uint32(y.Priority), Cost: y.Cost})
			}
		}
		if i < len(q.GetHeldUntilMs()) && q.GetHeldUntilMs()[i] != 0 {
			a.trials = append(a.trials, s.beginSearch(string(tenant), q.GetHeldUntilMs()[i], x, now))
		}
	}
	for i := 0; s != nil && !own && i < len(q.GetChanged()); i++ {
		s.gate.recheckTenant(string(q.GetChanged()[i]), now)
	}
	if s != nil {
		s.receiveNotice(q.GetNotice())
	}
	return a
}

// Read adds the tallies of the partitions. An unreadable tally counts as empty: its partition cannot grant either.
func (a *Answer) Read(replicaOf func(repository.PartitionID) repository.Viewer, nowMs int64) {
	id := repository.GroupID(a.q.GetGroup())
	for i, x := range a.out.GetTenants() {
		var sum repository.Use
		for _, p := range a.out.GetPartitions() {
			_ = replicaOf(repository.PartitionID(p)).View(func(m *repository.View) error {
				use, err := m.TenantUse(id, string(a.q.GetTenants()[i]), nowMs)
				sum.Add(&use)
				return err
			})
		}
		x.Used, x.FreesInMs = sum.Used[:], sum.FreesInMs[:]
		for _, e := range sum.Expiries {
			x.Expiries = append(x.Expiries, uint64(e.Resource), e.InMs, e.Amount)
		}
	}
	for i := range a.trials {
		a.trials[i].read(nowMs)
	}
}

// End returns the answer. It needs the Scheduler's lock.
func (a *Answer) End() *peerv1.TenantUseResponse {
	for i := range a.trials {
		a.trials[i].end()
	}
	return a.out
}

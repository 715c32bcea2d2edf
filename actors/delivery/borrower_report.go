package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

const (
	// reportEvery is the least time between two reports, unless the request changes anyway.
	reportEvery = 100 * time.Millisecond
	// reportedLeases is the most leased lanes that one report reads. Further leases count as those of the group, without a backlog.
	reportedLeases = 256
)

// sharesWindows reports whether the group divides a rate limit or a budget among its tenants, or shares a limit with other groups.
func sharesWindows(c *repository.GroupConfig) bool {
	return c.Shared != nil || c.FairBy != "" && (c.Counts(repository.ResourcePackets) || c.Counts(repository.ResourceCost))
}

// count records a grant for the next report.
func (b *borrower) count(tenant string, packets, cost uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reporter.Count(tenant, packets, cost, b.pl.service.mono())
}

// addReport adds a lease.Report to the step's request. A partition with waiting packets and a worker keeps calling, even without a share.
func (b *borrower) addReport(step *borrowStep, sent lease.ShareRequest) {
	if !step.reports {
		return
	}
	q, now := &step.request, b.pl.service.mono()
	last := q.Last
	if q.Report, q.Last = sent.Report, sent.Last; *q == sent && now < b.reportedAt+reportEvery {
		step.wait = min(step.wait, b.reportedAt+reportEvery-now)
	} else if q.Report, b.reportedAt = b.report(now), now; q.Report != sent.Report {
		b.changedAt = now
	}
	if now < b.changedAt+verdictWait { // a lane is missing from the report from its pick until its lease is registered
		step.wait = min(step.wait, reportEvery)
	}
	if q.Last = last; last && q.Report.HasWaiting() {
		if g := b.pl.service.knownGroup(b.group); g != nil {
			stable, variant := g.connectedKinds()
			q.Last = !stable && !variant
		}
	}
	if !q.Last {
		b.mu.Lock()
		step.idle, b.mustCall = false, true
		b.mu.Unlock()
	}
}

func (b *borrower) report(now time.Duration) (report *lease.Report) {
	backlogs, leases := b.collectWork()
	report = &lease.Report{}
	_ = b.pl.partition.View(func(m *repository.View) error { // ignore the error, because borrower.plan gets it too
		a, _ := m.Allowance(b.group, b.pl.service.cfg.NowMs())
		c, _ := m.GroupByID(b.group)
		var list []lease.TenantReport
		for _, x := range backlogs {
			_, depth := readBacklog(m, &c, x.Repo)
			list = append(list, lease.TenantReport{Tenant: x.Tenant, Work: lease.Work{Waiting: uint64(x.Lanes) * max(depth, 1), Priority: x.Priority, Ready: !x.Parked}})
		}
		for i, l := range leases {
			x, depth := lease.TenantReport{Work: lease.Work{Priority: l.priority, Leases: 1, Since: l.createdAt}}, uint64(0)
			if i < reportedLeases {
				x.Tenant, depth = readBacklog(m, &c, l.repo)
			}
			x.Waiting = max(depth, 1) - 1
			list = append(list, x)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, x := range list {
			if c.FairBy == "" {
				x.Tenant = ""
			} else if x.Waiting > 0 && b.isStopped(m, x.Tenant) {
				x.Waiting = 0
			}
			b.reporter.Add(x.Tenant, x.Work, now)
		}
		report = b.reporter.Report(a.Used, b.core.HasReserved(), now)
		return nil
	})
	return report
}

// isStopped reports whether a tenant is paused or held. Nothing must stay free for its packets, even while it has leases.
func (b *borrower) isStopped(m *repository.View, tenant string) bool {
	restraint, err := m.TenantRestraint(b.group, tenant)
	return err == nil && restraint.Stops(b.pl.service.cfg.NowMs())
}

// collectWork returns the group's ready lanes and its leases in this partition. A paused group has none. The lanes of
// a tenant that has used up its own rate or budget are left out.
func (b *borrower) collectWork() (backlogs []lease.Backlog, leases []*openLease) {
	pl := b.pl
	pl.mu.Lock()
	defer pl.mu.Unlock()
	w := pl.windows[b.group]
	if w == nil || w.g.isPaused() {
		return nil, nil
	}
	for key, l := range pl.leases {
		if key.group == b.group {
			leases = append(leases, l)
		}
	}
	exhausted := func(x lease.Backlog) bool { return x.Parked && w.g.gate.isExhausted(x.Tenant, w) }
	return slices.DeleteFunc(w.Backlogs(w.g.hasWorkerFor()), exhausted), leases
}

// readBacklog returns a lane's tenant, and an upper bound of its unfinished packets. Both are zero if the lane cannot be read.
func readBacklog(m *repository.View, c *repository.GroupConfig, repo string) (tenant string, packets uint64) {
	if repo == "" {
		return "", 0
	}
	info, err := m.Lane(c.ID, nocopy.Bytes(repo))
	if err != nil {
		return "", 0
	}
	packets, _ = mostWaiting(m, repo, &info)
	return c.TenantOf(repo, info.Tenant), packets
}

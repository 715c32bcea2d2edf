package fair

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

const (
	// reportEvery is the least time between two reports, unless the request changes anyway.
	reportEvery = 100 * time.Millisecond
	// reportedLeases is the most leased lanes that one report reads. Further leases count as those of the group, without a backlog.
	reportedLeases = 256
)

// Lease describes an open lease for a Report. Since is its start on the monotonic clock.
type Lease struct {
	Repo     string
	Priority repository.Priority
	Since    time.Duration
}

// unseenLanes stands for the unknown number of lanes that are only in the ready index.
const unseenLanes = 1 << 20

// Backlog estimates some of a window's lanes. Repo is the first of them, and is empty if the lanes are not known by name.
type Backlog struct {
	Tenant, Repo string
	Priority     repository.Priority
	Lanes        int
	Parked       bool
}

// Backlogs returns, for each priority, the backlogs of the next ListedTenants tenants, and one without a tenant for all
// other ready lanes. It includes the parked tenants if there are at most ListedTenants of them.
func (w *ReadyWindow) Backlogs(accept func(repo string) bool) (list []Backlog) {
	for r := range repository.Priority(repository.Priorities) {
		q := &w.queues[r]
		rest := q.ready
		for _, x := range w.TenantFronts(r, accept) {
			if t := q.tenants[x.Tenant]; t != nil {
				list, rest = append(list, t.backlog()), rest-t.lanes
			} else {
				list, rest = append(list, Backlog{Repo: x.Repo, Priority: r, Lanes: 1}), rest-1
			}
		}
		if q.overflow {
			rest += unseenLanes
		}
		if rest > 0 {
			list = append(list, Backlog{Priority: r, Lanes: rest})
		}
		if len(w.parked) > ListedTenants {
			continue
		}
		for _, tenant := range slices.Sorted(maps.Keys(w.parked)) {
			if t := q.tenants[tenant]; t != nil && t.front != nil {
				list = append(list, t.backlog())
			}
		}
	}
	return list
}

func (t *tenantQueue) backlog() Backlog {
	x := Backlog{Tenant: t.name, Repo: t.front.Repo, Priority: t.front.Priority, Lanes: t.lanes, Parked: t.parked}
	if t.firstMs != 0 || t.refillMs != 0 {
		x.Lanes += unseenLanes
	}
	return x
}

// sharesWindows reports whether the group divides a rate limit or a budget among its tenants, or shares a limit with other groups.
func sharesWindows(c *repository.GroupConfig) bool {
	return c.Shared != nil || c.FairBy != "" && (c.Counts(repository.ResourcePackets) || c.Counts(repository.ResourceCost))
}

// addReport adds a Report to the request, or sets step.Read if the work must be read first. A partition with waiting packets and a worker
// keeps calling, even without a share.
func (b *Borrower) addReport(q *ShareRequest, step *Step, st *State, workers Workers, read *borrowerRead, now Time) {
	sent, last := &b.call.sent, q.Last
	switch q.Report, q.Last = sent.Report, sent.Last; {
	case read != nil && read.lane.repo == "":
		for _, x := range read.work {
			b.reporter.Add(x.Tenant, x.Work, now.Mono)
		}
		if q.Report, b.reportedAt = b.reporter.Report(st.Used, b.book.reserved != repository.Amount{}, now.Mono), now.Mono; q.Report != sent.Report {
			b.changedAt = now.Mono
		}
	case *q == *sent && now.Mono < b.reportedAt+reportEvery:
		step.Wait = min(step.Wait, b.reportedAt+reportEvery-now.Mono)
	default:
		step.Read = b.readWork(workers, now)
		return
	}
	if now.Mono < b.changedAt+verdictWait { // a lane is missing from the report from the end of its grant until its lease is registered
		step.Wait = min(step.Wait, reportEvery)
	}
	q.Last = last && (!q.Report.HasWaiting() || !workers.Stable && !workers.Variant)
}

// readWork returns the read of the group's ready lanes and leases in this partition. A paused group has none. The lanes of a tenant are left
// out if it waits for its own rate or budget for longer than placeKept in all.
//
// A grant in flight counts as a lease. Otherwise a tenant with one repository would seem idle during a slow grant, and lose its reserve.
func (b *Borrower) readWork(workers Workers, now Time) func() {
	w, read := b.window, &borrowerRead{}
	if b.reading = read; w == nil || w.s.cfg.Paused {
		return func() {}
	}
	exhausted := func(x Backlog) bool {
		c := w.s.gate.waitingClaim(x.Tenant, w)
		return x.Parked && c != nil && c.verdict.Lacks != repository.ResourceSlots && max(now.Mono, c.judgedAt+c.verdict.Wait)-c.since > placeKept
	}
	backlogs := slices.DeleteFunc(w.Backlogs(w.s.hasWorkerFor(workers)), exhausted)
	var leases []Lease
	for _, repo := range slices.Sorted(maps.Keys(b.granting)) {
		leases = append(leases, b.granting[repo])
	}
	return func() {
		leases = append(leases, b.replica.Leases(b.group)...)
		read.work = repository.Read(b.replica, func(m *repository.View) []TenantReport { return describeWork(m, b.group, backlogs, leases, now.Ms) })
	}
}

func describeWork(m *repository.View, id repository.GroupID, backlogs []Backlog, leases []Lease, nowMs int64) (list []TenantReport) {
	c, _ := m.GroupByID(id)
	for _, x := range backlogs {
		_, depth := readBacklog(m, &c, x.Repo)
		list = append(list, TenantReport{Tenant: x.Tenant, Work: Work{Waiting: uint64(x.Lanes) * max(depth, 1), Priority: x.Priority, Ready: !x.Parked}})
	}
	for i, l := range leases {
		x, depth := TenantReport{Work: Work{Priority: l.Priority, Leases: 1, Since: l.Since}}, uint64(0)
		if i < reportedLeases {
			x.Tenant, depth = readBacklog(m, &c, l.Repo)
		}
		x.Waiting = max(depth, 1) - 1
		list = append(list, x)
	}
	for i := range list {
		if x := &list[i]; c.FairBy == "" {
			x.Tenant = ""
		} else if restraint, _ := m.TenantRestraint(id, x.Tenant); restraint.Stops(nowMs) { // nothing must stay free for it, even while it has leases
			x.Waiting = 0
		}
	}
	return list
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

package fair

import (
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
		if q.Report, b.reportedAt = b.reporter.Report(st.Used, b.book.HasReserved(), now.Mono), now.Mono; q.Report != sent.Report {
			b.changedAt = now.Mono
		}
	case *q == *sent && now.Mono < b.reportedAt+reportEvery:
		step.Wait = min(step.Wait, b.reportedAt+reportEvery-now.Mono)
	default:
		step.Read = b.readWork(workers, now)
		return
	}
	if now.Mono < b.changedAt+verdictWait { // a lane is missing from the report from its pick until its lease is registered
		step.Wait = min(step.Wait, reportEvery)
	}
	q.Last = last && (!q.Report.HasWaiting() || !workers.Stable && !workers.Variant)
}

// readWork returns the read of the group's ready lanes and leases in this partition. A paused group has none. The lanes of a tenant that has
// used up its own rate or budget are left out.
func (b *Borrower) readWork(workers Workers, now Time) func() {
	w, read := b.window, &borrowerRead{}
	if b.reading = read; w == nil || w.s.cfg.Paused {
		return func() {}
	}
	exhausted := func(x Backlog) bool { return x.Parked && w.s.gate.isExhausted(x.Tenant, w, now) }
	backlogs := slices.DeleteFunc(w.Backlogs(w.s.hasWorkerFor(workers)), exhausted)
	return func() {
		leases := b.replica.Leases(b.group)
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

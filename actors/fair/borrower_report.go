package fair

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// ReportedTenants is the most tenants that a Report names.
const ReportedTenants = 64

// Report tells the Lender who has used a partition's share, and who has more work there. It is immutable.
type Report struct {
	// Used is the partition's use of the limits, including the grants in Tenants.
	Used repository.Amount
	// Tenants is sorted by name. The empty name stands for all lanes that no other element covers.
	Tenants []TenantReport
}

// HasWaiting reports whether any packet waits.
func (r *Report) HasWaiting() bool {
	return slices.ContainsFunc(r.Tenants, func(x TenantReport) bool { return x.Waiting > 0 })
}

// TenantReport describes one tenant in one partition.
type TenantReport struct {
	Tenant string
	// Packets and Cost count the grants since the tenant was last missing from a Report, so a lost Report does no harm.
	Packets, Cost uint64
	Work
}

// Work describes the unfinished packets of a tenant or a group.
type Work struct {
	// Waiting estimates the packets that are not leased. Priority is their highest priority.
	Waiting  uint64
	Priority repository.Priority
	// Ready is true if one of these packets could be granted now.
	Ready bool
	// Since is the start of the oldest lease, on the clock of the node that holds this value.
	Leases uint64
	Since  time.Duration
}

func (w *Work) add(x Work) {
	if x.Waiting > 0 && (w.Waiting == 0 || x.Priority < w.Priority) {
		w.Priority = x.Priority
	}
	if x.Leases > 0 && (w.Leases == 0 || x.Since < w.Since) {
		w.Since = x.Since
	}
	w.Waiting, w.Leases, w.Ready = w.Waiting+x.Waiting, w.Leases+x.Leases, w.Ready || x.Ready
}

// Reporter builds a partition's Reports. The zero value is ready for use.
type Reporter struct {
	tenants map[string]*reportedTenant
	last    *Report
	counted repository.Amount // the use of the grants since the last Report
}

type reportedTenant struct {
	TenantReport
	activeAt time.Duration
}

func (r *Reporter) entry(tenant string, now time.Duration) *reportedTenant {
	if r.tenants == nil {
		r.tenants = map[string]*reportedTenant{}
	}
	if r.tenants[tenant] == nil && len(r.tenants) >= ReportedTenants {
		tenant = ""
	}
	if r.tenants[tenant] == nil {
		r.tenants[tenant] = &reportedTenant{TenantReport: TenantReport{Tenant: tenant}}
	}
	r.tenants[tenant].activeAt = now
	return r.tenants[tenant]
}

// Count records a grant.
func (r *Reporter) Count(tenant string, packets, cost uint64, now time.Duration) {
	x := r.entry(tenant, now)
	x.Packets, x.Cost = x.Packets+packets, x.Cost+cost
	for i := range r.counted {
		r.counted[i] += max(packets, repository.Resource(i).Need(cost))
	}
}

// Add adds work to the next Report.
func (r *Reporter) Add(tenant string, w Work, now time.Duration) { r.entry(tenant, now).add(w) }

// Report returns the grants, and the work that was added since the last call. If nothing has changed, it returns the same pointer again.
//
// While grants are in flight, `used` may include some that are applied but not counted yet. The Report leaves those out, because
// the Lender would see them neither as use nor as an unused loan, and would lend the same rival more.
func (r *Reporter) Report(used repository.Amount, inFlight bool, now time.Duration) *Report {
	if inFlight && r.last != nil {
		for i := range used {
			used[i] = min(used[i], r.last.Used[i]+r.counted[i])
		}
	}
	r.counted = repository.Amount{}
	maps.DeleteFunc(r.tenants, func(_ string, x *reportedTenant) bool { return now-x.activeAt > keepIdle })
	next := &Report{Used: used}
	for _, x := range r.tenants {
		next.Tenants, x.Work = append(next.Tenants, x.TenantReport), Work{}
	}
	slices.SortFunc(next.Tenants, func(a, b TenantReport) int { return strings.Compare(a.Tenant, b.Tenant) })
	if r.last == nil || r.last.Used != used || !slices.Equal(r.last.Tenants, next.Tenants) {
		r.last = next
	}
	return r.last
}

// grantsSince returns a tenant's grants that an earlier Report does not include.
func (x *TenantReport) grantsSince(earlier *Report) (packets, cost uint64) {
	at, found := slices.BinarySearchFunc(earlier.Tenants, x.Tenant, func(y TenantReport, name string) int { return strings.Compare(y.Tenant, name) })
	if !found || earlier.Tenants[at].Packets > x.Packets {
		return x.Packets, x.Cost
	}
	return x.Packets - earlier.Tenants[at].Packets, minus(x.Cost, earlier.Tenants[at].Cost)
}

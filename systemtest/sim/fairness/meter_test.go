package fairness

import (
	"fmt"
	"sort"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// job is a packet in one group. Every group gets every packet.
type job struct {
	group int
	*packet
}

// delivery is one lease, from its grant to its settlement. A history lists the deliveries in the order of their grants.
type delivery struct {
	job
	from, to time.Duration
}

// scope names one limit: a group's own, a shared one (whose group is 0), or a tenant's.
type scope struct {
	group    int
	tenant   string
	resource repository.Resource
}

func scopeOf(group int, tenant string, r repository.Resource) scope {
	if r.IsShared() {
		group = 0
	}
	return scope{group, tenant, r}
}

// meter counts the use of one limit in the whole cluster. It shares no code with the product's windows.
type meter struct {
	scope
	most    uint64
	period  time.Duration // 0 for packets in flight
	charges []charge      // sorted by their start
	longest time.Duration
}

type charge struct {
	from, to time.Duration
	amount   uint64
}

func (m *meter) String() string {
	return fmt.Sprintf("%v %d/%v of group %d, tenant %q", m.resource, m.most, m.period, m.group, m.tenant)
}

func (m *meter) need(p *packet) uint64 { return m.resource.Need(p.cost) }

func (m *meter) add(d delivery) {
	if refunded := d.fails && m.tenant != ""; m.period > 0 && !refunded { // a packet fails with an uncharged retry
		d.to = d.from + m.period
	}
	m.charges, m.longest = append(m.charges, charge{d.from, d.to, m.need(d.packet)}), max(m.longest, d.to-d.from)
}

// used adds up the charges that have started by the time `known`, and still count at the time `at`. It also returns when the first of them ends.
func (m *meter) used(known, at time.Duration) (sum uint64, frees time.Duration) {
	frees = never
	for i := sort.Search(len(m.charges), func(i int) bool { return m.charges[i].from > known }) - 1; i >= 0 && m.charges[i].from+m.longest > at; i-- {
		if c := m.charges[i]; c.to > at {
			sum, frees = sum+c.amount, min(frees, c.to)
		}
	}
	return sum, frees
}

// ledger has the meters of all limits of a workload.
type ledger struct {
	w      *workload
	slower float64 // stretches the periods
	meters map[scope]*meter
}

func newLedger(w *workload) ledger { return ledger{w, 1, map[scope]*meter{}} }

// of returns the meters of a tenant's own limits, or those of the group's own and shared limits if the tenant is "".
func (l ledger) of(group int, tenant string) (list []*meter) {
	limits := l.w.groups[group].AllLimits()
	if tenant != "" {
		own := l.w.groups[group].LimitsOf(tenant)
		clear(limits[copy(limits[:], own[:]):])
	}
	for r, limit := range limits {
		s := scopeOf(group, tenant, repository.Resource(r))
		if limit.Most == 0 {
			continue
		}
		if l.meters[s] == nil {
			l.meters[s] = &meter{scope: s, most: limit.Most, period: time.Duration(float64(limit.Period) * l.slower * float64(time.Millisecond))}
		}
		list = append(list, l.meters[s])
	}
	return list
}

// add charges a delivery to all its limits, and returns their meters.
func (l ledger) add(d delivery) []*meter {
	list := append(l.of(d.group, ""), l.of(d.group, d.tenant)...)
	for _, m := range list {
		m.add(d)
	}
	return list
}

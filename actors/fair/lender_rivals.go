package fair

import (
	"maps"
	"math"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

const (
	// linger is how long a rival's backlog still counts after the reports have stopped showing it. A lane is missing from
	// the reports between its grant and its lease, and a group has no lease until its worker asks again.
	linger = 250 * time.Millisecond
	// opening is the time after a shared limit was idle in which all its groups count as waiting, because their workers may be starting.
	opening = 2 * linger
	// loanTime is a generous estimate of the time for one loan. A tenant that is behind may get only one lease from each loan.
	loanTime = 50 * time.Millisecond
)

// rivalry holds the tenants of a group, or the groups of a shared limit, that have work. lender_reserves.go has its purpose.
type rivalry struct {
	rivals   map[string]*rival
	periods  [repository.Resources]time.Duration // 0 for the resources that these rivals do not share
	limit    repository.Amount
	byCost   bool    // use is measured by cost, and not in packets
	loose    float64 // unused loans that any rival may use; each must assume that it will be the one
	openedAt time.Duration
	now      time.Duration
}

type rival struct {
	name   string
	weight float64
	cost   float64 // of a recent packet
	// level is the rival's use divided by its weight. It differs by window, because a rival can be at most one window behind.
	level [repository.Resources]float64
	// recent approximates the packets that each window counts. Their share will become free again, so they need no reserve.
	recent [repository.Resources]float64

	backlog, lastBacklog uint64 // the highest Waiting of an active rival, in this interval of the length linger and in the one before
	intervalEnd          time.Duration
	priority             repository.Priority

	rivalNow
}

// rivalNow is the part of a rival that each Plan computes anew.
type rivalNow struct {
	Work
	partitions float64
	asks       bool
	unused     float64 // loans that no reported grant has used yet
}

// begin starts a Plan. The rivals share the limits from the given resource on.
func (v *rivalry) begin(h *Home, from int, now time.Duration) {
	v.limit, v.byCost, v.loose, v.periods = h.Limit, false, 0, [repository.Resources]time.Duration{}
	for r := from; r < repository.Resources; r++ {
		if v.periods[r] = h.Periods[r]; v.periods[r] > 0 && repository.Resource(r).Kind() == repository.ResourceCost {
			v.byCost = true
		}
	}
	for _, x := range v.rivals {
		x.rivalNow = rivalNow{}
		for r, period := range v.periods {
			if period > 0 {
				x.recent[r] *= math.Exp(-float64(now-v.now) / float64(period))
			}
		}
	}
	if v.now = now; len(v.rivals) == 0 {
		v.rivals, v.openedAt = map[string]*rival{}, now
	}
}

func (v *rivalry) isOpening() bool { return v.now < v.openedAt+opening }

// awaitsGroups reports whether the reserves from the opening may still apply.
func (v *rivalry) awaitsGroups() bool { return len(v.rivals) > 1 && v.now < v.openedAt+opening+linger }

// rival returns the named rival, and adds it if necessary.
func (v *rivalry) rival(name string, weight uint64) *rival {
	x := v.rivals[name]
	if x == nil {
		x = &rival{name: name, cost: 1}
		v.rivals[name] = x
	}
	x.weight = float64(weight)
	return x
}

// contends reports whether anything may be reserved for the rival.
func (x *rival) contends() bool { return x.backlog+x.lastBacklog > 0 }

// topLevels returns the highest levels at which the contending rivals got their latest packets. The levels after those
// packets would put a newcomer behind all who have yet to take their turn in this round.
func (v *rivalry) topLevels() (top [repository.Resources]float64) {
	for _, x := range v.rivals {
		for r, level := range x.level {
			if x.contends() {
				top[r] = max(top[r], level-v.measure(x)/x.weight)
			}
		}
	}
	return top
}

// measure returns the use of one of the rival's packets.
func (v *rivalry) measure(x *rival) float64 {
	if v.byCost {
		return x.cost
	}
	return 1
}

// count records a rival's new grants.
func (v *rivalry) count(x *rival, packets, cost uint64) {
	if packets == 0 {
		return
	}
	x.cost = max(float64(cost)/float64(packets), 1)
	for r := range v.periods {
		x.level[r] += float64(packets) * v.measure(x) / x.weight
		x.recent[r] += float64(packets)
	}
}

// measureLoan returns the use that an amount allows.
func (v *rivalry) measureLoan(amount *repository.Amount) float64 {
	use := math.Inf(1)
	for r, period := range v.periods {
		if period > 0 && v.byCost == (repository.Resource(r).Kind() == repository.ResourceCost) {
			use = min(use, float64(amount[r]))
		}
	}
	if math.IsInf(use, 1) {
		return 0
	}
	return use
}

// lend records a loan that has not been used yet. The part `own` is for the named rival, and any rival may use the rest.
func (v *rivalry) lend(name string, amount, own *repository.Amount) {
	use := v.measureLoan(amount)
	if x := v.rivals[name]; x != nil {
		part := min(use, v.measureLoan(own))
		x.unused, use = x.unused+part, use-part
	}
	v.loose += use
}

// review draws the conclusions from all reports. It forgets the rivals without work. A rival starts to contend at the top
// level, so it has neither credit nor debt from the past.
func (v *rivalry) review() {
	top := v.topLevels()
	maps.DeleteFunc(v.rivals, func(_ string, x *rival) bool {
		if !x.contends() && !v.isOpening() {
			x.level = top
		}
		x.review(v.now)
		return x.Work == Work{} && !x.contends()
	})
	for _, x := range v.rivals {
		for r, limit := range v.limit {
			x.level[r] = max(x.level[r], top[r]-float64(limit)/need(r, x)*v.measure(x)/x.weight)
		}
	}
}

func (x *rival) review(now time.Duration) {
	if now >= x.intervalEnd {
		x.backlog, x.lastBacklog, x.intervalEnd = 0, x.backlog, now+linger
	}
	if x.Waiting > 0 && (x.Ready || x.asks || x.Leases > 0) {
		x.backlog, x.priority = max(x.backlog, x.Waiting), x.Priority
	}
}

// need returns how much of resource r one of the rival's packets uses.
func need(r int, x *rival) float64 { return float64(repository.Resource(r).Need(uint64(x.cost))) }

// couldUse returns how many more packets of a window the rival has work and time for.
func (v *rivalry) couldUse(x *rival, r int) float64 {
	perPeriod := max(x.partitions, 1) * float64(v.periods[r]/loanTime)
	if x.Leases > 0 && !x.asks {
		perPeriod = min(perPeriod, float64(x.Leases)*float64(v.periods[r]/max(v.now-x.Since, time.Millisecond)))
	}
	return min(float64(max(x.backlog, x.lastBacklog)), math.Ceil(perPeriod-x.recent[r]-x.unused/v.measure(x)))
}

func (x *rival) hasStarted(r int) bool { return x.Leases > 0 || x.recent[r]+x.unused > 0 }

func (x *rival) position(r int) float64 { return x.level[r] + x.unused/x.weight }

// reserve returns how much of resource r must stay free for the rivals behind x, once x has used `ahead` more of that resource.
// Nothing is reserved for lower priorities. If the loan is a turn of x, order has the turns. Otherwise it is nil.
func (v *rivalry) reserve(x *rival, r int, priority repository.Priority, ahead uint64, order *turnOrder) (sum uint64) {
	if x == nil || v.periods[r] == 0 {
		return 0
	}
	level := x.position(r) + (v.loose+float64(ahead)/need(r, x)*v.measure(x))/x.weight
	for _, y := range v.rivals {
		// A rival that has not started gets a reserve only against later turns. The reserves of many such rivals would otherwise
		// fill the window, and hold back the one whose turn it is.
		if order != nil && !y.hasStarted(r) && !order.precedes(y.name, x.name) {
			continue
		}
		behind := (level - y.position(r)) * y.weight / v.measure(y)
		if packets := min(behind+0.001, v.couldUse(y, r)); y != x && y.priority <= priority && packets >= 1 { // 0.001 absorbs rounding errors
			sum += uint64(math.Floor(packets) * need(r, y))
		}
	}
	return sum
}

// leader returns the rival that is furthest ahead in resource r, or nil.
func (v *rivalry) leader(r int) (leader *rival) {
	first := ""
	for name, x := range v.rivals {
		if leader == nil || x.position(r) > leader.position(r) || x.position(r) == leader.position(r) && name < first {
			leader, first = x, name
		}
	}
	return leader
}

// contenders returns the total weight of the rivals that contend, and their number.
func (v *rivalry) contenders() (weight float64, n int) {
	for _, x := range v.rivals {
		if x.contends() {
			weight, n = weight+x.weight, n+1
		}
	}
	return weight, n
}

package fairness

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
)

const (
	never = time.Duration(math.MaxInt64)
	// The comparison begins when the faults have been over for as long as promise P8 allows.
	faultsEnd, compareFrom = 15 * time.Second, 30 * time.Second
)

// workload is the input of both schedulers.
type workload struct {
	name                        string
	seed                        uint64
	nodes, partitions, handlers int // each group has that many handlers
	groups                      []repository.GroupConfig
	packets                     []*packet // by arrival
	miss                        knownMiss
	pause                       pause // without a tenant if there is none
	end                         time.Duration

	rand        *rand.Rand
	crowded     bool // a partition has more than 64 tenants with a backlog
	partitionOf map[string]repository.PartitionID
	period      time.Duration // of the limits; 0 if none has a period
	takes       time.Duration // the mean time in a handler; the longest is half as long again
	rate        float64       // the packets a second that the bottleneck lets each group deliver
	cost        uint64        // of a usual packet
}

type packet struct {
	tenant, repo string
	priority     repository.Priority
	cost         uint64
	at, takes    time.Duration
	fails        bool // every attempt fails, and holds its tenant or its group
	holdsGroup   bool
}

// knownMiss names the checks that a workload may fail, because of a limit in docs/reference/known-limits.md.
type knownMiss struct{ checks, why string }

type pause struct {
	tenant   string
	from, to time.Duration
}

// A workload combines a bottleneck with a mix of tenants.
var (
	bottlenecks = []string{"workers", "rate", "budget", "slots", "shared", "tenant-rate", "tenant-budget", "tenant-slots"}
	mixes       = []string{"floods", "narrow", "costly", "priorities", "stopped"}
	kinds       = slices.Concat(combine(bottlenecks, mixes...), combine([]string{"budget"}, "lumpy"), combine(bottlenecks[:5], "many"),
		combine(bottlenecks[1:3], "weights"),
		combine([]string{"workers", "tenant-rate", "rate", "budget", "slots", "shared", "tenant-budget", "tenant-slots"}, "crowd"))
	quickKinds = len(kinds) - 6 // the last crowds take too long for `go test`
)

func combine(bottlenecks []string, mixes ...string) (list [][2]string) {
	for _, mix := range mixes {
		for _, bottleneck := range bottlenecks {
			list = append(list, [2]string{bottleneck, mix})
		}
	}
	return list
}

// newWorkload returns a seed's workload. Consecutive seeds go through all combinations.
func newWorkload(seed uint64) *workload {
	kind := kinds[seed%uint64(len(kinds))]
	bottleneck, mix := kind[0], kind[1]
	w := newCluster(seed, bottleneck+"/"+mix)
	if bottleneck != "workers" && bottleneck != "slots" && bottleneck != "tenant-slots" {
		w.period = oneOf(w.rand, time.Second, 3*time.Second, 10*time.Second, 30*time.Second)
	}
	packets := 1200.0
	if mix == "crowd" { // the smallest cluster that lends between nodes, because the time of a run grows with the partitions
		packets, w.nodes, w.partitions, w.period = 16_000, 3, 3, min(w.period, 3*time.Second)
	}
	length := max(40*time.Second, 30*w.period)
	w.end, w.rate = compareFrom+length, packets/(compareFrom+length).Seconds()
	w.limit(bottleneck)
	w.addTenants(mix)
	switch {
	case bottleneck == "slots" && (mix == "many" || mix == "narrow" && w.nodes > 1):
		w.miss = knownMiss{"waits shares", "each busy partition keeps an equal number of slots"}
	case bottleneck == "workers" && w.crowded:
		w.miss = knownMiss{"waits", "a round of many tenants takes longer than the bound"}
	case w.crowded && w.partitions > 1:
		w.miss = knownMiss{"waits", "a partition lists only 64 of its tenants to the lender"}
	}
	return w.sorted()
}

func (w *workload) sorted() *workload {
	slices.SortStableFunc(w.packets, func(a, b *packet) int { return cmp.Compare(a.at, b.at) })
	return w
}

func newCluster(seed uint64, name string) *workload {
	r := rand.New(rand.NewPCG(seed, 1))
	w := &workload{seed: seed, rand: r, nodes: oneOf(r, 1, 3, 3, 5), cost: 1, partitionOf: map[string]repository.PartitionID{}}
	w.partitions, w.takes = w.nodes*oneOf(r, 1, 2, 2)+r.IntN(2), oneOf(r, 300*time.Millisecond, 600*time.Millisecond)
	w.name = fmt.Sprintf("%s/%d", name, seed)
	w.addGroup()
	return w
}

func oneOf[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func (w *workload) addGroup() {
	c := repository.DefaultGroupConfig(fmt.Sprint("g", len(w.groups)))
	c.ID, c.FairBy, c.MaxBatch = repository.GroupID(len(w.groups)+1), "owner", 1
	w.groups = append(w.groups, c)
}

// limit makes one thing hold the deliveries to w.rate.
func (w *workload) limit(bottleneck string) {
	c, busy := &w.groups[0], uint64(w.rate*w.takes.Seconds())
	if bottleneck == "budget" || bottleneck == "tenant-budget" {
		w.cost = 100
	}
	window := repository.Limit{Most: uint64(w.rate*w.period.Seconds()) * w.cost, Period: repository.Period(w.period.Milliseconds())}
	ofTenants := func(kind repository.Resource, x repository.Limit) {
		x.Most = max(x.Most/4, 2)
		c.SetTenantLimit(repository.TenantLimit{Tenant: repository.EveryTenant, Kind: kind, Windows: []repository.Limit{x}})
	}
	w.handlers = max(4*int(busy), oneOf(w.rand, 8, 64))
	switch bottleneck {
	case "workers":
		w.handlers = int(busy)
	case "rate":
		c.SetOwnLimits(repository.LimitSet{repository.ResourcePackets: window})
	case "budget":
		c.SetOwnLimits(repository.LimitSet{repository.ResourceCost: window})
	case "slots":
		c.MaxInFlight = busy
	case "shared":
		w.addGroup()
		w.rate /= 2
		for i := range w.groups {
			w.groups[i].SetShared(&repository.SharedLimit{ID: 1, Limits: repository.LimitSet{repository.ResourcePackets: window}})
		}
	case "tenant-rate":
		ofTenants(repository.ResourcePackets, window)
	case "tenant-budget":
		ofTenants(repository.ResourceCost, window)
	case "tenant-slots":
		ofTenants(repository.ResourceSlots, repository.Limit{Most: busy})
	}
}

// addTenants adds a flood, which keeps the bottleneck busy, three tenants that send now and then, and the mix.
func (w *workload) addTenants(mix string) {
	usual, wide := packet{priority: repository.PriorityNormal, cost: w.cost}, max(20*w.partitions, 2*w.handlers)
	if mix != "lumpy" {
		w.flood("flood", wide, 1.2, usual)
	}
	for i := range 3 {
		w.trickle(fmt.Sprint("light", i), 0.02, usual)
	}
	switch x := usual; mix {
	case "floods":
		for i := range 1 + w.rand.IntN(3) {
			w.flood(w.weigh(fmt.Sprint("heavy", i), oneOf[uint64](w.rand, 1, 2, 5)), wide, 1, x)
		}
	case "narrow":
		w.flood(w.weigh("few", oneOf[uint64](w.rand, 1, 3)), oneOf(w.rand, 1, 3, 8), 1, x)
	case "many": // each tenant is in few partitions
		n := oneOf(w.rand, 10, 10, 150)
		w.crowded = n > fair.ListedTenants
		for i := range n {
			w.flood(w.weigh(fmt.Sprint("t", i), oneOf[uint64](w.rand, 1, 1, 3)), 1+w.rand.IntN(4), 3/float64(n), x)
		}
	case "weights": // each tenant is in all partitions
		w.flood(w.weigh("heavy", 10), wide, 0.5, x)
		for i := range 50 {
			w.flood(fmt.Sprint("t", i), 20, 0.05, x)
		}
	case "costly":
		part := 1.0
		if w.cost > 1 {
			x.cost *= uint64(w.rate*w.period.Seconds()) / oneOf[uint64](w.rand, 5, 10)
		} else {
			x.takes, part = w.takes/3, 2 // more packets fit, and no node must run out of them
		}
		w.flood("costly", wide, part, x)
	case "lumpy": // each packet of the flood needs most of the budget
		x.cost = w.groups[0].Budget * oneOf[uint64](w.rand, 70, 95) / 100
		w.flood("lumpy", wide, 0.1, x)
	case "priorities":
		x.priority = repository.PriorityHigh
		w.trickle("urgent", 0.05, x)
		x.priority = repository.PriorityLow
		w.flood("background", wide, 0.5, x)
	case "stopped":
		w.flood("paused", wide, 1, x)
		from := compareFrom + time.Duration(w.rand.Int64N(int64(10*time.Second)))
		w.pause = pause{"paused", from, from + 15*time.Second}
		x.fails = true
		w.trickle("failing", 0.05, x)
	case "crowd":
		for i, within := 0, oneOf(w.rand, time.Second, w.end-compareFrom); i < 10_000-4; i++ {
			x.at = compareFrom + time.Duration(w.rand.Int64N(int64(within)))
			w.send(fmt.Sprint("t", i), 0, x)
		}
	}
}

func (w *workload) weigh(tenant string, weight uint64) string {
	for i := range w.groups {
		w.groups[i].SetWeight(tenant, weight)
	}
	return tenant
}

// flood sends at once a part of what the bottleneck lets through in the whole run.
func (w *workload) flood(tenant string, repos int, part float64, like packet) {
	like.at = time.Duration(w.rand.Int64N(int64(faultsEnd)))
	for i := range int(part * w.rate * w.end.Seconds()) {
		w.send(tenant, i%repos, like)
	}
}

// trickle sends a part of what the bottleneck lets through, at random times.
func (w *workload) trickle(tenant string, part float64, like packet) {
	for i := 0; like.at < w.end; i++ {
		like.at += time.Duration(w.rand.ExpFloat64() / (part * w.rate) * float64(time.Second))
		w.send(tenant, i, like)
	}
}

func (w *workload) send(tenant string, repo int, p packet) {
	p.tenant, p.repo = tenant, fmt.Sprint(tenant, "/", repo)
	p.takes = time.Duration((0.5 + w.rand.Float64()) * float64(cmp.Or(p.takes, w.takes))).Round(tick)
	if _, known := w.partitionOf[p.repo]; !known {
		w.partitionOf[p.repo] = repository.PartitionID(w.rand.IntN(w.partitions))
	}
	w.packets = append(w.packets, &p)
}

func (w *workload) isPaused(tenant string, at time.Duration) bool {
	return w.pausedFor(tenant, at, at+1) > 0
}

// pausedFor returns for how much of an interval a tenant is paused.
func (w *workload) pausedFor(tenant string, from, to time.Duration) time.Duration {
	if tenant != w.pause.tenant {
		return 0
	}
	return max(min(to, w.pause.to)-max(from, w.pause.from), 0)
}

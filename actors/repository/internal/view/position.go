package view

import (
	"cmp"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// Position is the place of a waiting packet among those of its group.
type Position struct {
	Queued   bool   // false if the packet does not wait for its turn: it is finished or leased, or its lane waits for a time or an operator
	Behind   uint64 // the packets before it in its own lane
	Promoted bool
	Priority record.Priority
	IndexMs  int64  // since when its lane has waited for its turn
	Tenant   string // see Fairness.TenantOf
}

// maxPositionReads limits the packets and lanes that one estimate reads, because Apply waits meanwhile.
const maxPositionReads = 10_000

// PositionOf returns the position of a packet at a log time. If seq is 0, it is for the lane's first packet that is not leased.
func (m *View) PositionOf(id record.GroupID, repo []byte, seq record.Seq, now int64) (x Position, err error) {
	g := m.state.Group(id)
	if g == nil || !g.TakesRepo(string(repo)) {
		return x, nil
	}
	lane, err := m.LaneDetail(id, repo, now)
	if err != nil || !lane.Waiting || lane.Token == 0 && lane.ReadyMs > now {
		return x, err
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil {
		return x, err
	}
	x = Position{Promoted: lane.Promoted, IndexMs: cmp.Or(lane.Next.ReadyIndexMs, now), Tenant: g.Cfg.TenantOf(r.ID, l.Tenant)}
	for x.Priority = range record.Priority(record.Priorities) {
		if !state.HasWaiting(r, l, x.Priority) {
			continue
		}
		list, err := m.state.ListWaiting(g, r, l, x.Priority, l.Cursors[x.Priority], cmp.Or(seq, math.MaxUint64-1), maxPositionReads)
		for i := range list {
			leased := l.LeaseCovers(x.Priority, list[i].Info.Seq)
			if list[i].Info.Seq == seq || seq == 0 && !leased {
				x.Queued = !leased && list[i].Info.DeliverAtMs <= now
				return x, err
			}
			x.Behind++
		}
		if x.Queued = len(list) == maxPositionReads; x.Queued || err != nil {
			return x, err
		}
	}
	return x, nil
}

// usualLease is how many packets the clients' workers get in one turn of a lane.
const usualLease = 4

// PacketsAhead estimates how many packets of other lanes in this partition will be delivered before the packet at x.
// capped is true if the partition has more ready lanes than were read, so the estimate may be too low.
func (m *View) PacketsAhead(id record.GroupID, x *Position, now int64) (n uint64, capped bool, err error) {
	g := m.state.Group(id)
	if g == nil || x.Promoted {
		return 0, false, nil
	}
	lanes, next, _, err := m.ReadyLanes(id, nil, now, maxPositionReads, nil)
	var ahead, earlier float64 // lanes; earlier counts those of x's own tenant
	others := map[string]float64{}
	for _, l := range lanes {
		switch tenant := g.Cfg.TenantOf(l.Repo, l.Tenant); {
		case l.Priority < x.Priority || l.Promoted:
			ahead++
		case l.Priority > x.Priority:
		case tenant != "" && tenant != x.Tenant:
			others[tenant]++
		case l.IndexMs < x.IndexMs && tenant == "":
			ahead++
		case l.IndexMs < x.IndexMs:
			earlier++
		}
	}
	for tenant, count := range others { // another tenant gets a turn for each turn of x's tenant, by their weights
		ahead += min(count, earlier*float64(g.Cfg.WeightOf(tenant))/float64(g.Cfg.WeightOf(x.Tenant)))
	}
	perLane := min(max(float64(m.unsettledTotal(g))/float64(max(len(lanes), 1)), 1), float64(max(min(usualLease, g.Cfg.MaxBatch), x.Behind)))
	if capped = next != nil; capped {
		perLane = 1
	}
	return uint64(math.Round((ahead + earlier) * perLane)), capped, err
}

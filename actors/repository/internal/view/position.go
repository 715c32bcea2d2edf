package view

import (
	"cmp"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// Position is the place of a waiting packet among those of its group.
type Position struct {
	Queued   bool   // false if the packet does not wait for its turn: it is finished or leased, or its lane or group waits for a time or an operator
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
	if g == nil || g.Cfg.Paused || !g.TakesRepo(string(repo)) {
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
			leased := m.state.IsInFlight(l, x.Priority, list[i].Info.Seq)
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

// PacketsAhead estimates how many packets of other lanes in this partition will be delivered before the packet at x.
// Of these, `ofOwn` belong to the same tenant. capped is true if the partition has more ready lanes than were read, so the estimate may be too low.
func (m *View) PacketsAhead(id record.GroupID, x *Position, now int64) (n, ofOwn uint64, capped bool, err error) {
	g := m.state.Group(id)
	if g == nil || x.Promoted {
		return 0, 0, false, nil
	}
	lanes, next, _, err := m.ReadyLanes(id, nil, now, maxPositionReads, nil)
	if err != nil {
		return 0, 0, false, err
	}
	var first, own, shared []LaneEvent // lanes that go first anyway, earlier lanes of x's tenant, and other tenants' lanes
	others := map[string][]LaneEvent{}
	for _, l := range lanes {
		switch tenant := g.Cfg.TenantOf(l.Repo, l.Tenant); {
		case l.Priority < x.Priority || l.Promoted:
			first = append(first, l)
		case l.Priority > x.Priority:
		case tenant != "" && tenant != x.Tenant:
			others[tenant], shared = append(others[tenant], l), append(shared, l)
		case l.IndexMs < x.IndexMs && tenant == "":
			first = append(first, l)
		case l.IndexMs < x.IndexMs:
			own = append(own, l)
		}
	}
	defer m.state.Repos.Trim()
	var perLane [3]float64
	for i, list := range [][]LaneEvent{first, own, shared} {
		if perLane[i], err = m.meanTurn(g, list, max(min(usualLease, g.Cfg.MaxBatch), x.Behind)); err != nil {
			return 0, 0, false, err
		}
	}
	ofTenant := float64(len(own)) * perLane[1]
	ahead := float64(len(first))*perLane[0] + ofTenant
	for tenant, list := range others { // another tenant gets as many packets as x's tenant, by their weights
		share := ofTenant * float64(g.Cfg.WeightOf(tenant)) / float64(g.Cfg.WeightOf(x.Tenant))
		if len(list) == 1 && list[0].IndexMs <= x.IndexMs { // a small tenant that was there before has an earlier turn
			share = max(share, 1)
		}
		ahead += min(float64(len(list))*perLane[2], share)
	}
	return uint64(math.Round(ahead)), uint64(math.Round(ofTenant)), next != nil, nil
}

const (
	// usualLease is how many packets the clients' workers get in one turn of a lane.
	usualLease = 4
	// sampledLanes is how many lanes meanTurn reads at most.
	sampledLanes = 32
)

// meanTurn estimates how many packets wait in each of the lanes. It counts no more than limit for a lane.
func (m *View) meanTurn(g *state.Group, lanes []LaneEvent, limit uint64) (float64, error) {
	var sum, n uint64
	for i := 0; i < len(lanes); i += 1 + len(lanes)/sampledLanes {
		r, l, err := m.state.LoadRepoLane(g, []byte(lanes[i].Repo))
		if err != nil {
			return 0, err
		}
		sum, n = sum+min(max(m.beginCount(g, r, l).Waiting, 1), limit), n+1
	}
	return float64(sum) / float64(max(n, 1)), nil
}

package shell

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Grant is a lease that the Scheduler has chosen. The caller must propose its command, and then call End.
type Grant struct {
	Partition repository.PartitionID
	Command   repository.Grant
	Tenant    string // set if a round has checked the tenant's limits

	core    *fair.Grant
	part    *part
	propose func(*Grant)
}

// End takes the command's result, or nil if it was not applied.
func (g *Grant) End(res *repository.GrantResult) {
	if res != nil {
		res = new(*res)
	}
	n := g.part.leader.node
	n.do(func() {
		if g.core.End(res, g.Command.Cost, n.world.Now()); res != nil && res.Code == repository.Limited {
			g.part.borrowing.wake()
		}
	})
}

// IsReady reports whether a worker could get a lane now.
func (n *Node) IsReady(id repository.GroupID) bool {
	g := n.group(id)
	return g != nil && !g.cfg.Paused && g.Ready() > 0 && g.tokens(1) > 0
}

// tokens returns how many of n packets the pace allows.
func (g *group) tokens(n int) int {
	rate := fair.PacedRate(g.cfg)
	if rate == 0 {
		return n
	}
	if n = max(min(n, g.pace.Available(g.clock(), float64(rate))), 0); n == 0 {
		g.paced.sleep(g.pace.UntilNextToken(g.clock()))
	}
	return n
}

func (g *group) clock() time.Time { return time.Unix(1, 0).Add(g.node.world.Now().Mono) }

// Serve chooses up to `leases` leases of up to `packets` packets for a worker, and returns their number. It calls propose for each, now
// or later. The argument is nil if the tenant has no room, or the term has ended.
func (n *Node) Serve(id repository.GroupID, leases, packets int, propose func(*Grant)) (chosen int) {
	n.do(func() {
		for g := n.group(id); chosen < leases && n.IsReady(id); {
			picks := g.Pick(fair.Want{Lanes: g.tokens(leases - chosen)}, nil, n.world.Now())
			for len(picks) > 0 {
				same := 1
				for same < len(picks) && picks[same].Window == picks[0].Window {
					same++
				}
				chosen, picks = chosen+g.admit(picks[:same], packets, propose), picks[same:]
			}
		}
	})
	return chosen
}

// admit makes grants of one partition's picks, and returns their number.
func (g *group) admit(picks []fair.Pick, packets int, propose func(*Grant)) (n int) {
	p, now := picks[0].Window.Owner.(*part), g.node.world.Now()
	for i, pick := range picks {
		core := &fair.Grant{Pick: pick}
		x := repository.Read(p.leader.replica, func(m *repository.View) fair.Preview { return fair.ReadPreview(m, g.cfg.ID, pick.Lane.Repo, now.Ms) })
		if x.IsReady(now.Ms) {
			core.Read(g.cfg, &x, now.Ms)
		}
		if !x.IsReady(now.Ms) {
			pick.Skip(&x, now.Ms)
			continue
		}
		st := p.leader.state(g.cfg.ID, "")
		admitted := core.Admit(&st, packets, len(picks)-i-1, now)
		if admitted == 0 {
			for _, later := range slices.Backward(picks[i:]) {
				later.PutBack()
			}
			break
		}
		grant := &Grant{Partition: p.leader.id, Tenant: core.Tenant, core: core, part: p, propose: propose, Command: repository.Grant{
			Group: g.cfg.ID, Repo: []byte(pick.Lane.Repo), MaxPackets: uint32(admitted), InTurn: x.MixedPriorities,
		}}
		if core.Head.Cost > 0 {
			grant.Command.Cost, grant.Command.CostOf = core.Head.Cost, core.Head.Seq
		}
		g.pace.Take(1, g.clock())
		if n, core.Owner = n+1, grant; core.Tenant != "" {
			core.Submit(now)
		} else {
			propose(grant)
		}
	}
	return n
}

const surveyTimeout = time.Second

// beginRound asks the leaders of all partitions about the tenants of the next round.
func (g *group) beginRound() {
	n := g.node
	r, wait := g.BeginRound(n.world.Now())
	if r == nil {
		if wait > 0 {
			g.rounds.sleep(wait)
		}
		return
	}
	r.Read()
	q := g.Ask(r, n.world.Layout(), n.world.Now())
	r.Add(n.answer(q, r.Open, true))
	left := len(r.Open) + 1
	next := func() {
		if left--; left == 0 {
			g.rounds.resume(func() { g.endRound(r) })
		}
	}
	g.rounds.busy = true
	for _, id := range slices.Clone(r.Open) {
		n.call(repository.PartitionID(id), surveyTimeout, func(at *Leader, answer func(func())) {
			x := at.node.answer(q, []uint32{id}, at.node == n)
			answer(func() {
				r.Add(x)
				next()
			})
		}, next)
	}
	next()
}

// answer answers a round for those of the partitions that this node leads.
func (n *Node) answer(q *peerv1.TenantUseRequest, partitions []uint32, own bool) *peerv1.TenantUseResponse {
	var led []uint32
	replicas := map[repository.PartitionID]repository.Viewer{}
	for _, l := range n.leaders {
		if slices.Contains(partitions, uint32(l.id)) && l.replica.Surveyed() {
			led, replicas[l.id] = append(led, uint32(l.id)), l.replica
		}
	}
	var s *fair.Scheduler
	if g := n.group(repository.GroupID(q.GetGroup())); g != nil {
		s = g.Scheduler
	}
	a := s.BeginAnswer(q, led, own, n.world.Now())
	a.Read(func(id repository.PartitionID) repository.Viewer { return replicas[id] }, n.world.Now().Ms)
	return a.End()
}

func (g *group) endRound(r *fair.Round) {
	fit, refused := g.EndRound(r, g.node.world.Now())
	for i, core := range slices.Concat(fit, refused) {
		x := core.Owner.(*Grant)
		if i < len(fit) && !x.part.leader.ended {
			x.propose(x)
			continue
		}
		if i < len(fit) {
			x.End(nil)
		}
		g.pace.Take(-1, g.clock())
		x.propose(nil)
	}
}

package fair

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// A worker asks the nodes in rotation, and each node has its own TenantClock. By itself, that would give a tenant with repositories on
// three nodes three times the share of a tenant with one repository. So while lanes wait, each node sends the others a notice in a Round:
//
//   - It lists the turns that the node has served. The others count them on their own clocks, which therefore run together.
//   - It has the turn of the node's first lane. A node whose first lane is another tenant's, and has a later turn, passes a worker on.
//
// Notices only improve the order. A node passes few workers for each notice, so a lost or outdated one costs a few round trips.

const (
	// A notice waits for noticeDelay for each lease beyond the fourth in the previous one, up to maxNoticeDelay. So a busy node sends few.
	noticeDelay, maxNoticeDelay = 5 * time.Millisecond, time.Second
	// maxNoticedTurns limits the tenants in a notice.
	maxNoticedTurns = 256
	// passesPerNotice is how many workers a node passes on for one notice.
	passesPerNotice = 3
	// maxOtherNodes limits the remembered senders. Each restart of a node adds one.
	maxOtherNodes = 1024
)

// front is the turn of a node's first lane at its highest priority. The zero value means that no lane is ready.
type front struct {
	ready    bool
	priority repository.Priority
	turn     float64
	tenant   string
}

// sharedClock holds what a Scheduler has to tell the other nodes, and what they have told it.
type sharedClock struct {
	node   uint64
	number uint64
	served []*peerv1.ServedTurns
	leases int // since the last notice
	front  front

	pending bool          // something may have changed since the last notice
	sendAt  time.Duration // 0 until BeginRound has seen that
	delay   time.Duration

	others map[uint64]*otherNode
}

type otherNode struct {
	front
	now    float64 // its virtual time at that priority
	number uint64
	passes int
}

// front returns the node's front. Under a limit the Lender orders the nodes instead.
func (s *Scheduler) front() front {
	for r := range repository.Priority(repository.Priorities) {
		if s.ready[r] > 0 && s.cfg.FairBy != "" && !s.cfg.Paused && !s.cfg.HasLimits() && s.cfg.Strategy != repository.Sticky {
			l := s.earliestTurn(r, false).queues[r].first()
			return front{true, r, l.Turn, l.Tenant}
		}
	}
	return front{}
}

// Passes reports whether a worker should first ask the other nodes. If so, the caller returns the worker's credit, and offers its lanes again.
func (s *Scheduler) Passes() (passes bool) {
	own := s.front()
	for _, x := range s.shared.others {
		// A node whose clock is far behind has missed notices. The next lease here corrects its clock.
		inStep := x.now >= s.tenants.priorities[own.priority].earliest()
		if own.ready && x.ready && x.priority == own.priority && x.turn < own.turn && x.tenant != own.tenant && inStep {
			x.passes, passes = x.passes+1, true
			x.ready = x.passes < passesPerNotice
		}
	}
	return passes
}

// noteServed adds a lease to the next notice, if any lane waits.
func (s *Scheduler) noteServed(l *ReadyLane, cost uint64) {
	c := &s.shared
	if !c.hasBacklog() && s.Ready() == 0 && !s.cfg.HasLimits() {
		return
	}
	c.leases++
	for _, x := range c.served {
		if string(x.GetTenant()) == l.Tenant && x.GetPriority() == uint32(l.Priority) {
			x.Turn, x.Cost = max(x.GetTurn(), l.Turn), x.GetCost()+cost
			return
		}
	}
	if len(c.served) < maxNoticedTurns {
		c.served = append(c.served, &peerv1.ServedTurns{Tenant: []byte(l.Tenant), Priority: uint32(l.Priority), Turn: l.Turn, Cost: cost})
	}
}

// noteChange asks for a Round if the last notice may be outdated.
func (s *Scheduler) noteChange() {
	if c := &s.shared; !c.pending && s.cfg.FairBy != "" && (len(c.served) > 0 || s.front() != c.front) {
		c.pending, c.sendAt, s.gate.due = true, 0, true
	}
}

// nextNotice returns the notice that is due, or else the time until one may be. That time is 0 if only a change can cause one.
func (s *Scheduler) nextNotice(now Time) (x *peerv1.TurnNotice, wait time.Duration) {
	c := &s.shared
	if !c.pending {
		return nil, 0
	}
	if !c.hasBacklog() { // an idle worker usually takes the lane before that time
		c.delay = max(c.delay, noticeDelay)
	}
	c.sendAt = cmp.Or(c.sendAt, now.Mono+c.delay)
	if now.Mono < c.sendAt {
		return nil, c.sendAt - now.Mono
	}
	own := s.front()
	if len(c.served) > 0 || own != c.front {
		c.number++
		x = &peerv1.TurnNotice{Node: c.node, Number: c.number, Served: c.served, Ready: own.ready, Priority: uint32(own.priority), Turn: own.turn}
		x.Tenant, x.Now = []byte(own.tenant), s.tenants.priorities[own.priority].now
	}
	c.delay = min(time.Duration(max(c.leases-4, 0))*noticeDelay, maxNoticeDelay)
	c.pending, c.front, c.served, c.leases = false, own, nil, 0
	return x, 0
}

// takeNotice counts another node's notice, which may be nil or repeated.
func (s *Scheduler) takeNotice(x *peerv1.TurnNotice) {
	c := &s.shared
	if old := c.others[x.GetNode()]; x == nil || x.GetNode() == c.node || old != nil && old.number >= x.GetNumber() {
		return
	}
	if len(c.others) >= maxOtherNodes {
		clear(c.others)
	}
	c.others[x.GetNode()] = &otherNode{front: front{x.GetReady(), repository.Priority(x.GetPriority()), x.GetTurn(), string(x.GetTenant())}, now: x.GetNow(), number: x.GetNumber()}
	for _, t := range x.GetServed() {
		tenant, r := string(t.GetTenant()), repository.Priority(t.GetPriority()%repository.Priorities)
		step := s.tenants.chargeElsewhere(tenant, r, t.GetTurn(), t.GetCost())
		for _, w := range s.windows {
			if w.queues[r].postpone(tenant, step) {
				w.recount()
			}
		}
	}
}

// hasBacklog reports whether any node's last notice had a ready lane.
func (c *sharedClock) hasBacklog() bool {
	for _, x := range c.others {
		if x.ready {
			return true
		}
	}
	return c.front.ready
}

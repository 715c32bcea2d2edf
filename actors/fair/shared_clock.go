package fair

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// A worker asks the nodes in rotation, and each node has its own TenantClock. A tenant with repositories on three nodes would thus
// get three times as much as a tenant with one repository. So while lanes wait, each node sends the others a "notice" in a Round:
//
//   - It lists the turns that the node has served. The other nodes count these turns too, so all clocks stay close together.
//   - It has the turn of the sender's first lane. A receiver "passes a worker on" if its own first lane is later and of another tenant.
//
// Notices only improve the order. A node passes few workers for each notice, so a lost or outdated one costs a few round trips.

const (
	// A busy node sends few notices: each lease beyond the fourth in a notice delays the next by noticeDelay, up to maxNoticeDelay.
	noticeDelay, maxNoticeDelay = 5 * time.Millisecond, time.Second
	// maxNoticedTurns limits the tenants in a notice.
	maxNoticedTurns = 256
	// passesPerNotice is how many workers a node passes on for one notice.
	passesPerNotice = 3
	// maxOtherNodes limits the remembered senders. Each restart of a node adds one.
	maxOtherNodes = 1024
)

// front describes a node's first lane at its highest priority. The zero value means that no lane is ready.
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
	leases int // the number of leases since the last notice
	front  front

	pending bool          // something may have changed since the last notice
	sendAt  time.Duration // when the pending notice is due; 0 until BeginRound has scheduled it
	delay   time.Duration

	others map[uint64]*otherNode
}

type otherNode struct {
	front
	now    float64 // the node's virtual time at the priority of its front
	number uint64
	passes int
}

// front returns the node's front. It is zero where notices do not order the nodes, as in a group with limits, where the Lender does.
func (s *Scheduler) front() front {
	for r := range repository.Priority(repository.Priorities) {
		if s.ready[r] > 0 && s.cfg.FairBy != "" && !s.cfg.Paused && !s.cfg.HasLimits() && s.cfg.Strategy != repository.Sticky {
			l := s.earliestWindow(r, false).queues[r].first()
			return front{true, r, l.Turn, l.Tenant}
		}
	}
	return front{}
}

// TryPass decides whether a worker should first ask the other nodes, and counts that against passesPerNotice. If so, the caller
// returns the worker's credit, and offers its lanes again.
func (s *Scheduler) TryPass() (passes bool) {
	own := s.front()
	for _, x := range s.sharedClock.others {
		// A node whose clock is far behind has missed notices. The next lease here corrects its clock.
		inStep := x.now >= s.tenantClock.priorities[own.priority].oldestKept()
		if own.ready && x.ready && x.priority == own.priority && x.turn < own.turn && x.tenant != own.tenant && inStep {
			x.passes, passes = x.passes+1, true
			x.ready = x.passes < passesPerNotice
		}
	}
	return passes
}

// noteServed adds a lease to the next notice, if a lane waits on any node or the group has limits.
func (s *Scheduler) noteServed(l *ReadyLane, cost uint64) {
	c := &s.sharedClock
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
	if c := &s.sharedClock; !c.pending && s.cfg.FairBy != "" && (len(c.served) > 0 || s.front() != c.front) {
		c.pending, c.sendAt, s.gate.due = true, 0, true
	}
}

// takeDueNotice returns the due notice and starts the next. If none is due, it returns the time until one may be, or 0 if none is pending.
func (s *Scheduler) takeDueNotice(now Time) (x *peerv1.TurnNotice, wait time.Duration) {
	c := &s.sharedClock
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
		x.Tenant, x.Now = []byte(own.tenant), s.tenantClock.priorities[own.priority].now
	}
	c.delay = min(time.Duration(max(c.leases-4, 0))*noticeDelay, maxNoticeDelay)
	c.pending, c.front, c.served, c.leases = false, own, nil, 0
	return x, 0
}

// receiveNotice counts another node's notice on this node's clock. It ignores a nil, own or outdated notice.
func (s *Scheduler) receiveNotice(x *peerv1.TurnNotice) {
	c := &s.sharedClock
	if old := c.others[x.GetNode()]; x == nil || x.GetNode() == c.node || old != nil && old.number >= x.GetNumber() {
		return
	}
	if len(c.others) >= maxOtherNodes {
		clear(c.others)
	}
	c.others[x.GetNode()] = &otherNode{front: front{x.GetReady(), repository.Priority(x.GetPriority()), x.GetTurn(), string(x.GetTenant())}, now: x.GetNow(), number: x.GetNumber()}
	for _, t := range x.GetServed() {
		tenant, r := string(t.GetTenant()), repository.Priority(t.GetPriority()%repository.Priorities)
		step := s.tenantClock.chargeElsewhere(tenant, r, t.GetTurn(), t.GetCost())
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

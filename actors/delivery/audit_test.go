package delivery

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

func (d *deliveryHarness) auditDelivery() {
	if isClosed(d.service.Stopping()) {
		return
	}
	// idle: the test holds nothing back, so every command has finished.
	idle := !d.applying() && !slices.ContainsFunc(d.taps, func(p *partitionTap) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.barriers)+len(p.commands.calls)+len(p.grants.calls)+len(p.settles.calls) > 0
	})
	led := 0
	for _, k := range d.service.liveLeaders() {
		d.auditLeader(k, idle)
		if k.isLeading() {
			led++
		}
	}
	d.counts("partitions that delivery leads", int(d.service.ledPartitions.Load()), led)
	for _, g := range d.service.allGroups() {
		d.auditLanes(g)
		d.auditSessions(g, idle)
	}
	d.auditWorkers()
}

func (d *deliveryHarness) auditLeader(k *partitionLeader, idle bool) {
	stored := map[laneKey]repository.Token{}
	_ = d.taps[k.id].Partition.View(func(m *repository.View) error {
		return m.Leases(func(x repository.Lease) bool { stored[laneKey{x.Group, x.Repo}] = x.Token; return true })
	})
	term, _ := d.taps[k.id].Leading()
	now := k.service.mono()
	k.mu.Lock()
	defer k.mu.Unlock()
	d.require(k.term == term, "the keeper has the partition's term")
	d.require(len(k.confirmedRenewals)+len(k.failedRenewals) == 0, "decided renewals are answered")
	if !k.serving {
		d.require(len(k.windows)+k.deadlines.Len()+len(k.queuedRenewals)+len(k.roundRenewals) == 0, "a follower has no windows, deadlines or renewals")
		return
	}
	d.require(!idle || len(k.roundRenewals) == 0 && (len(k.queuedRenewals) == 0 || now < k.nextRoundAt), "renewals wait for the next round only")
	timed := 0
	for key, l := range k.leases {
		d.require(!idle || stored[key] == l.token, "a known lease is in the state")
		d.require(!idle || !l.expiring, "an expiry is decided")
		d.require(l.deadline.IsQueued() != l.expiring, "a lease has a deadline until it expires")
		if l.deadline.IsQueued() {
			timed++
			d.require(l.deadline.At() > now, "no deadline is missed")
			d.require(int64(l.deadline.At()) == l.expiresAt.Load() || l.isExpired(now) && l.deadline.At() <= now+refuse.RetrySoon, "a lease ends at its deadline")
		}
	}
	d.counts("deadlines", k.deadlines.Len(), timed)
	if idle {
		d.counts("leases", len(k.leases), len(stored))
	}
	for _, w := range k.windows {
		w.g.lock()
		d.require(!idle || !w.backfilling, "a backfill has ended")
		w.g.schedulerMu.Unlock()
	}
}

func (d *deliveryHarness) auditLanes(g *consumerGroup) {
	ready, aside, busy := 0, 0, g.hasWorkers()
	for _, k := range d.service.liveLeaders() {
		k.mu.Lock()
		w := k.windows[g.id]
		d.require(g.windows.Load(k.id) == w, "group and keeper have the same window")
		d.require(w != nil || !busy || !k.serving, "a group with workers has a window")
		if w != nil {
			g.lock()
			stable, variant := w.Pickable()
			inWindow := w.Ready(repository.PriorityHigh) + w.Ready(repository.PriorityNormal) + w.Ready(repository.PriorityLow)
			d.counts("lanes of a window", stable, inWindow*oneIf(!w.IsBlocked()))
			g.schedulerMu.Unlock()
			ready, aside = ready+stable, aside+variant
		}
		k.mu.Unlock()
	}
	d.counts("lanes of a group", int(g.readyLanes.Load()), ready)
	d.counts("lanes of a variant", int(g.variants.readyLanes.Load()), aside)
}

func (d *deliveryHarness) auditSessions(g *consumerGroup, idle bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v, here := g.variants, map[string]variantPresence{}
	hungry, asking, sleeping, stable := 0, 0, 0, 0
	// Waking an on-demand or throttled session may have no effect. Lanes then wait for
	// wakeForWaitingLanes.
	cfg := g.cfg.Load()
	d.nudges = d.nudges || g.onDemandSessions.Load() > 0 || cfg.RateLimit+cfg.WorkerRate > 0
	prompt := !d.nudges
	for _, s := range g.sessions {
		g.limiter.mu.Lock()
		sleeps := s.throttled
		g.limiter.mu.Unlock()
		s.worker.limiter.mu.Lock()
		limited := sleeps || s.worker.limiter.throttled == s
		s.worker.limiter.mu.Unlock()
		hungry += oneIf(s.waiting)
		sleeping += oneIf(sleeps)
		d.require((s.waiting && s.inVariant()) == slices.Contains(v.waiting, s), "a session waits with its own kind")
		s.mu.Lock()
		d.auditLeases(s, idle)
		h := s.conn
		d.require(h != nil || !s.waiting && !sleeps, "a session without a worker waits for nothing")
		if h != nil {
			asking += oneIf(s.onDemand.enabled)
			stable += oneIf(!s.inVariant())
			d.require(s.inVariant() == (h.variant != ""), "a session is of its worker's variant")
			p := here[h.variant]
			here[h.variant] = variantPresence{connected: p.connected + 1, silent: p.silent + oneIf(h.silent)}
			if wants := s.credit.Free() > 0 || s.onDemand.enabled && !s.onDemand.readySignalled; wants && idle && s.takesGrants() && !limited {
				d.require(s.waiting, "a session with credit waits for lanes")
				d.require(!prompt || s.readyLanes() == 0, "no lane waits while a session has credit")
			}
		}
		s.mu.Unlock()
	}
	d.counts("waiting sessions", len(g.waiting)+len(v.waiting), hungry)
	d.counts("waiting sessions of variants", int(v.waitingCount.Load()), len(v.waiting))
	d.counts("asking sessions", int(g.onDemandSessions.Load()), asking)
	if c := g.stickySet.Load(); c != nil {
		d.counts("sessions that own repositories", len(c.sessions), stable)
	}
	g.limiter.mu.Lock()
	d.counts("sessions that wait for the rate limit", len(g.limiter.throttled), sleeping)
	d.require(sleeping == 0 || g.limiter.timerAt.After(time.Now()), "the rate limit's alarm is set while a session sleeps")
	g.limiter.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	for name, p := range v.presence {
		d.counts("workers of a variant", p.connected, here[name].connected)
		d.counts("silent workers of a variant", p.silent, here[name].silent)
	}
}

// auditLeases is called with s.mu held.
func (d *deliveryHarness) auditLeases(s *session, idle bool) {
	leases, held, withheld := 0, 0, 0
	var prev *openLease
	for l := s.leases; l != nil; prev, l = l, l.next {
		leases++
		withheld += oneIf(l.hold != nil)
		d.require(l.linked && l.prev == prev && l.s == s, "the list of leases is consistent")
		l.mu.Lock()
		held += l.batch.Held()
		d.require(!l.batch.Ended(), "a lease that ended is unlinked")
		d.require(!idle || !l.batch.StepInFlight(), "a settlement is decided")
		// A worker that came back may settle what it held before. If that fails, the packets are pending and not queued.
		if l.batch.Undelivered() > 0 && !l.redelivered && s.conn != nil && !s.draining {
			d.require(l.hold != nil || slices.Contains(s.queue.Items(), l), "packets to hand out are queued or recalled")
		}
		l.mu.Unlock()
	}
	credit := s.credit
	credit.ReleaseExpired() // without the packets of lost leases
	d.counts("credit in use", credit.Held(), held+s.reserved)
	d.counts("withheld leases", s.heldBack, withheld)
	d.require(!s.running && !s.wakeRequested && len(s.inbox) == 0, "the pump has done its work")
	d.require(s.refs.Load() > 0, "a session without references is forgotten")
	if idle {
		d.require(s.grantsInFlight == 0 && s.reserved == 0, "grants are decided")
		d.counts("references of a session", int(s.refs.Load()), leases+oneIf(s.conn != nil))
	}
}

func (d *deliveryHarness) auditWorkers() {
	r := d.service.workers
	r.mu.Lock()
	known, gone := maps.Clone(r.known), r.withoutSession.Len()
	r.mu.Unlock()
	without := 0
	for key, m := range known {
		s, connected := d.service.findSession(key), false
		if s != nil {
			s.mu.Lock()
			connected = s.conn != nil && s.conn.direct
			s.mu.Unlock()
		}
		without += oneIf(s == nil)
		r.mu.Lock()
		d.counts("sessions of a worker", m.sessions, oneIf(s != nil))
		d.counts("connections of a worker", m.connected, oneIf(connected))
		d.require((m.withoutSessionElement == nil) == (s != nil), "a worker is listed as gone when it has no session")
		r.mu.Unlock()
	}
	d.counts("workers that are gone", gone, without)
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (d *deliveryHarness) require(ok bool, rule string) {
	if !ok {
		d.t.Errorf("audit: violated: %s", rule)
	}
}

func (d *deliveryHarness) counts(what string, counter, actual int) {
	if counter != actual {
		d.t.Errorf("audit: %s: counted %d, there are %d", what, counter, actual)
	}
}

package delivery

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// maxLanesPerRound bounds the lanes that a session picks at once, so that a session with much
// credit leaves lanes for the others.
const maxLanesPerRound = 64

// The delays before a lane is picked again. clockSlackMs applies when Apply found the lane not
// ready, because log time lags this node's clock. refusedGrantDelayMs applies when the grant was
// not applied.
const (
	clockSlackMs        = 5
	refusedGrantDelayMs = 20
)

// requestGrants adds grants to cb until the session's credit or the ready lanes are used up.
func (s *session) requestGrants(cb *commandBatch) {
	// The connection may close between reserving credit and requesting the grant. Without a
	// reference the session would be deleted then, and a worker that reconnects would not find the
	// lease.
	s.refs.Add(1)
	defer s.unref()
	cb.preferOwnRepos(s)
	for {
		s.mu.Lock()
		s.updateDefaultCredit()
		budget, size, leaseMs, requester := 0, s.leaseSize(s.g.cfg.Load().MaxBatch), s.leaseMs(), s.conn
		if s.takesGrants() {
			budget = s.reserve(s.g.service.cfg.MaxCredit)
		}
		s.reserved += budget
		s.mu.Unlock()
		if budget == 0 {
			s.passOnWakeup()
			return
		}
		allowed := s.limitReserved(requester, budget)
		if allowed == 0 {
			return
		}
		left := allowed
		cb.oldestFirst = requester.takesOldestFirst()
		s.pickLanes(cb, cb.lanesToPick(allowed))
		for i := 0; i < len(cb.picked); {
			n := 1
			for i+n < len(cb.picked) && cb.picked[i+n].leader == cb.picked[i].leader {
				n++
			}
			left = s.grantPicked(cb, cb.picked[i:i+n], requester, left, size, leaseMs, len(cb.picked)-i-n)
			i += n
		}
		s.unreserve(requester, left)
		s.refundTokens(left)
		if len(cb.picked) > 0 {
			continue
		}
		s.addWaiting()
		if s.readyLanes() <= 0 { // checked after joining the waiting list, so that no event is missed
			s.growLeases(cb)
			s.returnOpenAsk()
			return
		}
	}
}

// takesGrants reports whether the session may get new leases. A clogged connection may not: its leases would expire
// without using an attempt or its credit, so it could keep packets from other workers without end. The caller holds s.mu.
func (s *session) takesGrants() bool { return s.conn != nil && !s.draining && !s.conn.clogged }

// passOnWakeup handles a wake-up of a session that has no credit. If the session must request its credit from the worker's entry node,
// passOnWakeup tells that node that there is work. Otherwise it wakes another session to take the ready lanes.
func (s *session) passOnWakeup() {
	if s.wantsReadySignal() {
		if _, ok := s.takeTokens(0); !ok {
			return // the limiter wakes the session later
		}
		s.addWaiting() // first, so that a lane that becomes ready now wakes this session
		if s.readyLanes() <= 0 && s.hasGrowthOffers() {
			s.signalReady()
		}
	}
	if s.readyLanes() > 0 && !s.signalReady() {
		s.g.wake(1)
	}
}

// grantPicked adds the grants for picks, which are of one partition, and returns the remaining
// credit. It reads the lanes first, so that a grant reserves no more credit than it needs and a
// leased lane costs no command. laterPicks is the number of picked lanes in other partitions that
// still need credit.
func (s *session) grantPicked(cb *commandBatch, picks []pickedLane, requester *Connection, credit int, size lease.Size, leaseMs uint32, laterPicks int) (left int) {
	pl, now := picks[0].leader, s.g.service.cfg.NowMs()
	cb.previews = cb.previews[:0]
	err := pl.partition.View(func(m *repository.View) error {
		for i := range picks {
			cb.previews = append(cb.previews, previewLane(m, picks[i].w, picks[i].lane, now))
		}
		return nil
	})
	next, limited := 0, picks[0].w.isLimited()
	if b := picks[0].w.borrower.Load(); b != nil {
		defer b.endTurn(b.servedAmong(picks))
	}
picking:
	for ; next < len(picks) && credit > 0; next++ {
		p, action, readyMs := &picks[next], dropLane, int64(0)
		switch {
		case err != nil || cb.previews[next].err != nil:
			action, readyMs = delayLane, now+refusedGrantDelayMs
		case cb.previews[next].readyMs > now:
			action, readyMs = delayLane, cb.previews[next].readyMs
		case cb.previews[next].waiting > 0 && s.reroute(p, &cb.previews[next]): // the lane is for other workers
			s.returnTurn(p.lane.Priority)
			continue
		case cb.previews[next].waiting > 0:
			n := size.Credit(cb.previews[next].waiting, credit, len(picks)-next-1+laterPicks+max(int(s.readyLanes()), 0))
			inTurn := cb.previews[next].mixedPriorities
			if limited || cb.previews[next].restrained != "" {
				admitted, x, err := pl.admit(p.w, p.lane, &cb.previews[next], n, len(picks)-next-1)
				if err != nil {
					action, readyMs = delayLane, now+refusedGrantDelayMs
					break
				}
				if n = admitted; n == 0 {
					break picking
				}
				x.tenant = cmp.Or(cb.previews[next].restrained, limitedTenant(s.g.cfg.Load(), p.lane.Repo, cb.previews[next].tenant))
				s.addAdmittedGrant(cb, p, requester, n, leaseMs, inTurn, &x)
			} else {
				s.addGrant(cb, p, requester, grantSize{n, size.Packets(n)}, leaseMs, inTurn)
			}
			credit -= n
			cb.averagePackets += n - cb.averagePackets>>4
			continue
		}
		s.returnTurn(p.lane.Priority)
		pl.finishLane(p.w, p.lane, action, readyMs)
	}
	for i := len(picks) - 1; i >= next; i-- { // backwards, because each goes to the front of the window
		s.returnTurn(picks[i].lane.Priority)
		pl.finishLane(picks[i].w, picks[i].lane, keepLane, 0)
	}
	return credit
}

// lanePreview is a lane's state just before its grant is requested.
type lanePreview struct {
	mixedPriorities bool // packets of several priorities wait
	waiting         int  // an upper bound; 0: leased, empty or skipped
	readyMs         int64
	matched         bool   // a packet of the lane matched the group's variant
	tried           bool   // its next packet was granted before
	tenant          string // see LaneInfo.Tenant
	restrained      string // the lane's tenant if it is held or paused
	err             error
}

func previewLane(m *repository.View, w *readyWindow, l *lease.ReadyLane, now int64) (x lanePreview) {
	g := w.g.id
	info, err := m.Lane(g, nocopy.Bytes(l.Repo))
	if err != nil || info.Token != 0 || !info.Waiting || w.waitsForRoom(m, l.Repo, now) {
		return lanePreview{err: err}
	}
	most, err := mostWaiting(m, l.Repo, &info)
	if err != nil {
		return lanePreview{err: err}
	}
	restrained, err := m.RestrainedTenant(g, l.Repo, info.Tenant, now)
	return lanePreview{
		waiting: int(most), readyMs: info.ReadyMs, mixedPriorities: info.MixedPriorities, matched: info.Matched,
		tried: info.HeadSeq != 0, tenant: info.Tenant, restrained: restrained, err: err,
	}
}

// mostWaiting returns an upper bound of a lane's unfinished packets of one priority. It is at least 1.
func mostWaiting(m *repository.View, name string, info *repository.LaneInfo) (uint64, error) {
	repo, _, err := m.Repo(nocopy.Bytes(name))
	most := uint64(1)
	for r, n := range repo.Counts { // these counts include packets that only other groups still need
		most = max(most, min(n, uint64(repo.Head-min(repo.Head, info.Cursors[r]))))
	}
	return min(most, 1<<20), err
}

// continueLane requests the next grant of a lane whose lease ends with a settlement in cb, so that
// both share an entry. It does nothing while other lanes are ready, because those go first.
func (s *session) continueLane(cb *commandBatch, l *openLease) {
	l.mu.Lock()
	requested := l.growth == growthInFlight
	l.mu.Unlock()
	if requested || s.readyLanes() > 0 || s.g.isPaused() || s.laneChangedVariant(l) {
		return
	}
	pl := l.leader
	s.mu.Lock()
	n, size, leaseMs, requester := 0, s.leaseSize(s.g.cfg.Load().MaxBatch), s.leaseMs(), s.conn
	if s.takesGrants() {
		n = s.reserve(size.Credit(size.Lease, s.freeCredit(), 0))
	}
	s.reserved += n
	s.mu.Unlock()
	if n == 0 {
		return
	}
	if n = s.limitReserved(requester, n); n == 0 {
		return
	}
	pl.mu.Lock()
	w, term := pl.windows[s.g.id], pl.term
	var lane *lease.ReadyLane
	ok := false
	if w != nil && pl.serving && !w.blocked {
		if lane, ok = w.Claim(l.repo, repository.PriorityNormal); ok {
			w.updateCounts()
		}
	}
	pl.mu.Unlock()
	if !ok {
		s.unreserve(requester, n)
		s.refundTokens(n)
		s.wake() // the pump may have found no credit while it was reserved here
		return
	}
	if w.isLimited() {
		s.continueLimited(cb, &pickedLane{pl, w, lane, term}, requester, n, leaseMs, l.hasOtherPriorities)
		return
	}
	s.addGrant(cb, &pickedLane{pl, w, lane, term}, requester, grantSize{n, size.Packets(n)}, leaseMs, l.hasOtherPriorities)
}

// grantSize is the credit that is reserved for a grant, and the grant's limit. Packets beyond the
// credit are extra packets.
type grantSize struct{ credit, packets int }

func (s *session) addGrant(cb *commandBatch, p *pickedLane, requester *Connection, n grantSize, leaseMs uint32, inTurn bool) {
	s.refs.Add(1)
	s.mu.Lock()
	s.grantsInFlight++
	s.mu.Unlock()
	s.addCountedGrant(cb, p, requester, n, leaseMs, inTurn)
}

// addCountedGrant is addGrant for a caller that has already incremented grantsInFlight and refs.
func (s *session) addCountedGrant(cb *commandBatch, p *pickedLane, requester *Connection, n grantSize, leaseMs uint32, inTurn bool) {
	op := s.g.service.newGrantOp()
	op.requester = requester
	op.s, op.leader, op.w, op.lane, op.term, op.reserved = s, p.leader, p.w, p.lane, p.term, n.credit
	op.at, op.promoted, op.newcomer = time.Now(), p.lane.IsPromoted(), p.lane.IsNewcomer()
	op.cmd = repository.Grant{
		Group: s.g.id, Repo: nocopy.Bytes(p.lane.Repo), Session: nocopy.Bytes(s.name), Worker: s.label.Load(),
		MaxPackets: uint32(n.packets), MaxBytes: s.g.service.cfg.GrantBytes, LeaseMs: leaseMs, InTurn: inTurn, Outlet: requester.handouts.Outlet(),
	}
	cb.grants = append(cb.grants, op)
}

// grantOp is a grant in flight. It is pooled, and keeps its own copy of the result.
type grantOp struct {
	s         *session
	requester *Connection // the connection whose credit it uses
	leader    *partitionLeader
	w         *readyWindow
	lane      *lease.ReadyLane
	grows     *openLease // set only for a grant ahead: the lease to which the packets are added; its lane is not in the window
	term      uint64
	reserved  int
	admission admission
	tenant    string // if set, the grant must pass the group's tenantGate
	claim     *tenantClaim
	promoted  bool      // copied from the lane, which may change once it is back in the window
	newcomer  bool      // copied likewise
	at        time.Time // wall clock before the proposal; the promised time counts from here
	cmd       repository.Grant
	res       repository.GrantResult
	err       error
	onDone    func(*repository.GrantResult, error)
}

// done receives the result in the partition loop. It updates the window at once, because a later
// entry's event must find the lane removed, and leaves the rest to the pump.
func (op *grantOp) done(res *repository.GrantResult, err error) {
	op.err = err
	items := op.res.Packets[:0]
	op.res = repository.GrantResult{Packets: items}
	// Delay the lane if the grant was not applied. Otherwise it would be requested in a tight loop
	// while there is no leader or the partition is overloaded.
	action, readyMs := delayLane, op.leader.service.cfg.NowMs()+refusedGrantDelayMs
	if err == nil {
		op.res = *res
		op.res.Packets = append(items, res.Packets...)
		if res.MadeDeadLetters {
			op.leader.skipExpiredIfNoRoom(op.w)
		}
		switch res.Code {
		case repository.Void, repository.Paused: // the next page brings the group's settings
		case repository.Limited: // Apply found a hold or a limit that the sessions did not know yet
			op.leader.limitsChanged(op.cmd.Group)
		case repository.NotReady:
			readyMs = max(res.ReadyMs, op.leader.service.cfg.NowMs()+clockSlackMs)
		case repository.OK:
			op.chargeTenant()
			action = dropLane
		default:
			action = dropLane
		}
	}
	op.releaseLimits()
	if op.grows == nil {
		op.leader.finishLane(op.w, op.lane, action, readyMs)
	}
	op.s.post(op)
}

// finish registers the lease and queues its packets for delivery.
func (op *grantOp) finish(cb *commandBatch) {
	s, pl := op.s, op.leader
	defer s.unref()
	defer op.recycle()
	if op.grows != nil {
		if op.err == nil && op.res.Code == repository.OK && op.res.Token == op.cmd.Grows {
			op.finishGrowth(cb)
			return
		}
		op.grows.setGrowth(growthRefused)
	}
	var l *openLease
	unused := max(op.reserved-len(op.res.Packets), 0)
	if op.err == nil && op.res.Code == repository.OK {
		l = newLease(s, pl, op.lane.Repo, op.cmd.LeaseMs, &op.res)
		l.outlet = op.cmd.Outlet
		l.batch.MarkExtra(max(len(op.res.Packets)-op.reserved, 0))
		l.promisedMs = op.at.UnixMilli() + int64(op.cmd.LeaseMs)
		if l.laneHasMore {
			l.growsFrom = pl.service.mono() + time.Since(op.at)
		}
		if !pl.registerLease(l, op.term) {
			l = nil // the term has ended, and the next leader loads the lease
		}
	} else if op.err == nil && op.res.Code == repository.UnknownGroup {
		pl.service.log.Debug("grant lease", "group", s.g.cfg.Load().Name, "partition", pl.partition.ID(), "error", "the partition does not know the group: it was deleted")
	}
	s.mu.Lock()
	s.grantsInFlight--
	op.countUntaken()
	s.reserved -= op.reserved
	if l == nil {
		s.credit.Release(op.reserved)
		s.refundAsk(op.requester, op.reserved)
		s.mu.Unlock()
		s.refundTokens(op.reserved)
		return
	}
	s.credit.Release(unused)
	s.refundAsk(op.requester, unused)
	l.startsFirst = op.promoted || s.overtaking.admit(op.newcomer)
	s.linkLease(l)
	l.requester = op.requester
	h := s.conn
	var holds leaseHolds
	switch {
	case s.draining || h == nil:
		n := l.releasePending(cb)
		s.credit.Release(n)
		s.refundAsk(op.requester, n)
	case h != nil && h != op.requester: // the worker has reconnected, and may have been at another leader
		l.mu.Lock()
		l.redelivered = s.onDemand.enabled // the credit from Ask ended with the old connection
		l.mu.Unlock()
		holds.add(l, nil)
	default:
		s.queue.Push(l)
		s.offerGrowth(l)
	}
	s.mu.Unlock()
	s.refundTokens(unused)
	holds.confirm()
	if h != nil && !h.pull && holds == nil { // a pull waits for all its grants, and the pump signals it
		h.signal()
	}
}

func (op *grantOp) recycle() {
	d, items := op.leader.service, op.res.Packets[:0]
	*op = grantOp{onDone: op.onDone, res: repository.GrantResult{Packets: items}}
	d.grantPool.Put(op)
}

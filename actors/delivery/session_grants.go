package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// maxLanesPerRound bounds the lanes that a session picks at once, so that a session with much
// credit leaves lanes for the others.
const maxLanesPerRound = 64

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
		if s.passesOn(requester, budget) {
			return
		}
		allowed := s.limitReserved(requester, budget)
		if allowed == 0 {
			return
		}
		left := allowed
		cb.want.OldestFirst = requester.takesOldestFirst()
		s.pickLanes(cb, cb.lanesToPick(allowed))
		for i := 0; i < len(cb.picked); {
			n := 1
			for i+n < len(cb.picked) && cb.picked[i+n].Window == cb.picked[i].Window {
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
func (s *session) grantPicked(cb *commandBatch, picks []fair.Pick, requester *Connection, credit int, size lease.Size, leaseMs uint32, laterPicks int) (left int) {
	w, nowMs := windowOf(picks[0].Window), s.g.service.cfg.NowMs()
	cb.readPreviews(w, picks, nowMs)
	next, limited := 0, w.isLimited()
	for ; next < len(picks) && credit > 0; next++ {
		grant, x := fair.Grant{Pick: picks[next]}, &cb.previews[next]
		checked := limited || x.Restrained != ""
		if checked && x.IsReady(nowMs) {
			grant.Read(s.g.cfg.Load(), x, nowMs)
		}
		if !x.IsReady(nowMs) {
			s.g.schedule(func() { grant.Skip(x, nowMs) })
			continue
		}
		if s.reroute(grant.Pick, x) { // the lane is for other workers
			continue
		}
		n := size.Credit(x.Waiting, credit, len(picks)-next-1+laterPicks+max(int(s.readyLanes()), 0))
		if !checked {
			s.addGrant(cb, grant.Pick, requester, grantSize{n, size.Packets(n)}, leaseMs, x.MixedPriorities)
		} else if n = s.grantLimited(cb, &grant, requester, n, len(picks)-next-1, leaseMs, x.MixedPriorities); n == 0 {
			break
		}
		credit -= n
		cb.averagePackets += n - cb.averagePackets>>4
	}
	for _, p := range slices.Backward(picks[next:]) { // backwards, because each goes to the front of the window
		s.g.schedule(p.PutBack)
	}
	return credit
}

// readPreviews fills cb.previews. A lane that waits for room on the disk counts as empty.
func (cb *commandBatch) readPreviews(w *readyWindow, picks []fair.Pick, nowMs int64) {
	cb.previews = append(cb.previews[:0], make([]fair.Preview, len(picks))...)
	err := w.leader.partition.View(func(m *repository.View) error {
		for i, p := range picks {
			if !w.waitsForRoom(m, p.Lane.Repo, nowMs) {
				cb.previews[i] = fair.ReadPreview(m, w.g.id, p.Lane.Repo, nowMs)
			}
		}
		return nil
	})
	for i := 0; err != nil && i < len(picks); i++ {
		cb.previews[i].Err = err
	}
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
	w, p, ok := s.g.windows.Load(l.leader.id), fair.Pick{}, false
	if w != nil {
		s.g.schedule(func() { p, ok = w.Continue(l.repo) })
	}
	if !ok {
		s.unreserve(requester, n)
		s.refundTokens(n)
		s.wake() // the pump may have found no credit while it was reserved here
		return
	}
	if w.isLimited() {
		s.continueLimited(cb, p, requester, n, leaseMs, l.hasOtherPriorities)
		return
	}
	s.addGrant(cb, p, requester, grantSize{n, size.Packets(n)}, leaseMs, l.hasOtherPriorities)
}

// grantSize is the credit that is reserved for a grant, and the grant's limit. Packets beyond the
// credit are extra packets.
type grantSize struct{ credit, packets int }

func (s *session) addGrant(cb *commandBatch, p fair.Pick, requester *Connection, n grantSize, leaseMs uint32, inTurn bool) {
	s.refs.Add(1)
	s.mu.Lock()
	s.grantsInFlight++
	s.mu.Unlock()
	s.addCountedGrant(cb, p, requester, n, leaseMs, inTurn)
}

// addCountedGrant is addGrant for a caller that has already incremented grantsInFlight and refs.
func (s *session) addCountedGrant(cb *commandBatch, p fair.Pick, requester *Connection, n grantSize, leaseMs uint32, inTurn bool) {
	op := s.g.service.newGrantOp()
	op.requester = requester
	op.s, op.w, op.grant.Pick, op.reserved = s, windowOf(p.Window), p, n.credit
	op.at, op.promoted, op.newcomer = time.Now(), p.Lane.IsPromoted(), p.Lane.IsNewcomer()
	op.cmd = repository.Grant{
		Group: s.g.id, Repo: nocopy.Bytes(p.Lane.Repo), Session: nocopy.Bytes(s.name), Worker: s.label.Load(),
		MaxPackets: uint32(n.packets), MaxBytes: s.g.service.cfg.GrantBytes, LeaseMs: leaseMs, InTurn: inTurn, Outlet: requester.handouts.Outlet(),
	}
	cb.grants = append(cb.grants, op)
}

// grantOp is a grant in flight. It is pooled, and keeps its own copy of the result.
type grantOp struct {
	s         *session
	requester *Connection // the connection whose credit it uses
	w         *readyWindow
	grant     fair.Grant
	grows     *openLease // set only for a grant ahead: the lease to which the packets are added; its lane is not in the window
	reserved  int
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
	if err != nil {
		res = nil
	} else {
		op.res = *res
		op.res.Packets = append(items, res.Packets...)
		if res.MadeDeadLetters {
			op.w.leader.skipExpiredIfNoRoom(op.w)
		}
		if res.Code == repository.Limited { // Apply found a hold or a limit that the sessions did not know yet
			op.w.leader.limitsChanged(op.cmd.Group)
		}
	}
	if g := op.w.g; op.grows == nil {
		now := g.service.now()
		g.schedule(func() { op.grant.End(res, op.cmd.Cost, now) })
	}
	op.s.post(op)
}

// finish registers the lease and queues its packets for delivery.
func (op *grantOp) finish(cb *commandBatch) {
	s, pl := op.s, op.w.leader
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
		l = newLease(s, pl, op.grant.Lane.Repo, op.cmd.LeaseMs, &op.res)
		l.outlet = op.cmd.Outlet
		l.batch.MarkExtra(max(len(op.res.Packets)-op.reserved, 0))
		l.promisedMs = op.at.UnixMilli() + int64(op.cmd.LeaseMs)
		if l.laneHasMore {
			l.growsFrom = pl.service.mono() + time.Since(op.at)
		}
		if !pl.registerLease(l, op.w.term) {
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
	l.startsFirst = op.promoted || s.overtaking.Admit(op.newcomer)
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
	d, items := op.w.leader.service, op.res.Packets[:0]
	*op = grantOp{onDone: op.onDone, res: repository.GrantResult{Packets: items}}
	d.grantPool.Put(op)
}

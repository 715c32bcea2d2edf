package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// maxLanesPerRound bounds the lanes that a session takes from the windows at
// once, so that one with much credit does not take every lane before the others
// have looked.
const maxLanesPerRound = 64

// How long a lane rests, in milliseconds: one that the core called not ready
// though this node's clock says it is, because the log's time runs a little
// behind; and one whose grant was not decided at all.
const (
	clockSlackMs        = 5
	refusedGrantDelayMs = 20
)

// requestGrants asks for grants until the session's credit or the lanes are used up. The
// grants are in ws then.
func (s *session) requestGrants(cb *commandBatch) {
	// The handle may close between reserving credit and asking for the grant. Without a reference the session would be
	// forgotten then, and a worker that reconnects would not find the lease.
	s.refs.Add(1)
	defer s.unref()
	turn := int(s.nextPartition.Add(1))
	cb.preferOwnRepos(s)
	for {
		s.mu.Lock()
		budget, batch, leaseMs, requester := 0, s.batchSize(), s.leaseMs, s.conn
		if s.conn != nil && !s.draining {
			budget = s.reserve(s.g.d.cfg.MaxCredit)
		}
		s.reserved += budget
		s.mu.Unlock()
		if budget == 0 {
			s.passOnWakeup()
			return
		}
		allowed := s.takeTokens(budget)
		if allowed < budget {
			s.unreserve(requester, budget-allowed)
		}
		if allowed == 0 { // woken when a limit lets it go on
			s.returnOpenAsk()
			return
		}
		left := allowed
		s.pickLanes(cb, turn, max(1, min(allowed/cb.packetsPerLane(), maxLanesPerRound)))
		for i := 0; i < len(cb.picked); {
			n := 1
			for i+n < len(cb.picked) && cb.picked[i+n].k == cb.picked[i].k {
				n++
			}
			left = s.grantPicked(cb, cb.picked[i:i+n], requester, left, batch, leaseMs)
			i += n
		}
		s.unreserve(requester, left)
		s.refundTokens(left)
		if len(cb.picked) > 0 {
			continue
		}
		s.addWaiting()
		if s.readyLanes() <= 0 { // looked at after it waits, or an event between could pass by
			s.returnOpenAsk()
			return
		}
	}
}

// passOnWakeup lets another session have what this one has no credit for, unless this one
// is to be asked for it first.
func (s *session) passOnWakeup() {
	if s.wantsReadySignal() {
		if !s.worker.limiter.hasTokens(s) {
			s.wakeAnother()
			return // told once there is something to ask for
		}
		if !s.g.limiter.hasTokens(s) {
			return // likewise
		}
		s.addWaiting() // first: else what turns ready now would wake nobody
	}
	if s.readyLanes() > 0 && !s.signalReady() {
		s.g.wake(1)
	}
}

// grantPicked prepares the grants of picks, which are of one partition, and returns what
// is left of the credit. It looks at the lanes first, so that a grant reserves no
// more than there is, and a lane that is leased costs no command.
func (s *session) grantPicked(cb *commandBatch, picks []pickedLane, requester *Connection, credit int, batch, leaseMs uint32) (left int) {
	pl, now := picks[0].k, s.g.d.cfg.NowMs()
	cb.previews = cb.previews[:0]
	err := pl.p.View(func(m *repository.Machine) error {
		for i := range picks {
			cb.previews = append(cb.previews, previewLane(m, s.g.id, picks[i].lane, now))
		}
		return nil
	})
	next := 0
	for ; next < len(picks) && credit > 0; next++ {
		p, fate, readyMs := &picks[next], dropLane, int64(0)
		switch {
		case err != nil || cb.previews[next].err != nil:
			fate, readyMs = delayLane, now+refusedGrantDelayMs
		case cb.previews[next].readyMs > now:
			fate, readyMs = delayLane, cb.previews[next].readyMs
		case cb.previews[next].waiting > 0 && s.reroute(p, &cb.previews[next]): // and is given to whom it is for
			s.returnTurn(p.lane.Rank)
			continue
		case cb.previews[next].waiting > 0:
			n := min(int(batch), cb.previews[next].waiting, credit)
			credit -= n
			cb.averagePackets += n - cb.averagePackets>>4
			s.addGrant(cb, p, requester, n, leaseMs, cb.previews[next].mixedRanks)
			continue
		}
		s.returnTurn(p.lane.Rank)
		pl.finishLane(p.w, p.lane, fate, readyMs)
	}
	for i := len(picks) - 1; i >= next; i-- { // the last one first: each is put before the others
		s.returnTurn(picks[i].lane.Rank)
		pl.finishLane(picks[i].w, picks[i].lane, keepLane, 0)
	}
	return credit
}

// lanePreview is what a lane is like before its grant is asked for.
type lanePreview struct {
	mixedRanks bool // packets of several priorities wait
	waiting    int  // at most; 0: leased, or nothing to do
	readyMs    int64
	matched    bool // a packet of it asked for the group's variant
	err        error
}

func previewLane(m *repository.Machine, g repository.GroupID, l *lease.Lane, now int64) (x lanePreview) {
	info, err := m.Lane(g, nocopy.Bytes(l.Repo))
	if err != nil || info.Token != 0 || !info.Waiting {
		return lanePreview{err: err}
	}
	repo, _, err := m.Repo(nocopy.Bytes(l.Repo))
	if err != nil {
		return lanePreview{err: err}
	}
	most := uint64(1)
	for r, n := range repo.Counts { // what other groups have still to do is retained, too
		most = max(most, min(n, uint64(repo.Head-min(repo.Head, info.Cursors[r]))))
	}
	return lanePreview{waiting: int(min(most, 1<<20)), readyMs: info.ReadyMs, mixedRanks: info.Mixed, matched: info.Matched}
}

// continueLane asks for the next grant of a lane whose lease ends with the settlement in
// ws, unless other lanes wait for the session: then it gets its turn after them.
func (s *session) continueLane(cb *commandBatch, l *openLease) {
	if s.readyLanes() > 0 || s.laneChangedVariant(l) {
		return
	}
	pl := l.k
	s.mu.Lock()
	n, leaseMs, requester := 0, s.leaseMs, s.conn
	if s.conn != nil && !s.draining {
		n = s.reserve(int(s.batchSize()))
	}
	s.reserved += n
	s.mu.Unlock()
	if n == 0 {
		return
	}
	allowed := s.takeTokens(n)
	if allowed < n {
		s.unreserve(requester, n-allowed)
	}
	if n = allowed; n == 0 {
		s.returnOpenAsk()
		return
	}
	pl.mu.Lock()
	w, term := pl.windows[s.g.id], pl.term
	var lane *lease.Lane
	ok := false
	if w != nil && pl.serving {
		if lane, ok = w.Claim(l.repo, repository.RankNormal); ok {
			w.updateCounts()
		}
	}
	pl.mu.Unlock()
	if !ok {
		s.unreserve(requester, n)
		s.refundTokens(n)
		s.wake() // it may have seemed to have no credit
		return
	}
	s.addGrant(cb, &pickedLane{pl, w, lane, term}, requester, n, leaseMs, l.hasOtherRanks)
}

func (s *session) addGrant(cb *commandBatch, p *pickedLane, requester *Connection, n int, leaseMs uint32, inTurn bool) {
	s.refs.Add(1)
	s.mu.Lock()
	s.grantsInFlight++
	s.mu.Unlock()
	s.addCountedGrant(cb, p, requester, n, leaseMs, inTurn)
}

// addCountedGrant is grant for who has counted the grant, and made the reference that it has.
func (s *session) addCountedGrant(cb *commandBatch, p *pickedLane, requester *Connection, n int, leaseMs uint32, inTurn bool) {
	op := s.g.d.newGrantOp()
	op.requester = requester
	op.s, op.k, op.w, op.lane, op.term, op.reserved = s, p.k, p.w, p.lane, p.term, n
	op.atMs = time.Now().UnixMilli()
	op.cmd = repository.Grant{
		Group: s.g.id, Repo: nocopy.Bytes(p.lane.Repo), Session: nocopy.Bytes(s.name), Worker: s.label.Load(),
		MaxItems: uint32(n), MaxBytes: s.g.d.cfg.GrantBytes, LeaseMs: leaseMs, InTurn: inTurn,
	}
	cb.grants = append(cb.grants, op)
}

// grantOp is a grant on its way. It is pooled: what it keeps of the result is its
// own copy.
type grantOp struct {
	s         *session
	requester *Connection // whose credit it uses
	k         *partitionLeader
	w         *readyWindow
	lane      *lease.Lane
	term      uint64
	reserved  int
	atMs      int64 // wall clock before it was proposed: the promise counts from here
	cmd       repository.Grant
	res       repository.GrantResult
	err       error
	onDone    func(*repository.GrantResult, error)
}

// done takes the outcome in the apply loop: the window first, because an event of
// a later entry must find the lane gone.
func (op *grantOp) done(res *repository.GrantResult, err error) {
	op.err = err
	items := op.res.Items[:0]
	op.res = repository.GrantResult{Items: items}
	// Refused without a decision: the lane rests a little, or it would be asked
	// for again at once, for as long as there is no leader or too much to do.
	fate, readyMs := delayLane, op.k.d.cfg.NowMs()+refusedGrantDelayMs
	if err == nil {
		op.res = *res
		op.res.Items = append(items, res.Items...)
		switch res.Code {
		case repository.Void:
		case repository.NotReady:
			readyMs = max(res.ReadyMs, op.k.d.cfg.NowMs()+clockSlackMs)
		default:
			fate = dropLane
		}
	}
	op.k.finishLane(op.w, op.lane, fate, readyMs)
	op.s.post(op)
}

// finish makes the lease known and its packets deliverable.
func (op *grantOp) finish(cb *commandBatch) {
	s, pl := op.s, op.k
	defer s.unref()
	defer op.recycle()
	var l *openLease
	if op.err == nil && op.res.Code == repository.OK {
		l = newLease(s, pl, op.lane.Repo, op.cmd.LeaseMs, &op.res)
		l.promisedMs = op.atMs + int64(op.cmd.LeaseMs)
		if !pl.registerLease(l, op.term) {
			l = nil // the partition was led anew meanwhile, which found the lease
		}
	} else if op.err == nil && op.res.Code == repository.UnknownGroup {
		pl.d.log.Debug("grant lease", "group", s.g.cfg.Load().Name, "partition", pl.p.ID(), "error", "the partition does not know the group: it was deleted")
	}
	s.mu.Lock()
	s.grantsInFlight--
	s.reserved -= op.reserved
	if l == nil {
		s.credit.Release(op.reserved)
		s.refundAsk(op.requester, op.reserved)
		s.mu.Unlock()
		s.refundTokens(op.reserved)
		return
	}
	s.credit.Release(op.reserved - len(op.res.Items))
	s.refundAsk(op.requester, op.reserved-len(op.res.Items))
	s.linkLease(l)
	l.requester = op.requester
	h := s.conn
	var back leaseHolds
	switch {
	case s.draining || h == nil && !s.named:
		n := l.releasePending(cb)
		s.credit.Release(n)
		s.refundAsk(op.requester, n)
	case h != nil && h != op.requester: // the worker came back since, and may have been elsewhere
		l.mu.Lock()
		l.redelivered = s.onDemand.enabled // the ask that it came of ended with the old handle
		l.mu.Unlock()
		back.add(l, nil)
	default:
		s.queue = append(s.queue, l)
	}
	s.mu.Unlock()
	s.refundTokens(op.reserved - len(op.res.Items))
	back.confirm()
	if h != nil && !h.pull && back == nil { // a pull waits for all of them, and the pump tells it
		h.signal()
	}
}

func (op *grantOp) recycle() {
	d, items := op.k.d, op.res.Items[:0]
	*op = grantOp{onDone: op.onDone, res: repository.GrantResult{Items: items}}
	d.grantPool.Put(op)
}

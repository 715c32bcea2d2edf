package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// run looks after the partition for one term.
func (pl *partitionLeader) run(term uint64, stop <-chan struct{}) {
	defer pl.suspendAll()
	if !pl.loadLeases(term, stop) {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	cfg := &pl.d.cfg
	scheduler := maintenance.NewScheduler(maintenance.Config{
		Interval: cfg.MaintainEvery, MaxItems: cfg.MaintainItems, Limit: &pl.itemLimit, RestAfter: windowIdleTime, NowMs: cfg.NowMs,
	}, pl.p, pl, pl.d.mono())
	for {
		select {
		case <-stop:
			return
		case <-pl.d.stopping:
			return
		case <-pl.wakeup:
		case <-timer.C:
		}
		next := scheduler.NextTick(pl.d.mono())
		next = pl.runRenewals(next) // what is confirmed counts before the deadlines are looked at
		next = pl.expireLeases(next)
		next = pl.refillWindows(next)
		next, err := scheduler.Run(pl.d.mono(), next)
		if err != nil {
			pl.d.log.Error("look for maintenance", "partition", pl.p.ID(), "error", err)
		}
		pl.wakeForWaitingLanes()
		pl.d.refreshVariants()
		timer.Reset(max(next-pl.d.mono(), 0))
	}
}

// suspendAll ends a term: what waits is answered, and the leases are kept for the case
// that this node leads again.
func (pl *partitionLeader) suspendAll() {
	why := refuse.NotLeader
	select {
	case <-pl.d.stopping:
		why = refuse.Stopping
	default:
	}
	pl.mu.Lock()
	pl.serving = false
	for _, w := range pl.windows {
		pl.closeWindowLocked(w)
	}
	leases := make([]*openLease, 0, len(pl.leases))
	for _, l := range pl.leases {
		l.expiring = false
		pl.deadlines.Remove(&l.deadline)
		leases = append(leases, l)
	}
	waiting := append(append(append(pl.queuedRenewals, pl.roundRenewals...), pl.confirmedRenewals...), pl.failedRenewals...)
	pl.queuedRenewals, pl.roundRenewals, pl.confirmedRenewals, pl.failedRenewals = nil, nil, nil, nil
	pl.roundNumber++
	pl.mu.Unlock()
	for _, l := range leases {
		l.suspend(why)
	}
	for _, g := range pl.d.allGroups() { // who waits for this partition's first word waits no more
		g.wake(1 << 30)
	}
	answerRenewals(waiting, func(*renewRequest) (int64, *refuse.Refusal) { return 0, why })
}

// refillWindows reads pages of the index where windows want them, and returns when to look
// again, at next at the latest.
func (pl *partitionLeader) refillWindows(next time.Duration) time.Duration {
	nowMs, now := pl.d.cfg.NowMs(), pl.d.mono()
	pl.mu.Lock()
	list := pl.windowBuf[:0]
	for _, w := range pl.windows {
		if w.wantsPage(nowMs) {
			list = append(list, w)
		}
	}
	pl.mu.Unlock()
	for i, w := range list {
		pl.readPages(w)
		pl.backfill(w, false)
		list[i] = nil
	}
	pl.windowBuf = list[:0]
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, w := range pl.windows {
		if w.wantsPage(nowMs) { // what was read was taken meanwhile
			next = now
		}
		if at := w.NextMs(); at != 0 && !w.backfilling {
			next = min(next, now+time.Duration(max(at-nowMs, 0))*time.Millisecond)
		}
	}
	return next
}

// windowIdleTime is how long a window outlives the group's last session.
const windowIdleTime = time.Minute

// RefreshWindows forgets the windows of groups that nobody works for any more, opens those of
// groups that somebody came back to at that very moment, and has the others' lanes indexed.
func (pl *partitionLeader) RefreshWindows() {
	for _, g := range pl.d.allGroups() {
		if g.hasWorkers() {
			g.usedMs.Store(pl.d.mono().Milliseconds())
			pl.ensureWindow(g)
		}
	}
	pl.mu.Lock()
	list := pl.windowBuf[:0]
	for _, w := range pl.windows {
		list = append(list, w)
	}
	pl.mu.Unlock()
	for i, w := range list {
		list[i] = nil
		if pl.d.mono()-time.Duration(w.g.usedMs.Load())*time.Millisecond < windowIdleTime {
			pl.backfill(w, true)
			continue
		}
		pl.mu.Lock()
		if pl.windows[w.g.id] == w {
			pl.closeWindowLocked(w)
		}
		pl.mu.Unlock()
	}
	pl.windowBuf = list[:0]
}

// renewRequest is a lease that somebody wants prolonged.
type renewRequest struct {
	call      *renewCall
	index     int
	l         *openLease
	arrivedMs int64 // wall clock; the promise counts from here
}

type renewCall struct{ done func([]RenewReply) }

// renew takes renewals of the group from whoever shows the right tokens.
func (g *consumerGroup) renew(list []LeaseRef, done func([]RenewReply)) {
	call := &renewCall{done: done}
	now := time.Now().UnixMilli()
	var refused []RenewReply
	for i := range list {
		x := &list[i]
		if refusal := g.d.leaderOf(x.Repo).queueRenewal(g.id, x, renewRequest{call: call, index: i, arrivedMs: now}); refusal != nil {
			refused = append(refused, RenewReply{Index: i, Repo: x.Repo, Token: x.Token, Refusal: refusal})
		}
	}
	if len(refused) > 0 {
		done(refused)
	}
}

func (pl *partitionLeader) queueRenewal(g repository.GroupID, x *LeaseRef, r renewRequest) *refuse.Refusal {
	if x.Repo == "" || len(x.Repo) > maxRepoName {
		return refuse.Invalid("repo_id", "must be 1 to 512 bytes of UTF-8")
	}
	if x.Token == 0 {
		return refuse.Invalid("lease_token", "must be the delivery's")
	}
	pl.mu.Lock()
	if !pl.serving {
		led := pl.term != 0
		pl.mu.Unlock()
		if led {
			return refuse.Loading
		}
		return refuse.NotLeader
	}
	l := pl.leases[laneKey{g, x.Repo}]
	if l == nil || l.token != x.Token || l.expiring {
		pl.mu.Unlock()
		return refusedStale
	}
	r.l = l
	first := len(pl.queuedRenewals) == 0
	pl.queuedRenewals = append(pl.queuedRenewals, r)
	pl.mu.Unlock()
	l.s.markHeard()
	if first {
		pl.wake()
	}
	return nil
}

// runRenewals confirms renewals: one round of heartbeats for all that came before it
// began, and not more often than every RenewEvery. It returns when to look again,
// at next at the latest.
func (pl *partitionLeader) runRenewals(next time.Duration) time.Duration {
	now := pl.d.mono()
	pl.mu.Lock()
	answered, failed := pl.confirmedRenewals, pl.failedRenewals
	pl.confirmedRenewals, pl.failedRenewals = nil, nil
	begin := len(pl.queuedRenewals) > 0 && len(pl.roundRenewals) == 0
	if begin && now < pl.nextRoundAt {
		next, begin = min(next, pl.nextRoundAt), false
	}
	number := pl.roundNumber
	if begin {
		pl.roundRenewals, pl.queuedRenewals = pl.queuedRenewals, nil
		pl.nextRoundAt = now + pl.d.cfg.RenewEvery
	}
	pl.mu.Unlock()
	if begin {
		pl.p.Barrier(func(err error) { pl.finishRound(number, err) })
	}
	answerRenewals(answered, pl.applyRenewal)
	answerRenewals(failed, func(*renewRequest) (int64, *refuse.Refusal) { return 0, refuse.NotLeader })
	return next
}

// finishRound ends a round. It is called from the engine; late, perhaps, when the
// round's term is over and its renewals were refused: what waits by then came after
// the barrier began, and must have one of its own.
func (pl *partitionLeader) finishRound(number uint64, err error) {
	pl.mu.Lock()
	if pl.roundNumber != number {
		pl.mu.Unlock()
		return
	}
	if err == nil {
		pl.confirmedRenewals = append(pl.confirmedRenewals, pl.roundRenewals...)
	} else {
		pl.failedRenewals = append(pl.failedRenewals, pl.roundRenewals...)
	}
	pl.roundRenewals = nil
	pl.roundNumber++
	pl.mu.Unlock()
	pl.wake()
}

// applyRenewal counts a renewed lease from now on again, here; to the worker it is
// promised from when its renewal arrived.
func (pl *partitionLeader) applyRenewal(r *renewRequest) (expiresMs int64, refusal *refuse.Refusal) {
	l := r.l
	pl.mu.Lock()
	if pl.leases[l.key()] != l || l.expiring || !pl.serving {
		pl.mu.Unlock()
		return 0, refusedStale
	}
	pl.deadlines.Set(&l.deadline, l.restart(pl.d.mono()))
	pl.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promisedMs = max(l.promisedMs, r.arrivedMs+int64(l.leaseMs))
	return l.promisedMs, nil
}

// answerRenewals answers those of one call together as far as they stand together.
func answerRenewals(list []renewRequest, decide func(*renewRequest) (int64, *refuse.Refusal)) {
	for i := 0; i < len(list); {
		n := 1
		for i+n < len(list) && list[i+n].call == list[i].call {
			n++
		}
		out := make([]RenewReply, n)
		for j := range out {
			r := &list[i+j]
			expires, refusal := decide(r)
			out[j] = RenewReply{Index: r.index, Repo: r.l.repo, Token: r.l.token, ExpiresMs: expires, Refusal: refusal}
		}
		list[i].call.done(out)
		i += n
	}
}

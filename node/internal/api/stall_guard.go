package api

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// stallChecksPerLease is how many times a stallGuard checks a lease within the lease's duration. A worker counts as
// silent if it has sent nothing between two checks.
const stallChecksPerLease = 8

// stallGuard wraps a worker's session, and reacts when the worker falls silent.
// With WorkOpen.stall_ms, a handler is allowed to block the worker's whole process, so that the worker cannot renew its leases. While
// the worker may just be busy (see liveness), the guard renews each lease that is half expired. The guard has its own timer. It cannot use
// the stream's sending goroutine, because that goroutine blocks if the worker does not read.
//
// A silent worker gets no new leases until its next request. Otherwise a frozen worker would get its expired packets again, and use up
// their attempts. The worker keeps the packets that were sent ahead, unless its pulses show that it has not started them: see
// noteProgress. A worker that has promised no heartbeats only gets a break: see silentBreak.
type stallGuard struct {
	Session
	ctx       context.Context // the stream's context; the sender may still be blocked after it ends
	pinged    bool            // true if the transport sends pings, and so closes a frozen worker's connection itself
	inVariant bool

	creditMu  sync.Mutex // orders calls of Session.SetCredit; taken before mu
	credit    uint32     // as requested by the worker
	paused    bool
	withdrawn bool // true once the guard has drained the session

	mu     sync.Mutex
	worker liveness
	silent silentBreak             // used instead of the liveness, if the worker has set neither stall_ms nor heartbeat_ms
	leases map[string]guardedLease // keyed by repository, because a repository has only one lease at a time
	timer  *time.Timer
	period time.Duration // the time between two checks
	closed bool

	revoked map[leaseKey]time.Time // when leases were revoked whose handlers may still block the worker
	blocker leaseKey               // from the last pulse of a busy worker
}

// guardedLease is a lease with packets that the worker has not settled.
type guardedLease struct {
	token   repository.Token
	open    []repository.Seq // the unsettled packets, in order
	length  time.Duration
	expires time.Time
	known   time.Time // when the lease was delivered, or last renewed by the worker
	stated  time.Time // the expiry that the last delivery stated
	started bool      // from the last pulse of a busy worker
	// unclaimed is true from a redelivery until the worker renews the lease, which a client does at once if it accepts the lease.
	// It may refuse: after a restore, it can know a later token of the repository.
	unclaimed bool
}

func newStallGuard(ctx context.Context, s Session, cfg *delivery.SessionConfig, limit time.Duration, pinged bool) *stallGuard {
	ownLeaseMs := cfg.LeaseMs
	lease := func() time.Duration { return time.Duration(cmp.Or(ownLeaseMs, s.GroupLeaseMs())) * time.Millisecond }
	g := &stallGuard{
		Session: s, ctx: ctx, pinged: pinged, inVariant: cfg.Variant != "",
		credit: cmp.Or(cfg.Credit, cfg.MaxBatch, delivery.DefaultCredit), leases: map[string]guardedLease{}, revoked: map[leaseKey]time.Time{},
		worker: liveness{
			lease: lease, pulse: pulseIntervalFor(lease()),
			heartbeat: time.Duration(cfg.Description.HeartbeatMs) * time.Millisecond,
			limit:     limit, listing: cfg.Description.Liveness, lastRequest: time.Now(),
		},
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.period = g.worker.pulse
	g.timer = time.AfterFunc(g.period, g.check)
	return g
}

// pulseInterval returns how often the worker should send a pulse, or 0.
func (g *stallGuard) pulseInterval() time.Duration {
	if g.worker.limit == 0 {
		return 0
	}
	return g.worker.pulse
}

// notePulse records that the worker's process runs.
func (g *stallGuard) notePulse() {
	if g.pulseInterval() == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.worker.onPulse(time.Now())
	}
}

// noteRequest records that the worker has sent a request, and reports whether the worker must open a new stream.
func (g *stallGuard) noteRequest(blockedFor time.Duration) (withdrawn bool) {
	g.creditMu.Lock()
	defer g.creditMu.Unlock()
	g.mu.Lock()
	g.worker.onRequest(time.Now(), blockedFor)
	g.silent, g.blocker = silentBreak{}, 0
	g.mu.Unlock()
	if g.paused {
		g.paused = false
		g.Session.SetCredit(g.credit)
	}
	return g.withdrawn
}

// SetCredit implements Session.
func (g *stallGuard) SetCredit(n uint32) {
	g.creditMu.Lock()
	defer g.creditMu.Unlock()
	g.credit = cmp.Or(n, g.credit)
	g.Session.SetCredit(n)
}

// Take implements Session.
func (g *stallGuard) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	from := len(dst)
	if dst = g.Session.Take(limit, dst); len(dst) == from {
		return dst
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := from; i < len(dst); i++ {
		d := &dst[i]
		if i+1 < len(dst) && leaseOf(&dst[i+1]) == leaseOf(d) {
			continue
		}
		open := g.leases[d.Repo].with(dst[from : i+1])
		from = i + 1
		length := time.Duration(d.LeaseMs) * time.Millisecond
		g.leases[d.Repo] = guardedLease{
			token: d.Token, open: open, length: length, expires: localExpiry(d.ExpiresMs, length, now), known: now, stated: time.UnixMilli(d.ExpiresMs),
			unclaimed: d.Redelivered,
		}
		if period := length / stallChecksPerLease; period < g.period && !g.closed {
			g.period = period
			g.timer.Reset(period)
		}
	}
	return dst
}

// with returns the unsettled packets after a delivery of packets that share a lease. Of redelivered packets only the
// last one counts, because the worker may have settled the others on an earlier stream.
func (l guardedLease) with(list []delivery.Delivery) []repository.Seq {
	if last := &list[len(list)-1]; last.Redelivered {
		return []repository.Seq{last.Seq}
	}
	if l.token != list[0].Token {
		l.open = nil
	}
	l.open = slices.Grow(l.open, len(list))
	for i := range list {
		l.open = append(l.open, list[i].Seq)
	}
	return l.open
}

// without returns the unsettled packets after a settlement. Unless the packet is done, the later packets leave the lease too.
func (l guardedLease) without(seq repository.Seq, done bool) []repository.Seq {
	switch at, found := slices.BinarySearch(l.open, seq); {
	case !done:
		return l.open[:at]
	case !found:
		return l.open
	case at == 0:
		return l.open[1:]
	default:
		return slices.Delete(l.open, at, at+1)
	}
}

// localExpiry converts a lease's expiry to local time. The result is at most one lease length from now, in case the nodes' clocks differ.
func localExpiry(expiresMs int64, length time.Duration, now time.Time) time.Time {
	return now.Add(min(max(time.UnixMilli(expiresMs).Sub(now), 0), length))
}

// Settle forwards settlements to the session, and stops renewing each lease that has no unsettled packet left.
func (g *stallGuard) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	type request struct {
		token repository.Token
		done  bool
	}
	requests := make([]request, len(list))
	for i := range list {
		requests[i] = request{list[i].Token, list[i].Outcome == delivery.OutcomeDone}
	}
	g.Session.Settle(list, func(replies []delivery.SettleReply) {
		g.mu.Lock()
		for run := range delivery.ByRepo(replies) {
			l := g.leases[run[0].Repo]
			for i := range run {
				switch x, q := &run[i], requests[run[i].Index]; {
				case l.token != q.token:
				case x.Refusal == nil:
					l.open = l.without(x.Seq, q.done && !x.Dead)
				case isStale(x.Refusal):
					l.open = nil
				}
			}
			if len(l.open) == 0 {
				delete(g.leases, run[0].Repo)
			} else {
				g.leases[run[0].Repo] = l
			}
		}
		g.mu.Unlock()
		done(replies)
	})
}

func isStale(r *refuse.Refusal) bool { return r != nil && r.Code == refuse.CodeStaleLease }

// Renew implements Session. The guard stops renewing a lease whose end the worker has chosen.
func (g *stallGuard) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	asked := time.Now()
	g.Session.Renew(list, func(replies []delivery.RenewReply) {
		g.noteRenewals(replies, asked, true)
		for _, x := range replies {
			if x.Refusal == nil && hasLength(list[x.Index]) {
				g.forget(list[x.Index])
			}
		}
		done(replies)
	})
}

func (g *stallGuard) noteRenewals(replies []delivery.RenewReply, asked time.Time, byWorker bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, x := range replies {
		switch l, ok := g.leases[x.Repo]; {
		case !ok || l.token != x.Token:
		case isStale(x.Refusal):
			delete(g.leases, x.Repo)
		default:
			if x.Refusal == nil {
				l.expires = asked.Add(l.length)
			}
			if byWorker {
				l.known, l.unclaimed = asked, false
			}
			g.leases[x.Repo] = l
		}
	}
}

// Return implements Session.
func (g *stallGuard) Return(list []delivery.LeaseRef) {
	g.forget(list...)
	g.Session.Return(list)
}

// forget drops leases that the worker need not renew any more.
func (g *stallGuard) forget(list ...delivery.LeaseRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, x := range list {
		if g.leases[x.Repo].token == x.Token {
			delete(g.leases, x.Repo)
		}
	}
}

// check stops the deliveries to a silent worker, and renews the leases that are due. A renewal that fails is repeated
// at the next check.
func (g *stallGuard) check() {
	g.creditMu.Lock()
	defer g.creditMu.Unlock()
	now := time.Now()
	due, state, open := g.takeDue(now)
	switch {
	case !open:
		return
	case state != responsive && !g.paused:
		g.paused = true
		g.Session.SetCredit(1) // this stops deliveries, because the worker's packets use up the credit even after their leases expire
	case state == responsive && g.paused: // a silentBreak has ended
		g.paused = false
		g.Session.SetCredit(g.credit)
	}
	if g.paused && (g.isStuck() || g.Held() == 0 && (state == unresponsive || g.isIdle())) {
		g.withdraw()
	}
	if len(due) > 0 {
		g.Session.Renew(due, func(replies []delivery.RenewReply) { g.noteRenewals(replies, now, false) })
	}
}

// withdraw drains the session of a paused worker that keeps no lease. Otherwise the worker would get another packet, because its credit
// cannot be set to 0. It skips a variant's worker (such as a canary). That worker must get the packet, because only an expired lease moves
// its repositories to the stable workers. The caller holds creditMu.
func (g *stallGuard) withdraw() {
	if !g.withdrawn && !g.pinged && !g.inVariant && g.worker.limit > 0 {
		g.withdrawn = true
		g.Drain()
	}
}

// noteRevocation forgets a revoked lease. It must be called before the session frees the lease's credit. g may be nil.
//
// The guard keeps renewing the worker's other leases, unless a pulse reports that the revoked lease's handler blocks the worker.
func (g *stallGuard) noteRevocation(x delivery.LeaseRef) {
	if g == nil {
		return
	}
	g.rememberRevoked(x)
	g.forget(x)
	g.creditMu.Lock()
	defer g.creditMu.Unlock()
	if g.paused && g.isIdle() {
		g.withdraw()
	}
}

// isUnsettled reports whether the worker still holds a packet on this stream.
func (g *stallGuard) isUnsettled(x delivery.LeaseRef, seq repository.Seq) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	l := g.leases[x.Repo]
	return !g.closed && l.token == x.Token && slices.Contains(l.open, seq)
}

// isIdle reports whether the stream is open and has no lease to renew.
func (g *stallGuard) isIdle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.leases) == 0 && !g.closed
}

// takeDue returns the leases that must be renewed now, and the worker's state. It also forgets the expired leases and schedules the next check.
func (g *stallGuard) takeDue(now time.Time) (due []delivery.LeaseRef, _ peerv1.Liveness, open bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || g.ctx.Err() != nil || g.Err() != nil {
		return nil, responsive, false
	}
	w := &g.worker
	silence, unheard, mayBeBusy := now.Sub(w.lastRequest), w.unheard(now), w.mayBeBusy(now)
	late, lapsed := false, false
	abandoned, longest := 0, time.Duration(0)
	g.period = w.pulse
	g.pruneRevoked()
	stuckSince, stuck := g.revoked[g.blocker]
	for repo, l := range g.leases {
		interval, unmentioned, left := l.length/stallChecksPerLease, now.Sub(l.known), l.expires.Sub(now)
		g.period = min(g.period, interval)
		if l.expires.After(w.lastRequest) { // a lease that expired before the worker's last request needs no renewal
			late = late || min(silence, unmentioned) >= l.length/2
			lapsed = lapsed || min(unheard, unmentioned) >= l.length
			if min(silence, unmentioned) >= l.length-interval { // it may expire before the next check
				abandoned, longest = abandoned+1, max(longest, l.length)
			}
		}
		switch {
		case left < -l.length && unmentioned > w.limit: // an expired lease is kept this long, because a new leader may restart the lease
			delete(g.leases, repo)
		case !mayBeBusy || left > l.length/2 || silence < interval:
		case min(silence, unmentioned) > w.limit:
		case stuck && l.started && now.Sub(stuckSince) >= l.length/2: // so the blocker gets at least a lease's length to return
		case unmentioned > w.limit+l.length, l.unclaimed && w.lastRequest.Sub(l.known) > l.length: // the worker sends requests, but has dropped this lease
		default:
			due = append(due, delivery.LeaseRef{Repo: repo, Token: l.token})
		}
	}
	g.timer.Reset(g.period)
	if w.listing == nil {
		return nil, g.silent.check(now, abandoned, longest), true
	}
	w.onCheck(now, late || len(due) > 0, lapsed)
	return due, w.state, true
}

// Close ends the session and the renewals. The leases then expire, unless the worker opens another stream.
func (g *stallGuard) Close() {
	g.creditMu.Lock() // waits until a running check has finished
	g.mu.Lock()
	g.closed = true
	g.timer.Stop()
	g.worker.onClose(time.Now(), g.pinged)
	g.mu.Unlock()
	g.creditMu.Unlock()
	g.Session.Close()
}

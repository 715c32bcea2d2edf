package repository

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// This file models grants, settlements and results.

func (l *modelLane) hold() (at int64) {
	for _, h := range l.heads {
		at = max(at, h.notBefore)
	}
	return at
}

// expectGrant returns the expected result of a grant.
func (m *referenceModel) expectGrant(r *modelRepo, g GroupID, n, size int, inTurn bool, cost modelCost) (want GrantResult, items []*modelPacket) {
	l := r.lanes[g]
	switch {
	case l == nil:
		return GrantResult{Code: UnknownGroup}, nil
	case m.groups[g].cfg.Paused:
		return GrantResult{Code: Paused}, nil
	case l.lease != 0:
		return GrantResult{Code: Leased}, nil
	case l.blocked != 0 || l.parkTo != 0 || len(m.groups[g].marksFor(r.name)) > 0 && len(r.packets) > 0:
		return GrantResult{Code: Halted}, nil
	case len(l.over) > 0 && l.over[0].Token == Token(m.index()):
		return GrantResult{Code: NotReady, ReadyMs: m.now}, nil
	case l.hold() > m.now:
		return GrantResult{Code: NotReady, ReadyMs: l.hold()}, nil
	}
	want = GrantResult{Code: Empty}
	order, waiting := []Priority{PriorityHigh, PriorityNormal, PriorityLow}, 0
	for _, priority := range order {
		waiting += min(1, len(r.next(l, priority)))
	}
	if inTurn = inTurn && waiting > 1; inTurn {
		turn := "hhhhnhhhhnhhhhnhhhhnl"[l.turn%21]
		order = map[byte][]Priority{
			'h': order, 'n': {PriorityNormal, PriorityHigh, PriorityLow}, 'l': {PriorityLow, PriorityHigh, PriorityNormal},
		}[turn]
	}
	for _, priority := range order {
		next := r.next(l, priority)
		ended := 0
		for ; len(next) > 0 && m.ttlPassed(g, next[0]); ended++ {
			if ended == maxExpiredPerGrant && m.groups[g].cfg.TimeToLiveMs > 0 {
				break
			}
			if next[0].expireAt != 0 {
				m.expirePacket(r, next[0])
			} else {
				m.addDeadLetter(r, l, next[0], ReasonExpired)
			}
			next = r.next(l, priority)
		}
		if len(next) == 0 {
			continue
		}
		if m.ttlPassed(g, next[0]) { // too many at once
			if want.Code == Empty || m.now < want.ReadyMs {
				want = GrantResult{Code: NotReady, ReadyMs: m.now}
			}
			continue
		}
		at := l.delayedUntil(next[0])
		if at <= m.now && l.readyAt(next[0]) > m.now {
			at = l.readyAt(next[0])
			m.sel.seen["debounced"]++
		}
		if at > m.now {
			if want.Code == Empty || at < want.ReadyMs {
				want = GrantResult{Code: NotReady, ReadyMs: at}
			}
			continue
		}
		most := min(n, int(m.groups[g].cfg.MaxBatch))
		if m.ahead {
			most = n
		}
		together := l.group.cfg.MaxAttempts == 0
		if l.heads[priority].notBefore != 0 && !together || l.group.onePerLease() {
			most = 1
		}
		for _, p := range next {
			size -= len(p.content)
			if len(items) == most || l.readyAt(p) > m.now || m.ttlPassed(g, p) || size < 0 && len(items) > 0 {
				break
			}
			items = append(items, p)
		}
		if code := m.charge(r, l, next[0], cost); code != OK {
			return GrantResult{Code: code, ReadyMs: m.now}, nil
		}
		if h := &l.heads[priority]; h.seq != next[0].seq {
			*h = modelHead{seq: next[0].seq}
			if l.renewed[h.seq] == 0 { // a redrive resets the attempts
				h.attempts = l.expiries[next[0]]
			}
		}
		l.heads[priority].attempts++
		if l.turn++; !inTurn {
			l.turn = 0
		}
		l.lease, l.priority, l.held, l.last, l.done = Token(m.index()), priority, items, items[len(items)-1].seq, 0
		l.restartOutputs()
		return GrantResult{Code: OK, Token: l.lease, Priority: priority, Attempt: l.heads[priority].attempts}, items
	}
	return want, nil
}

// again decides a settlement of an ended lease. It is OK if it repeats how one of the last leases
// ended.
func (l *modelLane) again(s *Settle) Code {
	for _, x := range l.over[:min(len(l.over), record.MaxEndedLeases)] {
		same := !s.Kind.IsFailure() || s.Kind == x.Kind && s.Failed == x.Failed
		if s.Token == x.Token && s.Through <= x.Through && same && l.repeatsAhead(s) {
			return OK
		}
	}
	return Stale
}

// keepResult keeps a result for its time to live, and the packet's id for at least as long.
func (m *referenceModel) keepResult(r *modelRepo, l *modelLane, g GroupID, x *SettleResult) {
	p, cfg := r.packets[x.Seq-1], &m.groups[g].cfg
	ttl := cfg.ResultTTLMs
	for _, k := range cfg.KindTTLs {
		if k.Kind == m.kindOf(x.Seq) {
			ttl = k.TTLMs
		}
	}
	if ttl == 0 {
		ttl = DefaultConfig().ResultTTLMs
	}
	kept := modelResult{fmt.Sprintf("result of %d", x.Seq), m.now + int64(ttl)}
	l.results[x.Seq] = kept
	for of, n := p.of, 0; of != 0 && n <= maxEarlierSeqs; of, n = r.packets[of-1].of, n+1 {
		l.results[of] = kept
	}
	if p.id == "" || p.idWindow() != 0 {
		return
	}
	for p.of != 0 { // all groups know the original sequence
		p = r.packets[p.of-1]
	}
	known := r.ids[p.id]
	if m.knows(r, known, m.now) {
		if known.seq > p.seq {
			return // the id is another packet's now
		}
		kept.until = max(kept.until, known.until)
	}
	r.ids[p.id] = modelID{p.seq, kept.until}
}

// expectSettle returns the expected outcome of a settlement.
func (m *referenceModel) expectSettle(r *modelRepo, s *Settle) SettleOutcome {
	l := r.lanes[s.Group]
	if l == nil {
		return SettleOutcome{Code: UnknownGroup}
	}
	if s.Token == 0 || s.Token != l.lease {
		return SettleOutcome{Code: l.again(s), Ended: true}
	}
	done, rest := 0, l.held
	for len(rest) > 0 && rest[0].seq <= s.Through {
		done, rest = done+1, rest[1:]
	}
	if s.Kind.IsFailure() && m.isReturned(l, s.Failed) && s.Through < s.Failed && s.Failed <= l.last && (len(rest) == 0 || rest[0].seq > s.Failed) {
		s.Kind, s.Failed = SettleRelease, 0 // the failed packet was withdrawn
	}
	if s.Through > l.last || s.Kind.IsFailure() && (len(rest) == 0 || rest[0].seq != s.Failed) {
		return SettleOutcome{Code: BadSettlement}
	}
	if len(s.Ahead) > 0 && (s.Kind != SettleDone && s.Ahead[0] <= s.Failed || slices.Max(s.Ahead) > l.last) {
		return SettleOutcome{Code: BadSettlement}
	}
	for _, x := range s.Results {
		// A result for a packet that an earlier settlement finished is ignored.
		if slices.ContainsFunc(l.held[:done], func(p *modelPacket) bool { return p.seq == x.Seq }) {
			m.keepResult(r, l, s.Group, &x)
		}
	}
	for _, p := range l.held[:done] {
		m.finish(r, l, p)
		l.done, l.doneUnder = p.seq, append(l.doneUnder, modelDelivery{l.lease, p})
	}
	if m.anyOrder {
		rest = m.settleAhead(r, l, s, rest)
		m.settleReturned(l, s, rest)
	}
	if l.held = rest; s.Kind == SettleDone && len(rest) > 0 {
		return SettleOutcome{}
	}
	out := SettleOutcome{Ended: true}
	if m.isReturned(l, l.done) {
		l.done = max(l.returnedFrom-1, s.Through)
	}
	l.over = slices.Insert(l.over, 0, modelEnded{record.EndedLease{Token: l.lease, Kind: s.Kind, Through: l.done}, l.last})
	l.lease, l.held, l.returnedFrom = 0, nil, 0
	if len(rest) == 0 {
		return out
	}
	p := rest[0]
	h := &l.heads[p.priority]
	seed := uint64(l.over[0].Token)
	if !s.Kind.IsFailure() {
		seed += xxhash.Sum64String(r.name)
	}
	if s.Kind == SettleRelease {
		if h.seq == p.seq && h.attempts > 0 {
			h.attempts--
		}
		if h.seq == p.seq && h.suspect && l.group.cfg.MaxAttempts != 0 {
			h.notBefore = m.now + 1 + int64(seed%1000)
		}
		return out
	}
	if h.seq != p.seq {
		*h = modelHead{seq: p.seq, attempts: 1 + l.expiries[p]}
	}
	m.countExpiry(l, s, rest)
	h.silent = (h.silent || h.failures == 0) && !s.Kind.IsFailure()
	h.suspect = !s.Kind.IsFailure()
	h.failures++
	h.worker = l.worker
	if s.Kind.IsFailure() {
		l.over[0].Failed = s.Failed
	}
	cfg := &m.groups[s.Group].cfg
	reason := ReasonAttempts
	if s.Uncharged {
		h.attempts--
		steps := uint32(min(h.failures, 6))
		h.notBefore = m.now + max(cfg.Backoff(steps, seed), min(int64(s.RetryAfterMs), 24*60*minute))
		if s.HoldGroup {
			h.notBefore = m.now + cfg.Backoff(steps, seed)
		}
		return out
	}
	switch {
	case l.isOutdated(p.seq):
		return out
	case s.Kind == SettleDead:
		reason = ReasonRejected
	case s.Paid && cfg.MaxPaidAttempts != 0 && uint64(h.attempts) >= cfg.MaxPaidAttempts:
	case cfg.MaxAttempts == 0 || uint64(h.attempts) < cfg.MaxAttempts:
		delay := cfg.Backoff(h.attempts, seed)
		if s.Kind == SettleRetry {
			delay = max(delay, min(int64(s.RetryAfterMs), 24*60*minute))
		}
		h.notBefore = m.now + delay
		return out
	case h.silent:
		reason = ReasonPoison
	}
	policy := cfg.OrderPolicy
	if p.only != 0 && cfg.NewestBy != "" && (policy.MayBlock() || len(l.values) > 0) {
		policy = OrderSkip // a redriven packet must not block or park newer packets
	}
	m.applyOrderPolicy(r, l, p, reason, policy)
	out.Dead = true
	return out
}

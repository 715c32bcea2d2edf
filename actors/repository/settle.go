package repository

import (
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// maxRetryAfterMs caps the delay that a worker may request at one day, like a group's longest
// back-off.
const maxRetryAfterMs = 24 * 60 * minute

// applySettle settles all or part of a lease.
func (m *Machine) applySettle(kind byte, body []byte) (settledPackets, error) {
	d := decode.New(body)
	var flags, cost uint64
	var ahead []Seq
	if kind == cmdSettleAhead {
		ahead = record.ReadSeqs(&d)
	}
	if kind != cmdSettle {
		flags, cost = d.Uvarint(), d.Uvarint()
	}
	s := Settle{Group: GroupID(d.Uvarint()), Repo: d.Bytes(), Token: Token(d.Uvarint()), Through: Seq(d.Uvarint())}
	s.Kind = SettleKind(d.Byte())
	switch s.Kind {
	case record.SettleRetryAfter:
		s.Kind, s.RetryAfterMs = SettleRetry, d.Uvarint()
	case record.SettleUncharged:
		s.Kind, s.RetryAfterMs, s.Uncharged = SettleRetry, d.Uvarint(), true
	}
	s.Failed, s.Error = Seq(d.Uvarint()), d.Bytes()
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		s.Results = append(s.Results, SettleResult{Seq: Seq(d.Uvarint()), Result: d.Bytes()})
	}
	if s.Kind > SettleExpire {
		d.Fail()
	}
	if d.Err() != nil {
		return settledPackets{}, fmt.Errorf("decode settlement: %w", d.Err())
	}
	if flags&settleHasCost != 0 {
		s.Cost = new(uint32(cost))
	}
	flags = m.replaySettleFlags(flags)
	if flags&settleHolds != 0 && s.Kind == SettleRetry {
		s.HoldGroup, s.Uncharged = true, true
	}
	s.HoldTenant = flags&settleHoldsTenant != 0 && s.Kind == SettleRetry
	s.Paid = flags&settleIsPaid != 0 && s.Kind == SettleRetry
	s.Unstarted = uint32(flags >> settleUnstartedShift)
	s.Ahead, s.Late = ahead, flags&settleIsLate != 0 && len(ahead) == 1
	s.settled, m.heldTenant = settledPackets{group: m.state.Group(s.Group), repo: s.Repo}, nil
	out, err := m.settleLane(&s)
	if err != nil {
		return settledPackets{}, err
	}
	out.TenantHold = m.heldTenant
	m.eff.Results.Settles = append(m.eff.Results.Settles, out)
	return s.settled, nil
}

func (m *Machine) settleLane(s *Settle) (SettleOutcome, error) {
	g := m.state.Group(s.Group)
	if g == nil {
		return SettleOutcome{Code: UnknownGroup}, nil
	}
	if namespace.Of(s.Repo) != g.Namespace.Cfg.ID && !m.state.Replays(legacy.NoNamespaces) { // loading the lane could store it
		return SettleOutcome{Code: Stale, Ended: true}, nil
	}
	s.HoldTenant = s.HoldTenant && m.hasTenantHolds(g)
	if s.HoldGroup || s.HoldTenant {
		if err := m.openAccount(g); err != nil {
			return SettleOutcome{}, err
		}
	}
	r, l, err := m.state.LoadRepoLane(g, s.Repo)
	if err != nil {
		return SettleOutcome{}, err
	}
	if s.Token == 0 || l.Token != s.Token {
		code := s.checkRepeat(l)
		if code == Stale && s.Late && l.Times != nil {
			code, err = m.settleHidden(g, r, l, s)
		}
		if code == Stale && err == nil && s.Late && g.Cfg.LateDone {
			code, err = m.settleLate(g, r, l, s)
		}
		return SettleOutcome{Code: code, Ended: true}, err
	}
	priority := l.LeasePriority
	through := max(l.Cursors[priority], s.Through)
	if err := m.releaseIfWithdrawn(g, r, l, s, through); err != nil {
		return SettleOutcome{}, err
	}
	if bad, err := m.badSettlement(g, r, l, s, through); bad || err != nil {
		return SettleOutcome{Code: BadSettlement}, err
	}
	if err := m.settleDone(g, r, l, s, through); err != nil {
		return SettleOutcome{}, err
	}
	if len(s.Ahead) > 0 || l.DoneAhead != nil {
		if err := m.settleAhead(g, r, l, s); err != nil {
			return SettleOutcome{}, err
		}
	}
	if s.Kind == SettleDone && (s.Failed != 0 || l.ReturnedFrom != 0) && !m.state.Replays(legacy.InOrderOnly) {
		if err := m.returnAhead(g, r, l, s); err != nil {
			return SettleOutcome{}, err
		}
	}
	out := SettleOutcome{Code: OK}
	if s.Kind != SettleDone || l.Cursors[priority] >= l.LeaseLast {
		out.Ended = true
		if s.Kind == SettleRelease && g.Cfg.MaxAttempts != 0 { // otherwise there is no last attempt
			m.delayIfSuspect(r, l)
		}
		if out.Dead, err = m.endLease(g, r, l, s); err == nil {
			err = m.supersedeOutdated(g, r, l)
		}
	} else {
		m.restartLease(g, r, l)
	}
	return out, err
}

// settleDone stores the results of the leased packets with a sequence <= through, and advances the cursor past them.
func (m *Machine) settleDone(g *state.Group, r *state.Repo, l *state.Lane, s *Settle, through Seq) error {
	priority, cursor := l.LeasePriority, l.Cursors[l.LeasePriority]
	if err := m.forgetOutcomesOfRedriven(g, r, l, through); err != nil {
		return err
	}
	if l.OutputThrough != 0 {
		if err := m.renewLeasedOutputs(g, r, l); err != nil {
			return err
		}
	}
	s.settled.after, s.settled.through, s.settled.except = cursor, through, l.DoneAhead.Of(l.Token)
	if l.RebuiltThrough != nil {
		s.settled.rebuiltThrough = l.RebuiltThrough[priority]
	}
	if g.Cfg.Stateful && through > cursor {
		m.noteStateInUse(g, r, l)
	}
	for i := range s.Results {
		if s.settled.has(s.Results[i].Seq) && len(s.Results[i].Result) > 0 {
			if err := m.storeResult(g, r, priority, l, &s.Results[i]); err != nil {
				return err
			}
		}
	}
	if err := m.noteDoneThrough(g, r, l, through); err != nil {
		return err
	}
	return m.advanceCursor(g, r, l, priority, through)
}

// badSettlement reports whether a settlement is invalid: it reaches beyond the lease, or its failed
// packet is not the next one after through.
func (m *Machine) badSettlement(g *state.Group, r *state.Repo, l *state.Lane, s *Settle, through Seq) (bool, error) {
	if through > l.LeaseLast || s.Failed > l.LeaseLast {
		return true, nil
	}
	if n := len(s.Ahead); n > 0 && (s.Kind != SettleDone && s.Ahead[0] <= s.Failed || s.Ahead[n-1] > l.LeaseLast || g.Cfg.Stateful || m.state.Replays(legacy.InOrderOnly)) {
		return true, nil
	}
	if !s.Kind.IsFailure() {
		return false, nil
	}
	next, err := m.state.NextWaiting(g, r, l, l.LeasePriority, through)
	return s.Failed == 0 || next.Info.Seq != s.Failed, err // all packets before the failed one must be settled
}

// endLease ends the lane's lease. Unless the packets are all done or released, it records a failure
// of the first unsettled one.
func (m *Machine) endLease(g *state.Group, r *state.Repo, l *state.Lane, s *Settle) (dead bool, err error) {
	priority, token, worker := l.LeasePriority, l.Token, l.Leaseholder()
	if l.Times != nil {
		m.keepHidden(l, s.Kind)
	}
	through := min(l.Cursors[priority], l.LeaseLast)
	if m.state.IsReturned(l, through) { // the cursor also passes returned packets that were withdrawn, and those are not done
		through = max(l.ReturnedFrom-1, s.Through)
	}
	l.Worker, l.LeasedMs, l.LeaseEndMs, l.RenewedMs, l.LeaseLeftMs, l.ReturnedFrom, l.LeaseOutlet = nil, 0, 0, 0, 0, 0, 0
	l.Ended.Add(record.EndedLease{Token: token, Kind: s.Kind, Through: through})
	if !m.state.Replays(legacy.InOrderOnly) {
		rememberLease(g, l)
	}
	complete := l.Cursors[priority] >= l.LeaseLast
	l.Token, l.LeaseMs, l.Dirty = 0, 0, true
	m.touchLane(g, r, l)
	if g.Account != nil {
		if err := m.dischargeLease(g, r, l, s); err != nil {
			return false, err
		}
	}
	if complete {
		return false, nil
	}
	if s.Kind == SettleRelease {
		l.Heads[priority].Refund(l.Cursors[priority])
		return false, nil
	}
	x, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil || x.Info.Seq == 0 {
		return false, err
	}
	failure := Failure{AtMs: m.state.LogTimeMs, Silent: true, Error: "lease expired"}
	if !m.state.Replays(legacy.NoWorkers) {
		failure.Worker = worker
	}
	seed := m.crashSeed(r, token)
	if s.Kind.IsFailure() {
		l.Ended[0].Failed, seed = s.Failed, uint64(token)
		failure.Silent, failure.Error = false, errorText(s.Error)
	}
	if s.Uncharged {
		failure.Blame = m.blameOf(s)
		m.failUncharged(g, l, &x, failure, seed)
	} else {
		dead, err = m.failCharged(g, r, l, &x, failure, seed, s)
	}
	if s.Kind == SettleExpire && s.Failed > x.Info.Seq && m.retriesForEver(g) {
		l.Expired = l.Expired.Add(priority, s.Failed)
	}
	if !dead {
		m.state.NoteSuspect(g.Cfg.ID, r.ID, len(l.Heads[priority].Failures))
	} else if l.BlockedSeq != 0 || g.Cfg.OrderPolicy == OrderPark {
		m.state.NoteSuspect(g.Cfg.ID, r.ID, state.LastingSuspect)
	}
	if s.HoldGroup && !m.state.Replays(legacy.HoldDelaysPacket) || s.HoldTenant { // only the hold delays the packet, so that a resume ends the delay
		return dead, err
	}
	if after := m.state.LogTimeMs + int64(min(s.RetryAfterMs, maxRetryAfterMs)); !dead && s.RetryAfterMs > 0 {
		h := &l.Heads[priority]
		h.NotBeforeMs = max(h.NotBeforeMs, after) // never earlier than the back-off
	}
	return dead, err
}

// crashSeed returns the seed for a suspect packet's delay. A dead worker's leases expire together, and those of one entry share their
// token. So the repository is mixed in.
func (m *Machine) crashSeed(r *state.Repo, token Token) uint64 {
	if m.state.Replays(legacy.JointRetries) {
		return uint64(token)
	}
	return uint64(token) + xxhash.Sum64String(r.ID)
}

// suspectReleaseMs is the longest delay of a suspect packet after a release. An entry node returns such a packet if it must
// not join the worker's other packets. Without the delay, the leader would offer it to that worker again at once.
const suspectReleaseMs = 1000

// delayIfSuspect is called when a worker releases a lease.
func (m *Machine) delayIfSuspect(r *state.Repo, l *state.Lane) {
	if h := &l.Heads[l.LeasePriority]; h.Seq > l.Cursors[l.LeasePriority] && h.Failures.Newest().Silent && !m.state.Replays(legacy.JointRetries) {
		h.NotBeforeMs = m.state.LogTimeMs + 1 + int64(m.crashSeed(r, l.Token)%suspectReleaseMs)
	}
}

// blameOf returns the cause of a failure that counts no attempt.
func (m *Machine) blameOf(s *Settle) Blame {
	switch {
	case m.state.Replays(legacy.NoBlame):
		return BlamePacket
	case s.HoldGroup:
		return BlameGroup
	case s.HoldTenant:
		return BlameTenant
	}
	return BlameService
}

// errorText truncates a worker's error text to record.MaxErrorBytes. It cuts at a character boundary, because
// invalid UTF-8 cannot be sent to clients.
func errorText(b []byte) string {
	return string(excerpt.Head(b, record.MaxErrorBytes))
}

// maxUnchargedSteps limits the growth of an uncharged back-off, so that work resumes soon after a long outage.
const maxUnchargedSteps = 6

// failUncharged starts a back-off for a failure that is not the packet's fault, and takes back the
// attempt that the grant counted. The attempts do not grow, so the back-off grows with the number
// of recorded failures instead.
func (m *Machine) failUncharged(g *state.Group, l *state.Lane, x *record.Packet, failure Failure, seed uint64) {
	h := &l.Heads[l.LeasePriority]
	if h.Seq != x.Info.Seq { // it failed in mid-batch, so the grant counted no attempt for it
		*h = record.HeadAttempts{Seq: x.Info.Seq, Attempts: l.Expired.Count(l.LeasePriority, x.Info.Seq)}
	} else if h.Attempts > 0 {
		h.Attempts--
	}
	h.Failures = h.Failures.Add(failure)
	steps := len(h.Failures)
	if !m.state.Replays(legacy.EndlessBackoff) {
		steps = min(steps, maxUnchargedSteps)
	}
	h.NotBeforeMs = max(m.state.LogTimeMs+g.Cfg.Backoff(uint32(steps), seed), 1)
}

// failCharged records a failed attempt at a lane's head. It either starts a back-off, or turns the
// packet into a dead letter and applies the group's order policy.
func (m *Machine) failCharged(g *state.Group, r *state.Repo, l *state.Lane, x *record.Packet, failure Failure, seed uint64, s *Settle) (dead bool, err error) {
	h := &l.Heads[l.LeasePriority]
	if h.Seq != x.Info.Seq { // it failed in mid-batch: the grant counted no attempt for it
		*h = record.HeadAttempts{Seq: x.Info.Seq, Attempts: 1 + l.Expired.Count(l.LeasePriority, x.Info.Seq)}
	}
	h.Failures = h.Failures.Add(failure)
	reason := h.DeadReason(g.Cfg.AttemptLimit(s.Paid), s.Kind == SettleDead)
	if outdated, err := m.state.IsOutdated(g, r, l, x.Info.Seq); reason == 0 || outdated || err != nil {
		h.NotBeforeMs = max(m.state.LogTimeMs+g.Cfg.Backoff(h.Attempts, seed), 1)
		return false, err
	}
	if err := m.addDeadLetter(g, r, l.LeasePriority, x, reason, h); err != nil {
		return false, err
	}
	if m.state.MayStopNewer(g, l, x) {
		return true, m.advanceCursor(g, r, l, l.LeasePriority, x.Info.Seq)
	}
	return true, m.applyOrderPolicy(g, r, l, x.Info.Seq, reason)
}

// checkRepeat decides a settlement whose token is not the current lease's. It returns OK if the
// settlement repeats how that lease ended, and Stale otherwise.
func (s *Settle) checkRepeat(l *state.Lane) Code {
	for i := range l.Ended {
		if x := &l.Ended[i]; x.Token == s.Token && x.Token != 0 && s.repeats(x) && s.repeatsAhead(l, x) {
			return OK
		}
	}
	return Stale
}

func (s *Settle) repeats(e *record.EndedLease) bool {
	return s.Through <= e.Through && (!s.Kind.IsFailure() || s.Kind == e.Kind && s.Failed == e.Failed)
}

// RevokeCause says why Apply took a lease from its worker.
type RevokeCause uint8

// The causes.
const (
	RevokedByCancel RevokeCause = iota + 1 // a packet of the lease was cancelled or erased
	RevokedBySeek
	RevokedByPurge
	RevokedBySuccessor // a packet of the lease was superseded
	RevokedByLateDone  // a packet of the lease was done under an earlier lease
	RevokedByNewState  // an operator has set or deleted the repository's state
)

// Revocation reports a lease that Apply ended without a settlement. The leader notifies its worker.
type Revocation struct {
	Group   GroupID
	Repo    string
	Token   Token
	Session string
	Cause   RevokeCause
	Seq     Seq // the packet that was cancelled, superseded or done; 0 for the other causes
}

// revokeLease ends the lane's lease, if it has one, as if the worker had released it: no attempt is
// counted, and the lane can be granted again at once. Call it before moving the lane's cursors.
// Otherwise a late settlement of the skipped packets would count as a repetition and succeed.
func (m *Machine) revokeLease(g *state.Group, r *state.Repo, l *state.Lane, cause RevokeCause, seq Seq) error {
	if l.Token == 0 {
		return nil
	}
	m.eff.Results.Revoked = append(m.eff.Results.Revoked, Revocation{g.Cfg.ID, r.ID, l.Token, l.Session, cause, seq})
	_, err := m.endLease(g, r, l, &Settle{Kind: SettleRelease})
	return err
}

package repository

import (
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// grantRequest is a decoded Grant.
type grantRequest struct {
	repo, session []byte
	worker        *Worker
	maxItems      int
	maxBytes      uint64
	leaseMs       uint64
	inTurn        bool
	cost          uint64
	costOf        Seq
	grows         Token
	after         Seq
	outlet        uint32
	maxAhead      int // the requested number of packets; unlike maxItems, it is not capped by the group's settings
}

// applyGrant leases a lane's next packets to a session.
func (m *Machine) applyGrant(kind byte, body []byte) error {
	d := decode.New(body)
	var q grantRequest
	switch kind {
	case cmdGrantCosted:
		kind, q.cost, q.costOf = byte(d.Uvarint()), d.Uvarint(), Seq(d.Uvarint())
	case cmdGrantAhead:
		kind, q.grows, q.after = cmdGrantInTurn, Token(d.Uvarint()), Seq(d.Uvarint())
	}
	gid := GroupID(d.Uvarint())
	q.repo, q.session, q.maxItems, q.maxBytes, q.leaseMs = d.Bytes(), d.Bytes(), readLimit(&d), d.Uvarint(), d.Uvarint()
	q.worker, q.inTurn = m.decodeGrantWorker(&d), kind == cmdGrantInTurn
	if d.More() {
		q.outlet = uint32(d.Uvarint())
	}
	if d.Err() != nil {
		return fmt.Errorf("decode grant: %w", d.Err())
	}
	m.replayGrant(&q)
	res, err := m.grantInGroup(m.state.Group(gid), &q)
	if err != nil {
		return err
	}
	m.eff.Results.Grants = append(m.eff.Results.Grants, res)
	return nil
}

// grantInGroup caps a grant by the group's batch size and limits, and then leases the lane. g is nil if the group is unknown.
func (m *Machine) grantInGroup(g *state.Group, q *grantRequest) (GrantResult, error) {
	switch {
	case g == nil:
		return GrantResult{Code: UnknownGroup}, nil
	case g.Cfg.Paused:
		return GrantResult{Code: Paused}, nil
	}
	if q.leaseMs == 0 {
		q.leaseMs = g.Cfg.LeaseMs
	}
	q.maxAhead = max(q.maxItems, 1)
	q.maxItems = max(int(min(uint64(q.maxItems), g.Cfg.MaxBatch)), 1)
	if m.state.MayBeLimited(g) {
		if err := m.openAccount(g); err != nil {
			return GrantResult{}, err
		}
		q.maxItems = m.limitLease(g, q.maxItems)
	}
	dead := g.Dead
	res, err := m.grantLane(g, q)
	res.MadeDeadLetters = g.Dead > dead
	return res, err
}

func (m *Machine) grantLane(g *state.Group, q *grantRequest) (GrantResult, error) {
	r, err := m.state.LoadRepo(q.repo)
	if err != nil {
		return GrantResult{}, err
	}
	if r.LastSeq == 0 || namespace.Of(q.repo) != g.Namespace.Cfg.ID && !m.state.Replays(legacy.NoNamespaces) {
		return GrantResult{Code: Empty}, nil
	}
	l, err := m.state.LoadLane(g, r)
	if err != nil {
		return GrantResult{}, err
	}
	defer func() { l.Granted = l.Touched }()
	sendsAreFull, err := m.state.SendsAreFull(r.ID)
	switch backoffEnd := l.BackoffEndMs(); {
	case err != nil:
		return GrantResult{}, err
	case l.Token != 0 && q.grows != 0 && !sendsAreFull:
		return m.growLease(g, r, l, q)
	case l.Token != 0:
		return GrantResult{Code: Leased}, nil
	case l.IsHalted():
		return GrantResult{Code: Halted}, nil
	case len(g.MarksFor(r, l)) > 0:
		m.touchLane(g, r, l) // it leaves the ready index until the walk arrives
		return GrantResult{Code: Halted}, nil
	case l.Ended[0].Token == Token(m.index): // one grant per lane and entry, or two leases would share a token
		return GrantResult{Code: NotReady, ReadyMs: m.state.LogTimeMs}, nil
	case backoffEnd > m.state.LogTimeMs:
		return GrantResult{Code: NotReady, ReadyMs: backoffEnd}, nil
	case sendsAreFull:
		return GrantResult{Code: NotReady, ReadyMs: m.state.LogTimeMs + fullSendsRetryMs}, nil
	}
	if q.grows != 0 && m.mayGrow(g, r, l) {
		q.maxItems = q.maxAhead
	}
	l.CachesRuns = true
	res := GrantResult{Code: Empty}
	priorities, mixed := l.PriorityOrder(r, q.inTurn)
	for _, priority := range priorities {
		if !state.HasWaiting(r, l, priority) {
			continue
		}
		readyMs, err := m.selectForGrant(g, r, l, priority, q.maxItems, q.maxBytes)
		if err != nil {
			return GrantResult{}, err
		}
		if len(m.picked) > 0 {
			return m.grantPicked(g, r, l, priority, q, mixed)
		}
		if readyMs > 0 && (res.Code != NotReady || readyMs < res.ReadyMs) {
			res.Code, res.ReadyMs = NotReady, readyMs
		}
	}
	return res, nil
}

// grantPicked leases m.picked, if the group's limits allow it. `mixed` is true if other priorities have packets too.
func (m *Machine) grantPicked(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, q *grantRequest, mixed bool) (res GrantResult, err error) {
	if g.Account != nil {
		if code, err := m.chargeLease(g, r, l, priority, q); code != OK || err != nil {
			return GrantResult{Code: code, ReadyMs: m.state.LogTimeMs}, err
		}
	}
	l.AdvanceTurn(mixed && q.inTurn)
	m.startLease(g, r, l, priority, q.session, uint32(q.leaseMs), &res)
	l.LeaseOutlet = q.outlet
	if q.worker != nil {
		l.Worker, l.LeasedMs = q.worker, m.state.LogTimeMs
	}
	if l.OutputThrough != 0 {
		err = m.renewLeasedOutputs(g, r, l)
	}
	return res, err
}

// selectForGrant drops expired packets from the front of one priority's queue, and puts the deliverable packets into m.picked. If the first
// packet is delayed or debounced, it returns the time at which that packet becomes ready.
func (m *Machine) selectForGrant(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, maxItems int, maxBytes uint64) (readyMs int64, err error) {
	if readyMs, err = m.selectUnexpired(g, r, l, priority, maxItems, maxBytes); err != nil || l.Valued == 0 || len(m.picked) == 0 {
		return readyMs, err
	}
	return m.pickNewest(g, r, l, priority)
}

// selectUnexpired drops expired packets from the front of the queue, and puts the next packets into m.picked. It ignores the debounce.
func (m *Machine) selectUnexpired(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, maxItems int, maxBytes uint64) (readyMs int64, err error) {
	for expiredHeads := 0; ; expiredHeads++ {
		limit := maxItems
		if l.Heads[priority].NotBeforeMs != 0 && !m.retriesForEver(g) {
			limit = 1 // a packet that failed is delivered alone
		}
		expired, readyMs, err := m.pickAfter(g, r, l, priority, l.Cursors[priority], limit, maxBytes)
		if err != nil || expired == 0 {
			return readyMs, err
		}
		if expiredHeads == maxExpiredPerGrant && (g.Cfg.TimeToLiveMs > 0 || !m.state.Replays(legacy.UnboundedExpiry)) {
			return m.state.LogTimeMs, nil // the next grant or expire command continues
		}
		done, _, err := m.expireHeadByGroupTTL(g, r, l, priority)
		if err == nil && !done {
			err = m.expireHead(r, l, priority, expired)
		}
		if err != nil {
			return 0, err
		}
	}
}

// pickAfter fills m.picked with the packets above the cursor. If the first of these packets has expired, pickAfter
// returns its sequence instead.
func (m *Machine) pickAfter(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, cursor Seq, maxItems int, maxBytes uint64) (expired Seq, readyMs int64, err error) {
	m.picked = m.picked[:0]
	if l.Redriven[priority] > 0 || l.IsSparse(priority) || l.EndedWait.Seq != 0 || l.Times != nil {
		expired, readyMs, err = m.pickWithRedriven(g, r, l, priority, cursor, maxItems, maxBytes)
		return expired, max(readyMs, m.stopAtHidden(l)), err
	}
	size := uint64(0)
	for w := m.state.IterateRuns(r, l, priority, cursor+1); ; {
		x, err := w.Next()
		if err != nil || x == nil {
			return 0, 0, err
		}
		for i := x.IndexAbove(cursor); i < len(x.Packets); i++ {
			it, head := &x.Packets[i], len(m.picked) == 0
			expiryMs := g.ExpiryMs(x.AcceptedMs, it, l.IsRedrivenInPlace(priority, it.Seq))
			switch {
			case expiryMs != 0 && expiryMs <= m.state.LogTimeMs:
				if head {
					return it.Seq, 0, nil
				}
				return 0, 0, nil
			case it.DeliverAtMs > m.state.LogTimeMs:
				if head {
					return 0, it.DeliverAtMs, nil
				}
				return 0, 0, nil
			case !head && size+uint64(it.Size()) > maxBytes, startsNextLease(l, it, head):
				return 0, 0, nil
			}
			size += uint64(it.Size())
			m.picked = append(m.picked, GrantedPacket{Seq: it.Seq, Ref: x.Ref(i), AcceptedMs: x.AcceptedMs})
			if len(m.picked) == maxItems {
				return 0, 0, nil
			}
		}
	}
}

// pickWithRedriven fills m.picked for a lane whose packets differ from the repository's, because some were redriven, removed, filtered
// out or made due early. If the first packet has expired, it returns that packet's sequence instead.
func (m *Machine) pickWithRedriven(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, cursor Seq, maxItems int, maxBytes uint64) (expired Seq, readyMs int64, err error) {
	list, err := m.state.ListWaiting(g, r, l, priority, cursor, math.MaxUint64-1, maxItems)
	if err != nil {
		return 0, 0, err
	}
	size := uint64(0)
	for i := range list {
		x := &list[i]
		expiryMs := g.ExpiryMs(x.AcceptedMs, &x.Info, x.RedriveOf != 0 || l.IsRedrivenInPlace(priority, x.Info.Seq))
		expires := expiryMs != 0 && expiryMs <= m.state.LogTimeMs
		switch {
		case i == 0 && expires:
			return x.Info.Seq, 0, nil
		case i == 0 && x.Info.DeliverAtMs > m.state.LogTimeMs:
			return 0, x.Info.DeliverAtMs, nil
		case i > 0 && (expires || x.Info.DeliverAtMs > m.state.LogTimeMs || size+uint64(x.Info.Size()) > maxBytes), startsNextLease(l, &x.Info, i == 0):
			return 0, 0, nil
		}
		size += uint64(x.Info.Size())
		m.picked = append(m.picked, state.Granted(x))
	}
	return 0, 0, nil
}

// startLease creates the lease for m.picked and fills res.
func (m *Machine) startLease(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, session []byte, leaseMs uint32, res *GrantResult) {
	h := &l.Heads[priority]
	if first := m.picked[0].Seq; h.Seq != first {
		*h = record.HeadAttempts{Seq: first}
		if !l.IsRedrivenInPlace(priority, first) || m.state.Replays(legacy.RedriveKeepsExpired) { // a redrive resets the attempts
			h.Attempts = l.Expired.Count(priority, first)
		}
	}
	m.updateMissed(r, l)
	h.Attempts++ // counted at the grant, so that a packet that crashes its workers uses up its attempts
	l.Token, l.LeasePriority, l.LeaseLast = Token(m.index), priority, m.picked[len(m.picked)-1].Seq
	l.LeaseMs, l.Dirty = leaseMs, true
	if m.retriesForEver(g) {
		l.LeaseEndMs = m.state.LogTimeMs + int64(leaseMs)
	} else if leaseMs > LongLeaseMs && !m.state.Replays(legacy.LeasesRestart) {
		l.RenewedMs = m.state.LogTimeMs
	}
	if l.Session != string(session) { // a lane often keeps its worker: avoid the allocation
		l.Session = string(session)
	}
	*res = GrantResult{
		Code: OK, Token: l.Token, Priority: priority, Attempt: h.Attempts,
		Packets: m.keepPicked(), More: r.Priorities[priority].Last > l.LeaseLast || l.Redriven[priority] > 0,
		Suspect: h.Failures.Newest().Silent, AnyOrder: !g.Cfg.Stateful, Checkpoints: l.Checkpoints != nil,
		EndMs: l.LeaseEndMs, RenewedMs: l.RenewedMs, Expired: l.Expired, Tenant: m.state.DeliveredTenant(g, r, l),
	}
	if l.ByKind {
		res.More = l.Taken[priority]+l.Redriven[priority] > uint64(len(m.picked))
	}
	for other := range Priority(Priorities) {
		res.OtherPriorities = res.OtherPriorities || other != priority && state.HasWaiting(r, l, other)
	}
	m.touchLane(g, r, l)
}

// updateMissed records which packets lie before all of the lane's leases, including the one for m.picked. The cursors pass
// such packets as if they were settled, for example if they were deleted before the group existed.
func (m *Machine) updateMissed(r *state.Repo, l *state.Lane) {
	before := m.picked[0].Seq - 1
	if l.Ended[0].Token != 0 {
		l.Missed = min(l.Missed, before)
	} else if before > r.BaseSeq && l.Redriven == [Priorities]uint64{} && !m.state.Replays(legacy.NoMissedSeqs) {
		l.Missed = before
	}
}

// keepPicked returns a copy of m.picked that stays valid as long as the entry's results.
func (m *Machine) keepPicked() []GrantedPacket {
	from := len(m.eff.Results.items)
	m.eff.Results.items = append(m.eff.Results.items, m.picked...)
	return slices.Clip(m.eff.Results.items[from:])
}

// decodeGrantWorker reads the worker at the end of a grant. Consecutive grants are usually for the same worker, and then nothing is
// allocated.
func (m *Machine) decodeGrantWorker(d *decode.Decoder) *Worker {
	var name, version []byte
	if d.More() {
		name, version = d.Bytes(), d.Bytes()
	}
	if w := m.lastWorker; w == nil || w.Name != string(name) || w.Version != string(version) {
		m.lastWorker = &Worker{Name: string(name), Version: string(version)}
	}
	return m.lastWorker
}

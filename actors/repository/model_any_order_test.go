package repository

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

// This file extends the model of model_newest_test.go with packets that are done ahead, done late or returned, and with the other rules
// for the leases of SQS. model_combined_test.go mixes them with the commands of operators.

// modelDelivery is a packet under a lease.
type modelDelivery struct {
	token Token
	p     *modelPacket
}

// modelAnyOrder holds the history of a lane's leases.
type modelAnyOrder struct {
	granted   []modelDelivery
	doneUnder []modelDelivery

	returnedFrom Seq                     // the worker has given up the open lease's packets from here on
	expiries     map[*modelPacket]uint32 // the attempts that expired leases have counted for a packet, with unlimited attempts
	leaseExpired *record.ExpiredLeases   // from the grant that opened the lease; the leader uses it for the added packets too
}

func TestAnyOrderAgainstModel(t *testing.T) {
	seeds, seen := uint64(cmp.Or(*modelSeeds, 9)), map[string]int{}
	for seed := *modelFirst; seed < *modelFirst+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newCostlyModel(t, seed)
			m.sel.seen, m.anyOrder = seen, true
			m.grows = seed%3 != 0 // few groups then have limits, which allow only one packet in a lease
			for range 250 {
				m.step()
				m.settleOutOfOrder(m.anyRepo(), m.anyGroup())
				m.checkSelection()
				m.checkOutputs()
			}
			m.drain()
			testkit.Equal(t, "gaps left", m.records(record.TableGap), []int{0})
		})
	}
	for _, event := range []string{"done ahead", "ended by a packet before those done ahead", "repeated", "done late", "done late under another lease", "made up"} {
		if seen[event] == 0 && seeds >= 9 && !t.Failed() {
			t.Errorf("no seed had the event %q", event)
		}
	}
	t.Log(seen)
}

// settleOutOfOrder settles a packet of an open lease ahead, or one of an ended lease.
func (m *referenceModel) settleOutOfOrder(r *modelRepo, g GroupID) {
	l := r.lanes[g]
	if l == nil {
		return
	}
	if l.lease == 0 && len(r.next(l, PriorityNormal)) > 1 && m.rng.IntN(3) > 0 {
		m.run(m.grant(r, g, 5))
	}
	if len(l.granted) == 0 {
		return
	}
	x := l.granted[max(len(l.granted)-1-m.rng.IntN(8), 0)]
	if l.settled[x.p.seq] != "" && m.rng.IntN(3) > 0 {
		return
	}
	s := Settle{Group: g, Repo: []byte(r.name), Token: x.token, Ahead: []Seq{x.p.seq}}
	m.addResult(&s, x.p)
	if x.token == l.lease {
		m.addCostlySettlement(r, &s)
		if m.run(m.settleOf(r, s)); l.lease != 0 && m.rng.IntN(2) == 0 {
			m.run(m.settleIn(r, g))
		}
		return
	}
	if p := r.packets[len(r.packets)-1]; m.rng.IntN(8) == 0 && !slices.ContainsFunc(l.granted, func(y modelDelivery) bool { return y.p == p }) {
		s.Ahead, s.Late = []Seq{p.seq}, true
		m.run(modelCommand{settleOf(s), func(res *Results) { res.Settles = nil }}) // it must change nothing
		m.sel.seen["made up"]++
		return
	}
	m.settleLate(r, g, x)
}

// settleLate settles a packet as done under an ended lease that had it.
func (m *referenceModel) settleLate(r *modelRepo, g GroupID, x modelDelivery) {
	s := Settle{Group: g, Repo: []byte(r.name), Token: x.token, Ahead: []Seq{x.p.seq}, Late: true}
	m.addResult(&s, x.p)
	m.addCostlySettlement(r, &s)
	m.run(modelCommand{settleOf(s), func(res *Results) {
		if got, want := res.Settles[0].Code, m.expectLate(r, &s, x.p); got != want {
			m.t.Fatalf("entry %d settles %+v: got %v, want %v", m.index(), s, got, want)
		}
		res.Settles = nil
	}})
}

func (m *referenceModel) addResult(s *Settle, p *modelPacket) {
	left := WorkerResult{Kind: []byte(m.kindOf(p.seq)), ID: []byte(p.id), ContentCRC: p.crc, IDHasWindow: p.idWindow() != 0, Data: fmt.Appendf(nil, "result of %d", p.seq)}
	left.Origin = p.origin()
	s.Results = append(s.Results, SettleResult{Seq: p.seq, Result: left.Append(nil)})
}

// addAhead adds some of a lease's later packets to a settlement. It also repeats the results of packets that are done already.
func (m *referenceModel) addAhead(l *modelLane, s *Settle) {
	for _, p := range l.held {
		if p.seq > max(s.Through, s.Failed) && m.rng.IntN(2) == 0 {
			s.Ahead = append(s.Ahead, p.seq)
		}
	}
	for _, x := range l.doneUnder {
		if x.token == s.Token {
			m.addResult(s, x.p)
		}
	}
	if m.rng.IntN(20) == 0 {
		s.Ahead = append(s.Ahead, l.last+1)
	}
}

// settleAhead ends the packets in s.Ahead, and returns the lease's other unsettled packets.
func (m *referenceModel) settleAhead(r *modelRepo, l *modelLane, s *Settle, held []*modelPacket) (rest []*modelPacket) {
	for _, p := range held {
		if !slices.Contains(s.Ahead, p.seq) {
			rest = append(rest, p)
			continue
		}
		if m.endDone(r, l, s, p); p == held[0] {
			l.done = p.seq
		}
		l.doneUnder = append(l.doneUnder, modelDelivery{l.lease, p})
		m.sel.seen["done ahead"]++
	}
	if len(rest) == 0 && l.done < l.last && len(s.Ahead) == 0 {
		m.sel.seen["ended by a packet before those done ahead"]++
	}
	return rest
}

func (m *referenceModel) endDone(r *modelRepo, l *modelLane, s *Settle, p *modelPacket) {
	for _, x := range s.Results {
		if x.Seq == p.seq {
			m.keepResult(r, l, s.Group, &x)
		}
	}
	m.finish(r, l, p)
}

// repeatsAhead reports whether all packets in s.Ahead were done under its token.
func (l *modelLane) repeatsAhead(s *Settle) bool {
	return !slices.ContainsFunc(s.Ahead, func(seq Seq) bool {
		return !slices.ContainsFunc(l.doneUnder, func(x modelDelivery) bool { return x.token == s.Token && x.p.seq == seq })
	})
}

// expectLate returns the expected code of a late settlement of a packet that its lease had.
func (m *referenceModel) expectLate(r *modelRepo, s *Settle, p *modelPacket) Code {
	l := r.lanes[s.Group]
	switch {
	case l.again(s) == OK:
		m.sel.seen["repeated"]++
		return OK
	case !l.group.cfg.LateDone:
		return Stale
	case p.gone || l.settled[p.seq] != "" || l.blocked == p.seq:
		return OK
	case uint64(s.Token) <= l.group.soughtIn:
		m.sel.seen["done late before a seek"]++
		return Stale
	case uint64(s.Token) < r.packets[cmp.Or(p.first, p.seq)-1].index && !l.remembers(s.Token): // the lease grew
		return Stale
	case m.takeFromLease(l, p):
		m.revoke(l, p.priority)
		m.sel.seen["done late under another lease"]++
	}
	m.endDone(r, l, s, p)
	m.supersedeOutdated(r)
	m.afterSettlement(r, s, []*modelPacket{p}, false)
	m.sel.seen["done late"]++
	return OK
}

// remembers reports whether a token is that of one of the last leases that have ended.
func (l *modelLane) remembers(token Token) bool {
	return slices.ContainsFunc(l.over[:min(len(l.over), record.MaxEndedLeases)], func(x modelEnded) bool { return x.Token == token })
}

// addQueueSettings sometimes gives a group unlimited attempts, or lets it drop expired packets.
func (m *referenceModel) addQueueSettings(c *GroupConfig) {
	if m.rng.IntN(2) == 0 {
		if c.MaxAttempts = 0; m.mirrors && m.rng.IntN(2) == 0 {
			c.OrderPolicy = OrderBlock // so that a packet is often redriven in place after expired leases
		}
	}
	if m.rng.IntN(2) == 0 {
		c.OnExpiry = record.ExpiryDelete
	}
}

// addReturnedOrReceived sometimes names the first packet that the worker gives up, or the last one that it had received when its lease expired.
func (m *referenceModel) addReturnedOrReceived(l *modelLane, s *Settle) {
	p := l.held[m.rng.IntN(len(l.held))]
	switch {
	case p.seq <= s.Through || slices.Contains(s.Ahead, p.seq):
	case s.Kind == SettleDone && m.rng.IntN(2) == 0:
		s.Failed = p.seq
	case s.Kind == SettleExpire && (l.returnedFrom == 0 || p.seq < l.returnedFrom):
		s.Failed, s.Ahead = p.seq, nil
	}
}

// settleReturned turns a settlement into a release if the worker has given up all unsettled packets of its lease.
func (m *referenceModel) settleReturned(l *modelLane, s *Settle, rest []*modelPacket) {
	if s.Kind != SettleDone {
		return
	}
	if s.Failed != 0 {
		l.returnedFrom = min(cmp.Or(l.returnedFrom, s.Failed), s.Failed)
	}
	if l.returnedFrom != 0 && len(rest) > 0 && rest[0].seq >= l.returnedFrom {
		s.Kind = SettleRelease
		m.sel.seen["only returned packets left"]++
	}
}

func (m *referenceModel) isReturned(l *modelLane, seq Seq) bool {
	return l.returnedFrom != 0 && seq >= l.returnedFrom
}

// takeFromLease is called before a packet leaves its lane, and reports whether that must end the lease. A packet that the
// worker has given up just leaves the lease.
func (m *referenceModel) takeFromLease(l *modelLane, p *modelPacket) (inFlight bool) {
	if !l.holds(p) || !m.isReturned(l, p.seq) {
		return l.holds(p)
	}
	l.held = slices.DeleteFunc(slices.Clone(l.held), func(x *modelPacket) bool { return x == p })
	m.sel.seen["withdrawn after its return"]++
	return false
}

// countExpiry counts an expired lease for the packets behind its first one, if the worker has received them and attempts are unlimited.
func (m *referenceModel) countExpiry(l *modelLane, s *Settle, rest []*modelPacket) {
	if s.Kind != SettleExpire || l.group.cfg.MaxAttempts != 0 || s.Failed <= rest[0].seq {
		return
	}
	for _, p := range rest {
		if p.seq <= s.Failed {
			l.expiries[p]++
		}
	}
}

// resetAttempts is called for each lane at a seek. The seek resets all attempts, and its packets must run under a later lease.
func (m *referenceModel) resetAttempts(l *modelLane) {
	for p := range l.expiries {
		if l.settled[p.seq] == "" && !p.gone {
			m.sel.seen["sought after expired leases"]++
		}
	}
	clear(l.expiries)
	l.group.soughtIn = m.index()
}

// dropExpired ends an expired packet without a dead letter. The dead letter of an earlier delivery remains.
func (m *referenceModel) dropExpired(r *modelRepo, l *modelLane, p *modelPacket) {
	r.lose(l, p, m.now)
	l.lost[p.seq] = modelLoss{}
	if _, dead := l.dead[p.seq]; dead {
		m.sel.seen["dead letter outlives its replay"]++
	}
}

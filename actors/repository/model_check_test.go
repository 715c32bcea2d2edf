package repository

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/testkit"
)

// This file compares the Machine's queries with the model.

func (m *referenceModel) repo(name string) *modelRepo {
	for _, r := range m.repos {
		if r.name == name {
			return r
		}
	}
	m.t.Fatalf("repository %q is not the model's", name)
	return nil
}

type deadKey struct {
	repo string
	seq  Seq
}

func (m *referenceModel) dead() map[GroupID]map[deadKey]DeadLetter {
	out := map[GroupID]map[deadKey]DeadLetter{}
	for g := range m.groups {
		list, next, err := m.first().DeadLetters(g, nil, nil, 1<<20)
		if err != nil || next != nil {
			m.t.Fatalf("dead letters: %v", err)
		}
		out[g] = map[deadKey]DeadLetter{}
		for _, d := range list {
			out[g][deadKey{d.Repo, d.Seq}] = d
		}
	}
	return out
}

// adoptSwept copies into the model which packets the sweep ended, if it was allowed to.
func (m *referenceModel) adoptSwept() {
	for g, list := range m.dead() {
		for _, r := range m.repos {
			for _, p := range r.packets {
				l := r.lanes[g]
				if list[deadKey{r.name, p.seq}].Reason == ReasonRetention && l.settled[p.seq] == "" && l.blocked != p.seq {
					m.retire(r, l, p)
				}
			}
		}
	}
	for _, r := range m.repos { // packets that no group received
		kept := m.retained(r)
		for _, p := range r.packets {
			asked := false
			for _, l := range r.lanes {
				asked = asked || l.settled[p.seq] != before
			}
			p.gone = p.gone || !asked && kept[p.seq] == nil && p.acceptAt+modelRetention <= m.now
		}
	}
}

func (m *referenceModel) checkGrant(r *modelRepo, g GroupID, n, size int, inTurn bool, cost modelCost, got *GrantResult) {
	want, items := m.expectGrant(r, g, n, size, inTurn, cost)
	m.compareGrant(r, g, got, want, items)
}

func (m *referenceModel) compareGrant(r *modelRepo, g GroupID, got *GrantResult, want GrantResult, items []*modelPacket) {
	if got.Code != want.Code || got.Token != want.Token || got.Priority != want.Priority || got.Attempt != want.Attempt ||
		got.ReadyMs != want.ReadyMs || len(got.Packets) != len(items) {
		m.t.Fatalf("entry %d grants %q to %d: got %+v, want %+v with %d items", m.index(), r.name, g, got, want, len(items))
	}
	if got.Code != OK {
		return
	}
	l := r.lanes[g]
	m.checkGrantHints(r, l, got)
	grown := items[0] != l.held[0]
	if !grown {
		l.leaseExpired = got.Expired
	}
	for i, p := range items {
		l.granted = append(l.granted, modelDelivery{got.Token, p})
		if got.Packets[i].Seq != p.seq || got.Packets[i].RedriveOf != p.of || got.Packets[i].FirstSeq != p.first || got.Packets[i].AcceptedMs != p.acceptAt {
			m.t.Fatalf("entry %d grants %q to %d: item %d is %+v, want %+v", m.index(), r.name, g, i, got.Packets[i], p)
		}
		if n := l.leaseExpired.Count(got.Priority, p.seq); (i > 0 || grown) && n != l.expiries[p] {
			m.t.Fatalf("entry %d grants %q/%d to %d after %d expired leases, want %d", m.index(), r.name, p.seq, g, n, l.expiries[p])
		}
		m.checkReplaces(r, l, &got.Packets[i])
		if m.isWithdrawnLater(p) {
			continue // its payload is gone by now
		}
		for _, rep := range m.replicas {
			if c := m.payload(rep, got.Packets[i].Ref); c != p.content {
				m.t.Fatalf("payload of %d is %q, want %q", p.seq, c, p.content)
			}
		}
	}
}

// checkGrantHints checks what a grant tells the leader about the rest of the lane.
func (m *referenceModel) checkGrantHints(r *modelRepo, l *modelLane, got *GrantResult) {
	others := false
	for priority := range Priority(Priorities) {
		others = others || priority != l.priority && len(r.next(l, priority)) > 0
	}
	waiting := r.next(l, l.priority)
	mayHaveMore := slices.ContainsFunc(r.packets[l.last:], func(p *modelPacket) bool { return p.priority == l.priority }) ||
		slices.ContainsFunc(waiting, func(p *modelPacket) bool { return p.only != 0 })
	h := l.heads[l.priority]
	if got.OtherPriorities != others || !got.More && len(waiting) > len(l.held) || got.More && !mayHaveMore ||
		got.Suspect != h.suspect {
		m.t.Fatalf("entry %d grants %q: %+v, with %d waiting, other priorities %v, head %+v", m.index(), r.name, got, len(waiting), others, h)
	}
}

func (m *referenceModel) retained(r *modelRepo) map[Seq]*RetainedPacket {
	list, err := m.first().Packets([]byte(r.name), 0, 1<<20, nil)
	if err != nil {
		m.t.Fatal(err)
	}
	out := map[Seq]*RetainedPacket{}
	for i := range list {
		out[list[i].Seq] = &list[i]
	}
	return out
}

// checkAll compares all queries of the first replica with the model.
func (m *referenceModel) checkAll() {
	waiting := map[GroupID][Priorities]uint64{}
	for _, r := range m.repos {
		kept := m.retained(r)
		for _, p := range r.packets {
			if x := kept[p.seq]; p.only != 0 && x != nil || p.only == 0 && ((x == nil) != p.gone || x != nil && (x.Priority != p.priority || x.AcceptedMs != p.acceptAt)) {
				m.t.Fatalf("entry %d: %q/%d is kept as %+v, want %+v", m.index(), r.name, p.seq, x, p)
			}
			for g, l := range r.lanes {
				// Omit the packets that a StartTime group's backfill has still to count.
				if l.settled[p.seq] == "" && (p.only != 0 || m.first().state.Group(g).HasCounted(r.name, p.priority, p.seq, p.index)) {
					w := waiting[g]
					w[p.priority]++
					waiting[g] = w
				}
			}
		}
		if len(kept) != int(r.retained()) {
			m.t.Fatalf("entry %d: %d packets of %q are kept, want %d", m.index(), len(kept), r.name, r.retained())
		}
	}
	dead := m.dead()
	m.first().DepthsOf(m.ns, func(g *GroupConfig, w [Priorities]uint64, n uint64) {
		if w != waiting[g.ID] || int(n) != len(dead[g.ID]) {
			m.t.Fatalf("entry %d: group %d counts %v and %d dead letters, has %v and %d", m.index(), g.ID, w, n, waiting[g.ID], len(dead[g.ID]))
		}
	})
	m.checkDead(dead)
	for g := GroupID(1); g <= modelGroups; g++ { // in order: it draws from rng
		if m.groups[g] != nil {
			m.checkRunnable(g)
		}
	}
	if i := m.index(); i%7 == 0 { // one replica at a time: apart from the spill they were already compared
		checkState(m.t, m.replicas[i/7%2])
	}
}

// checkRunnable checks that exactly the ready lanes are listed, once each and at their highest
// ready priority, and that the next ready time is right.
func (m *referenceModel) checkRunnable(g GroupID) {
	want, next := map[string]Priority{}, int64(math.MaxInt64)
	for _, r := range m.repos {
		l := r.lanes[g]
		if l.lease != 0 || l.blocked != 0 || l.parkTo != 0 || !m.isIndexed(g, r.name) {
			continue
		}
		for priority := range Priority(Priorities) {
			list := r.next(l, priority)
			if len(list) == 0 {
				continue
			}
			if at := max(l.readyAt(list[0]), l.hold()); at > m.now {
				next = min(next, at)
				continue
			}
			want[r.name] = priority
			break
		}
	}
	got := map[string]Priority{}
	var after []byte
	soonest := int64(math.MaxInt64)
	for {
		page, cursor, ready, err := m.first().ReadyLanes(g, after, m.now, 1+m.rng.IntN(4), nil)
		if err != nil {
			m.t.Fatal(err)
		}
		for _, l := range page {
			if _, twice := got[l.Repo]; twice {
				m.t.Fatalf("entry %d: lane %q of group %d is listed twice", m.index(), l.Repo, g)
			}
			if m.isIndexed(g, l.Repo) {
				got[l.Repo] = l.Priority
				m.checkPromoted(l)
			}
		}
		if ready != 0 {
			soonest = min(soonest, ready)
		}
		if after = cursor; after == nil {
			break
		}
	}
	if !slices.Equal(lanesOf(got), lanesOf(want)) {
		m.t.Fatalf("entry %d: lanes of group %d: %q can run, want %q", m.index(), g, lanesOf(got), lanesOf(want))
	}
	if m.first().Backfilling(g) || len(m.groups[g].marks) > 0 {
		return
	}
	if soonest != next {
		m.t.Fatalf("entry %d: group %d is next ready at %d, want %d, now %d", m.index(), g, soonest, next, m.now)
	}
}

// isIndexed reports whether the ready index must be up to date for a lane.
func (m *referenceModel) isIndexed(g GroupID, repo string) bool {
	return m.first().state.Group(g).IsIndexed(repo) && len(m.groups[g].marksFor(repo)) == 0
}

func lanesOf(m map[string]Priority) (out []string) {
	for name, priority := range m {
		out = append(out, fmt.Sprintf("%s %v", strings.ReplaceAll(name, "\x00", "/"), priority))
	}
	slices.Sort(out)
	return out
}

// checkPayloads checks that every referenced payload can be read from the log or the spill.
func (m *referenceModel) checkPayloads(rep *testReplica) {
	for _, r := range m.repos {
		for seq, x := range m.retained(r) {
			if got, want := m.payload(rep, x.Ref), r.packets[seq-1].content; got != want {
				m.t.Fatalf("payload of %q/%d is %q, want %q", r.name, seq, got, want)
			}
		}
	}
	for _, list := range m.dead() {
		for _, d := range list {
			if got, want := m.payload(rep, d.Ref), m.repo(d.Repo).packets[d.Seq-1].content; got != want {
				m.t.Fatalf("payload of dead letter %q/%d is %q, want %q", d.Repo, d.Seq, got, want)
			}
		}
	}
}

// checkPosition checks that a producer's position does not depend on where the repository is
// cached.
func (m *referenceModel) checkPosition(repo []byte) error {
	type positionReply struct {
		epoch, last uint64
		known       bool
	}
	producer := fmt.Appendf(nil, "p%d", m.rng.IntN(3))
	var first positionReply
	for i, rep := range m.replicas {
		epoch, last, known, err := rep.m.Position(repo, producer)
		if err != nil {
			return err
		}
		got := positionReply{epoch, last, known}
		if i == 0 {
			first = got
		}
		if got != first {
			m.t.Fatalf("%s of %q stands at %+v in replica %d, and at %+v in the first", producer, repo, got, i, first)
		}
	}
	return nil
}

// query runs a random query. Queries must not affect a replica's state.
func (m *referenceModel) query(x *Machine) {
	r, g := m.anyRepo(), m.anyGroup()
	name := []byte(r.name)
	var err error
	switch m.rng.IntN(13) {
	case 0:
		_, err = x.Lane(g, name)
	case 1:
		_, _, err = x.Repo(name)
	case 2:
		err = m.checkPosition(name)
	case 3:
		_, _, err = x.Receipt(name, []byte("p1"), 1, 2)
	case 4:
		_, _, _, err = x.FindID(name, []byte("id3"), m.now)
	case 5:
		_, err = x.Packets(name, Seq(m.rng.IntN(30)), 5, nil)
	case 6:
		m.checkOpenGrant(x, r, g)
	case 7:
		_, err = x.MaintenanceDue(m.now)
	case 8:
		_, err = x.SpillableIndex(m.index(), m.index()%2 == 0)
	case 9:
		err = m.checkLeases(x)
	case 10:
		_, _, err = x.Repo([]byte("never seen"))
	case 11:
		err = m.checkResults(x, r, g)
	case 12:
		var lanes []LaneEvent
		for _, r := range m.repos {
			lanes = append(lanes, LaneEvent{Group: g, Repo: r.name})
		}
		x.ReadAhead(g, lanes)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *referenceModel) checkOpenGrant(x *Machine, r *modelRepo, g GroupID) {
	var res GrantResult
	session, err := x.OpenGrant(g, []byte(r.name), &res)
	if err != nil {
		m.t.Fatal(err)
	}
	l := r.lanes[g]
	if l == nil || l.lease == 0 {
		if res.Code != Empty {
			m.t.Fatalf("no lease of %q, and yet %+v", r.name, res)
		}
		return
	}
	attempt := 1 + l.expiries[l.held[0]]
	if h := l.heads[l.priority]; h.seq == l.held[0].seq {
		attempt = h.attempts
	}
	if res.Code != OK || res.Token != l.lease || res.Priority != l.priority || res.Attempt != attempt || res.ReturnedFrom != l.returnedFrom ||
		len(res.Packets) != len(l.held) || session != fmt.Sprintf("w%d", g) {
		m.t.Fatalf("open grant of %q for %q: %+v, want token %d attempt %d of %d packets", r.name, session, res, l.lease, attempt, len(l.held))
	}
	for i, p := range l.held {
		if res.Packets[i].Seq != p.seq {
			m.t.Fatalf("open grant of %q: item %d is %d, want %d", r.name, i, res.Packets[i].Seq, p.seq)
		}
	}
}

func (m *referenceModel) checkLeases(x *Machine) error {
	got := map[string]Token{}
	err := x.Leases(func(l Lease) bool {
		if m.groups[l.Group] != nil { // otherwise it is being removed
			got[fmt.Sprintf("%d %s", l.Group, l.Repo)] = l.Token
		}
		return true
	})
	n := 0
	for _, r := range m.repos {
		for g, l := range r.lanes {
			if l.lease == 0 {
				continue
			}
			n++
			if t := got[fmt.Sprintf("%d %s", g, r.name)]; t != l.lease {
				m.t.Fatalf("lease of %q by group %d: token %d, want %d", r.name, g, t, l.lease)
			}
		}
	}
	if n != len(got) {
		m.t.Fatalf("%d leases, want %d", len(got), n)
	}
	return err
}

func (m *referenceModel) checkResults(x *Machine, r *modelRepo, g GroupID) error {
	l := r.lanes[g]
	if l == nil {
		return nil
	}
	for seq, want := range l.results {
		got, ok, err := x.ResultOf(g, []byte(r.name), seq, 0)
		if l.group.sought && !ok && err == nil {
			continue // a seek may have deleted the result
		}
		if err != nil || ok != (want.until > x.LogTime()) || ok && (string(got.Data) != want.text || got.UntilMs != want.until) {
			m.t.Fatalf("result of %q/%d at %d: %+v, %v, want %+v", r.name, seq, x.LogTime(), got, err, want)
		}
	}
	for _, p := range r.packets {
		if err := m.checkStanding(x, r, g, p); err != nil {
			return err
		}
	}
	return nil
}

// checkStanding checks a packet's state in a group. A redriven packet has the state of its latest
// copy.
func (m *referenceModel) checkStanding(x *Machine, r *modelRepo, g GroupID, p *modelPacket) error {
	if p.only != 0 && p.only != g {
		return nil
	}
	l, last := r.lanes[g], p
	for _, next := range r.packets { // in sequence order: each copy follows the previous one
		if next.of == last.seq && next.only == g {
			last = next
		}
	}
	if last != p && m.first().state.Group(g).Walk != nil {
		return nil // after a seek, a packet and its copies each have a state
	}
	if len(m.groups[g].marksFor(r.name)) > 0 {
		return nil // TestPendingMarksLookComplete covers lanes with pending marks
	}
	got, err := x.PacketStatus(g, []byte(r.name), p.seq, 0)
	m.checkKnownDone(x, r, g, p, got.State)
	want := PacketStatus{State: StateDone, Seq: p.seq}
	if !last.gone && l.settled[last.seq] == "" && l.blocked != last.seq {
		want = PacketStatus{State: StateWaiting, Seq: last.seq}
	} else if m.checkLoss(l, p, &got) {
		return err
	} else if l.group.sought && l.results[p.seq].until > x.LogTime() {
		return err // a seek may have deleted the result
	} else if m.first().state.Group(g).Walk != nil && l.results[p.seq].until > x.LogTime() {
		testkit.Equal(m.t, "state with a result", got.State, StateDone)
		return err
	} else if _, dead := l.dead[last.seq]; dead && l.finished[p.seq] != 0 && l.settled[p.seq] == "done" && got.State == StateDone {
		return err // a seek has delivered it again
	} else if dead {
		want = PacketStatus{State: StateDead, Seq: last.seq}
	}
	if c, _ := x.state.LoadCancelRecord(r.name, p.seq); c.Dropped && got.State == StateCancelled && want.State == StateDone {
		testkit.Equal(m.t, "deleted with another group: gone, settled here", answer(p.gone, l.settled[p.seq] == "done"), answer(true, false))
		return err
	}
	want.State = m.withSelection(r, g, p, m.withCancel(r, g, p, want.State, got.State), got.State)
	if err == nil && (got.State != want.State || got.Seq != want.Seq) {
		m.t.Fatalf("%q/%d in group %d stands at %+v, want %+v", r.name, p.seq, g, got, want)
	}
	return err
}

package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// This file models the rules for dead letters.

// applyOrderPolicy ends a permanently failed packet according to the group's policy.
func (m *referenceModel) applyOrderPolicy(r *modelRepo, l *modelLane, p *modelPacket, reason Reason, policy OrderPolicy) {
	if blocksUnder(policy, r, reason) {
		m.recordDeadLetter(l, p, reason)
		l.blocked = p.seq
		return
	}
	m.addDeadLetter(r, l, p, reason)
	if policy == OrderPark {
		l.parkTo = Seq(len(r.packets))
		m.park(r, l, parkAtOnce)
	}
}

// blocksUnder reports whether the dead letter of a failed or too costly packet blocks its lane.
func blocksUnder(policy OrderPolicy, r *modelRepo, reason Reason) bool {
	return policy == OrderBlock || policy == OrderBlockUnlessRejected && reason != ReasonRejected && !wire.IsUnorderedRepo(r.name)
}

// park turns at most limit waiting packets of a lane into dead letters, by priority and sequence.
func (m *referenceModel) park(r *modelRepo, l *modelLane, limit int) (n int) {
	for priority := range Priority(Priorities) {
		for _, p := range r.next(l, priority) {
			if p.seq > l.parkTo {
				break
			}
			if n == limit {
				return n
			}
			m.addDeadLetter(r, l, p, ReasonParked)
			n++
		}
	}
	l.parkTo = 0
	return n
}

func (m *referenceModel) parkSome(limit uint32) modelCommand {
	return modelCommand{func(e *EntryBuilder) { e.AddPark(limit) }, func(*Results) {
		type parkingTask struct {
			g GroupID
			r *modelRepo // nil: an unblock task
		}
		var tasks []parkingTask
		for g := GroupID(1); g <= modelGroups; g++ {
			if m.groups[g] != nil && m.groups[g].frees {
				tasks = append(tasks, parkingTask{g: g})
			}
			for _, r := range m.repos { // their names are in order
				if l := r.lanes[g]; l != nil && l.parkTo != 0 {
					tasks = append(tasks, parkingTask{g, r})
				}
			}
		}
		left := int(limit)
		for _, x := range tasks[:min(len(tasks), left)] {
			switch {
			case left <= 0:
			case x.r == nil:
				left -= m.free(x.g, left)
			default:
				left -= max(m.park(x.r, x.r.lanes[x.g], left), 1)
			}
		}
	}}
}

func (m *referenceModel) anyDead(g GroupID) bool {
	return slices.ContainsFunc(m.repos, func(r *modelRepo) bool { return len(r.lanes[g].dead) > 0 })
}

// free unblocks lanes according to the group's current policy, in at most limit repositories.
func (m *referenceModel) free(id GroupID, limit int) (n int) {
	g := m.groups[id]
	for _, r := range m.repos {
		l := r.lanes[id]
		if g.cfg.OrderPolicy == OrderBlock {
			break
		}
		if r.name <= g.freed || len(l.dead) == 0 {
			continue
		}
		if n == limit {
			return n
		}
		n++
		g.freed = r.name
		m.unblock(r, l, g.cfg.OrderPolicy)
	}
	if n < limit {
		g.frees = false
		n++
	}
	return n
}

func (m *referenceModel) unblock(r *modelRepo, l *modelLane, policy OrderPolicy) {
	if l.blocked == 0 || blocksUnder(policy, r, l.dead[l.blocked].reason) {
		return
	}
	p := r.packets[l.blocked-1]
	l.blocked = 0
	r.end(l, p, "dead")
	if policy == OrderPark {
		l.parkTo = Seq(len(r.packets))
		m.park(r, l, parkAtOnce)
	}
}

// endDead redrives or discards some dead letters.
func (m *referenceModel) endDead() modelCommand {
	f := DeadFilter{Group: m.anyGroup(), Tag: m.rng.Uint64()}
	action := DeadRedrive
	if m.rng.IntN(3) == 0 {
		action = DeadDiscard
	}
	if m.rng.IntN(3) > 0 {
		r := m.anyRepo()
		f.Repo = []byte(r.name)
		if l := r.lanes[f.Group]; l != nil && m.rng.IntN(2) == 0 {
			if f.Seq = l.blocked; f.Seq == 0 {
				f.Seq = Seq(1 + m.rng.IntN(len(r.packets)+1))
			}
		}
	}
	if m.rng.IntN(3) == 0 {
		f.Reason = Reason(1 + m.rng.IntN(6))
	}
	if m.rng.IntN(4) == 0 {
		f.UntilMs = m.now - int64(m.rng.IntN(20_000))
	}
	if m.rng.IntN(4) == 0 {
		f.SinceMs = m.now - int64(m.rng.IntN(20_000))
	}
	return m.endDeadOf(action, f, 1+m.rng.IntN(4))
}

func (m *referenceModel) endDeadOf(action DeadAction, f DeadFilter, limit int) modelCommand {
	return modelCommand{func(e *EntryBuilder) { e.AddDeadLetters(action, &f, uint32(limit)) }, func(res *Results) {
		want, got := m.expectDead(action, &f, limit), res.Dead[0]
		if got.Code != want.Code || got.Count != want.Count || got.Examined != want.Examined || got.Tag != f.Tag || (got.Next == nil) != (want.Next == nil) {
			m.t.Fatalf("entry %d ends dead letters %+v: got %+v, want %+v", m.index(), f, got, want)
		}
		res.Dead = res.Dead[1:]
	}}
}

func (m *referenceModel) expectDead(action DeadAction, f *DeadFilter, limit int) (out DeadOutcome) {
	if m.groups[f.Group] == nil {
		return DeadOutcome{Code: UnknownGroup}
	}
	type selectedLetter struct {
		r   *modelRepo
		seq Seq
	}
	var all []selectedLetter
	for _, r := range m.repos {
		for seq := range r.lanes[f.Group].dead {
			if (len(f.Repo) == 0 || r.name == string(f.Repo)) && (f.Seq == 0 || f.Seq == seq) {
				all = append(all, selectedLetter{r, seq})
			}
		}
	}
	slices.SortFunc(all, func(a, b selectedLetter) int {
		return cmp.Or(cmp.Compare(a.r.name, b.r.name), cmp.Compare(a.seq, b.seq))
	})
	if len(all) >= limit && f.Seq == 0 {
		all, out.Next = all[:limit], []byte{}
	}
	out.Examined = len(all)
	for _, x := range all {
		d := x.r.lanes[f.Group].dead[x.seq]
		if f.Reason != 0 && d.reason != f.Reason || f.UntilMs != 0 && d.at > f.UntilMs || d.at < f.SinceMs {
			continue
		}
		out.Count++
		m.endOne(action, f.Group, x.r, x.seq)
	}
	return out
}

func (m *referenceModel) endOne(action DeadAction, g GroupID, r *modelRepo, seq Seq) {
	l, p, readyAt := r.lanes[g], r.packets[seq-1], r.lanes[g].dead[seq].readyAt
	m.unblock(r, l, m.groups[g].cfg.OrderPolicy)
	delete(l.dead, seq)
	held := l.blocked == seq
	if held {
		m.decideBlocker(r, l)
	}
	if action == DeadDiscard {
		r.lose(l, p, m.now)
	}
	switch {
	case action == DeadDiscard && held:
		r.end(l, p, "dead")
	case action == DeadDiscard:
	case held:
		l.heads[p.priority] = modelHead{}
		if l.expiries[p] > 0 {
			delete(l.expiries, p)
			m.sel.seen["redriven after expired leases"]++
		}
		m.renew(l, p)
	default:
		m.redrive(g, r, p, readyAt)
	}
}

// renew restarts the retention of a packet that is redriven in place.
func (m *referenceModel) renew(l *modelLane, p *modelPacket) {
	if l.inPlace[p.seq] = true; p.only == 0 {
		l.renewed[p.seq] = m.now
		return
	}
	m.due = slices.DeleteFunc(m.due, func(d modelDue) bool { return d == modelDue{p.retireAt, p} })
	p.retireAt = m.now + modelRetention
	m.due = append(m.due, modelDue{p.retireAt, p})
}

func (m *referenceModel) redrive(g GroupID, r *modelRepo, p *modelPacket, readyAt int64) {
	x := &modelPacket{
		repo: r.name, seq: Seq(len(r.packets) + 1), priority: p.priority, content: p.content, index: m.index(),
		acceptAt: m.now, readyAt: max(m.now, readyAt), only: g, of: p.seq, retireAt: m.now + modelRetention, id: p.id, crc: p.crc,
		first: cmp.Or(p.first, p.seq),
	}
	r.packets = append(r.packets, x)
	m.due = append(m.due, modelDue{x.retireAt, x})
	for other, l := range r.lanes {
		if other != g {
			l.settled[x.seq] = before
		}
	}
}

// checkDead checks that the dead letters and their details are those of the model.
func (m *referenceModel) checkDead(dead map[GroupID]map[deadKey]DeadLetter) {
	n := 0
	for _, r := range m.repos {
		for g, l := range r.lanes {
			for seq, want := range l.dead {
				n++
				got, ok := dead[g][deadKey{r.name, seq}]
				if !ok || got.Reason != want.reason || got.AtMs != want.at || got.Attempts != want.attempts || len(got.Failures) != want.failures || got.RedriveOf != r.packets[seq-1].of ||
					got.FirstSeq != r.packets[seq-1].first || got.Worker() != want.worker {
					m.t.Fatalf("entry %d: dead letter %q/%d of group %d is %+v, want %+v", m.index(), r.name, seq, g, got, want)
				}
			}
			m.checkHolds(g, r, l)
		}
	}
	for _, list := range dead {
		n -= len(list)
	}
	if n != 0 {
		m.t.Fatalf("entry %d: %d dead letters are missing, or too many", m.index(), n)
	}
}

func (m *referenceModel) checkHolds(g GroupID, r *modelRepo, l *modelLane) {
	info, err := counted(m.first(), g, []byte(r.name))
	if err != nil || info.Blocked != l.blocked || info.Parking != (l.parkTo != 0) {
		m.t.Fatalf("entry %d: lane %q of group %d: %+v, %v; want it held by %d, parking up to %d", m.index(), r.name, g, info, err, l.blocked, l.parkTo)
	}
	if info.Count.Dead != uint64(len(l.dead)) || l.lease != 0 && (info.Holder != l.worker || info.LeasedMs != l.since || info.PartlySettled != (l.done != 0)) {
		m.t.Fatalf("entry %d: lane %q of group %d: %+v, want %+v", m.index(), r.name, g, info, l)
	}
}

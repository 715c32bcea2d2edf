package sim

import (
	"github.com/waystation/waystation/actors/repository"
)

// deadLetterCommand is an operator's command to redrive or discard dead letters.
type deadLetterCommand struct {
	action repository.DeadAction
	filter repository.DeadFilter
	limit  int // dead letters to examine, if the filter names no sequence
}

// deadLetterModel is the oracle's record of a dead letter.
type deadLetterModel struct {
	reason repository.Reason
	atMs   int64
}

// queueDeadLetterCommand queues a redrive or discard of a dead letter chosen by the seed n. With
// held, it chooses a dead letter that blocks its lane.
func (d *partitionLeader) queueDeadLetterCommand(n uint64, held bool) bool {
	w, r := d.g.w, newRand(n)
	if w.settings.Unruly != 0 && !held && r.IntN(2) == 0 {
		return d.queueFilterCommand(n, r)
	}
	id := repository.GroupID(1 + r.IntN(int(w.newestGroup)))
	o := &deadLetterCommand{action: repository.DeadRedrive, filter: repository.DeadFilter{Group: id, Tag: n}}
	if r.IntN(3) == 0 {
		o.action = repository.DeadDiscard
	}
	if held {
		if !d.findBlockedLane(&o.filter) {
			return false
		}
	} else {
		list, _, err := d.g.part.machine.DeadLetters(id, nil, nil, 50)
		w.must(err)
		if len(list) == 0 {
			return false
		}
		x := list[r.IntN(len(list))]
		o.filter.Repo, o.filter.Seq = []byte(x.Repo), x.Seq
	}
	w.trace("%d: order %d about %s %d of group %d", d.g.proc.id, o.action, o.filter.Repo, o.filter.Seq, o.filter.Group)
	d.commands = append(d.commands, d.wrapDeadLetterCommand(o, 1, func(*repository.DeadOutcome) {}))
	return true
}

func (d *partitionLeader) wrapDeadLetterCommand(o *deadLetterCommand, limit int, done func(out *repository.DeadOutcome)) leaderCommand {
	return leaderCommand{
		dead: o,
		add:  func(b *repository.EntryBuilder) { b.AddDead(o.action, &o.filter, uint32(limit)) },
		done: func(res *repository.Results, _ bool) {
			if res == nil {
				return
			}
			for i := range res.Dead {
				if x := &res.Dead[i]; x.Tag == o.filter.Tag {
					d.g.w.progress += x.Count
					done(x)
				}
			}
		},
	}
}

// findBlockedLane looks for a lane that is blocked by a dead letter, and sets f to that letter.
func (d *partitionLeader) findBlockedLane(f *repository.DeadFilter) bool {
	for id := repository.GroupID(1); id <= d.g.w.newestGroup; id++ {
		for _, repo := range d.g.w.repos(int(d.g.id)) {
			info, err := d.g.part.machine.Lane(id, []byte(repo))
			if err == nil && info.Blocked != 0 {
				f.Group, f.Repo, f.Seq = id, []byte(repo), info.Blocked
				return true
			}
		}
	}
	return false
}

// recordDeadLetter records a dead letter and applies the group's order policy to the lane (P7).
func (t *groupModel) recordDeadLetter(g repository.GroupID, repo string, l *laneModel, seq repository.Seq, x deadLetterModel) {
	l.dead[seq] = x
	switch t.consumers[g].OrderPolicy {
	case repository.OrderBlock:
		l.blocked = seq
		return
	case repository.OrderPark:
		l.parkTo = t.repos[repo].head
	}
	l.ended[seq] = true
}

// checkPolicyAllowsGrant checks that the lane is not blocked and that parking is complete.
func (t *groupModel) checkPolicyAllowsGrant(w *world, g repository.GroupID, repo string, l *laneModel) {
	if l.blocked != 0 {
		w.violate("lane %s of group %d: granted, and held by the dead packet %d", repo, g, l.blocked)
	}
	for seq := repository.Seq(1); seq <= l.parkTo; seq++ {
		if !l.ended[seq] {
			w.violate("lane %s of group %d: granted before packet %d is parked, of those up to %d", repo, g, seq, l.parkTo)
		}
	}
	l.parkTo = 0
}

// checkDelays checks that no packet is delivered before its delay has passed.
func (t *groupModel) checkDelays(w *world, repo string, seqs []repository.Seq) {
	r := t.repos[repo]
	for _, seq := range seqs {
		if p := r.bySeq[seq]; !r.redriven[seq] && t.timeMs < r.atMs[seq]+int64(p.delay) {
			w.violate("%s: delivered after %d ms", p, t.timeMs-r.atMs[seq])
		}
	}
}

// checkDeadLetterCommand checks the outcome of a redrive or discard. A redriven packet that does
// not block its lane gets the next sequence, which only its own group receives.
func (t *groupModel) checkDeadLetterCommand(w *world, x *deadLetterCommand, out *repository.DeadOutcome) {
	f, repo := &x.filter, string(x.filter.Repo)
	if _, known := t.consumers[f.Group]; !known {
		if out.Code != repository.UnknownGroup {
			w.violate("order %+v about a group that is not there: %+v", *x, *out)
		}
		return
	}
	if f.Seq == 0 {
		t.checkFilterCommand(w, x, out)
		return
	}
	switch _, is := t.lane(f.Group, repo).dead[f.Seq]; {
	case out.Tag != f.Tag || out.Code != repository.OK:
		w.violate("order %+v: %+v", *x, *out)
	case is != (out.Count == 1):
		w.violate("order %d about packet %d of %s for group %d: done to %d, it is a dead letter: %v", x.action, f.Seq, repo, f.Group, out.Count, is)
	case !is:
		return
	}
	t.removeDeadLetter(w, x.action, f.Group, repo, f.Seq)
}

func (t *groupModel) removeDeadLetter(w *world, action repository.DeadAction, g repository.GroupID, repo string, seq repository.Seq) {
	l, r := t.lane(g, repo), t.repos[repo]
	w.trace("dead %s %d of %d: %d", repo, seq, g, action)
	delete(l.dead, seq)
	held := l.blocked == seq
	if held {
		l.blocked = 0
	}
	switch {
	case action == repository.DeadDiscard:
		l.ended[seq] = true
	case !held:
		r.head++
		p := *r.bySeq[seq]
		p.ttl = 0
		r.bySeq[r.head], r.atMs[r.head], r.redriven[r.head] = &p, t.timeMs, true
		for id := repository.GroupID(1); id <= w.newestGroup; id++ {
			t.lane(id, repo).ended[r.head] = id != g
		}
	}
}

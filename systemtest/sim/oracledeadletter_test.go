package sim

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// deadLetterModel is the oracle's record of a dead letter.
type deadLetterModel struct {
	reason repository.Reason
	atMs   int64
}

// recordDeadLetter records a dead letter and applies the group's order policy to the lane (P7).
func (t *groupModel) recordDeadLetter(g repository.GroupID, repo string, l *laneModel, seq repository.Seq, x deadLetterModel) {
	l.dead[seq] = x
	switch t.consumers[g].OrderPolicy {
	case repository.OrderBlock:
		l.blocked = seq
		return
	case repository.OrderBlockUnlessRejected:
		if x.reason != repository.ReasonRejected && !wire.IsUnorderedRepo(repo) {
			l.blocked = seq
			return
		}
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
	for seq := t.repos[repo].floor + 1; seq <= l.parkTo; seq++ {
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
		if p := r.bySeq[seq]; !r.redriven[seq] && !w.dueEarly[packetKey{repo, seq}] && t.timeMs < r.atMs[seq]+int64(p.delay) {
			w.violate("%s: delivered after %d ms", p, t.timeMs-r.atMs[seq])
		}
	}
}

// deadLetterRemover records that a dead letter was redriven or discarded.
type deadLetterRemover func(w *world, action repository.DeadAction, g repository.GroupID, repo string, seq repository.Seq)

// checkDeadLetterCommand checks the outcome of a redrive or discard. A redriven packet that does
// not block its lane gets the next sequence, which only its own group receives.
func (t *groupModel) checkDeadLetterCommand(w *world, x *deadLetterCommand, out *repository.DeadOutcome, remove deadLetterRemover) {
	f, repo := &x.filter, string(x.filter.Repo)
	if _, known := t.consumers[f.Group]; !known {
		if out.Code != repository.UnknownGroup {
			w.violate("order %+v about a group that is not there: %+v", *x, *out)
		}
		return
	}
	if f.Seq == 0 {
		t.checkFilterCommand(w, x, out, remove)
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
	remove(w, x.action, f.Group, repo, f.Seq)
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

// checkFilterCommand checks which dead letters a command found. The command must examine the next
// ones after its cursor, ordered by repository and sequence, and act on those that match its
// filter.
func (t *groupModel) checkFilterCommand(w *world, x *deadLetterCommand, out *repository.DeadOutcome, remove deadLetterRemover) {
	f := &x.filter
	type letter struct {
		repo string
		seq  repository.Seq
		key  []byte
		deadLetterModel
	}
	var all []letter
	for key, l := range t.lanes {
		if key.group != f.Group || len(f.Repo) > 0 && key.repo != string(f.Repo) {
			continue
		}
		for seq, dead := range l.dead {
			at := binary.BigEndian.AppendUint64(append([]byte(escapeRepo(key.repo)), 0, 1), uint64(seq))
			if bytes.Compare(at, f.After) > 0 {
				all = append(all, letter{key.repo, seq, at, dead})
			}
		}
	}
	slices.SortFunc(all, func(a, b letter) int { return bytes.Compare(a.key, b.key) })
	var next []byte
	if len(all) >= x.limit {
		all = all[:x.limit]
		next = all[len(all)-1].key
	}
	found := 0
	for _, a := range all {
		named := (f.Reason == 0 || a.reason == f.Reason) && a.atMs >= f.SinceMs && (f.UntilMs == 0 || a.atMs <= f.UntilMs)
		if named {
			found++
			remove(w, x.action, f.Group, a.repo, a.seq)
		}
	}
	if out.Code != repository.OK || out.Examined != len(all) || out.Count != found || !bytes.Equal(out.Next, next) {
		w.violate("order %+v: %+v, want %d of %d up to %q", *x, *out, found, len(all), next)
	}
}

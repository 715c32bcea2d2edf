package sim

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// withdraw checks a cancel or erase. A cancel must remove a packet that waits, also for a future
// group, and must leave one that is only kept. An erase also cancels dead letters.
func (e *entryCheck) withdraw(x *repository.Withdraw, erase bool) {
	w, repo, out := e.w, string(x.Repo), &e.res.Withdrawn[e.withdrawnSeen]
	e.withdrawnSeen++
	ns, r := namespace.Of(repo), e.repos[repo]
	if !e.hasNamespace(ns) || x.Seq <= r.floor && !out.Cancelled || out.Seq == 0 && (x.Seq > r.head || slices.Contains(e.forgotten, repo)) {
		return
	}
	f, p, groups := r.fates[x.Seq], r.bySeq[x.Seq], e.groupsIn(ns)
	c := e.claimOn(groups, r, x.Seq, e.index)
	copies := e.waitingCopies(groups, r, x.Seq)
	skipped, sought := e.pendingFate(groups, r, x.Seq)
	// The model knows only what is stored after the entry, so it misses that a group of this same entry has taken the packet.
	takenByNew := slices.ContainsFunc(groups, func(g *consumerModel) bool {
		return g.since == e.index && slices.Contains(out.Groups, e.consumers[g.id].Name)
	})
	w.trace("%s withdrawn: %+v", p, *out)
	switch first := out.Cancelled && !f.cancelled; {
	case out.Tag != x.Tag || out.Seq != x.Seq || erase && out.Index == 0:
		w.violate("%s: the outcome of its cancel or erase is %+v", p, *out)
	case !out.Cancelled && copies == waiting:
		w.violate("%s waits after a redrive, and is not cancelled", p)
	case first && !erase && copies == unclaimed && (!f.stored || c == unclaimed && f.passed && !f.orphaned && !e.isOverdue(r, x.Seq)):
		w.violate("%s is cancelled after all groups have settled it", p)
	case first && !erase && copies == unclaimed && c != waiting && skipped && !sought && !takenByNew:
		w.violate("%s is cancelled after a purge has taken it from its last group", p)
	case !out.Cancelled && f.stored && !e.isOverdue(r, x.Seq) && (c >= held || !f.taken && !skipped && e.stored[repo][x.Seq]):
		w.violate("%s waits, and is not cancelled", p)
	case first:
		f.cancelled = true
		w.acted[packetCancelled]++
		w.count(cancelledDelayed, r.atMs[x.Seq]+int64(p.delay) > e.timeMs)
		if len(p.id) > 0 && r.byID[string(p.id)].seq == x.Seq {
			r.byID[string(p.id)] = packetIDModel{x.Seq, e.timeMs}
		}
	case !erase && (!out.Cancelled || copies == unclaimed):
		w.count(cancelledTooLate, !f.withdrawn)
		return
	}
	f.stored, f.withdrawn = false, true
	for _, g := range groups {
		l := e.lane(g.id, repo)
		for _, seq := range r.seqsOf(x.Seq) {
			if e.isInFlight(laneKey{g.id, repo}, seq) {
				w.violate("%s is withdrawn, and group %d keeps its lease", p, g.id)
			}
			if l.ended[seq] = true; l.blocked == seq {
				l.blocked = 0
			}
		}
	}
	if erase {
		e.erase(r, x.Seq)
	}
}

// pendingFate reports whether a purge or seek in progress will skip a packet, and whether a seek in progress will restore it.
func (e *entryCheck) pendingFate(groups []*consumerModel, r *repoModel, seq repository.Seq) (skipped, sought bool) {
	for _, g := range groups {
		l := e.lane(g.id, r.bySeq[seq].repo)
		seeks := l.seeks(r, seq, e.index+1)
		skipped, sought = skipped || l.passes(r, seq) && (!l.ended[seq] || seeks), sought || seeks
	}
	return skipped, sought
}

// seqsOf returns the sequence of a published packet, followed by those of its redrives.
func (r *repoModel) seqsOf(origin repository.Seq) (seqs []repository.Seq) {
	for seq := origin; seq <= r.head; seq++ {
		if r.origin(seq) == origin {
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

// waitingCopies returns the strongest claim on the redrives of a packet.
func (e *entryCheck) waitingCopies(groups []*consumerModel, r *repoModel, origin repository.Seq) (c claim) {
	for _, seq := range r.seqsOf(origin)[1:] {
		for _, g := range groups {
			switch l := e.lane(g.id, r.bySeq[seq].repo); {
			case l.ended[seq]:
			case l.passes(r, seq):
				c = uncertain
			default:
				return waiting
			}
		}
	}
	return c
}

func (e *entryCheck) erase(r *repoModel, seq repository.Seq) {
	p := r.bySeq[seq]
	for id := repository.GroupID(1); id <= e.w.newestGroup; id++ {
		for _, s := range r.seqsOf(seq) {
			if _, is := e.lookupDeadLetter(partitionOf(e.partition), id, p.repo, s); is {
				e.w.violate("%s is erased, and still a dead letter of group %d", p, id)
			}
		}
	}
	if f := r.fates[seq]; !f.erased {
		f.erased, e.managed.erased = true, append(e.managed.erased, erasedPacket{p, e.index})
		e.w.acted[packetErased]++
	}
}

// checkErased checks that a replica's state has no bytes of the packets that it has erased. A packet
// that was accepted again, after its id was forgotten, is exempt.
func (o *oracle) checkErased(g *raftGroup, applied uint64) {
	t := o.groups[g.id]
	var labels [][]byte
	for _, x := range t.managed.erased {
		copies := 0
		r := t.repos[x.p.repo]
		for seq, p := range r.bySeq {
			if p.serial == x.p.serial && !r.redriven[seq] {
				copies++
			}
		}
		if x.index <= applied && copies == 1 {
			labels = append(labels, x.p.label())
		}
	}
	if len(labels) == 0 {
		return
	}
	lower, upper := g.sm.keyRange()
	o.w.must(g.proc.states.Scan(lower, upper, func(k, v []byte) bool {
		for _, label := range labels {
			if bytes.Contains(v, label) {
				o.w.violate("node %d: the erased %sis still in the record %x", g.proc.id, label, k)
			}
		}
		return true
	}))
}

// checkWaitingID checks that an id is known beyond the dedup window, if its packet has waited all along.
func (e *entryCheck) checkWaitingID(p *sentPacket, res *repository.PublishResult) {
	r := e.repos[p.repo]
	id, had := r.byID[string(p.id)]
	if !had || e.inDedupWindow(e.w, p.repo, id) || !e.stored[p.repo][id.seq] {
		return
	}
	f := r.fates[id.seq]
	if f.releasedMs != 0 || e.claimOn(e.groupsIn(namespace.Of(p.repo)), r, id.seq, e.index) != waiting {
		return
	}
	if res.Code == repository.OK {
		e.w.violate("%s: accepted again, while it waits as number %d", p, id.seq)
	}
	e.w.count(resentWaiting, res.Code == repository.Duplicate)
}

// inDedupWindow reports whether an id is within the dedup window of its namespace.
func (t *groupModel) inDedupWindow(w *world, repo string, id packetIDModel) bool {
	return t.timeMs < id.atMs+int64(t.limits(w, namespace.Of(repo)).DedupWindowMs)
}

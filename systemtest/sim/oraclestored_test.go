package sim

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// packetFate is what has happened to an accepted packet in a managed run.
type packetFate struct {
	index      uint64         // of the entry that accepted it
	copyOf     repository.Seq // the origin of a redriven packet, which has no other fate
	level      uint64         // at that entry
	stored     bool
	taken      bool  // it may have left a lane, so it may be deleted once no lane needs it
	passed     bool  // it has left a lane, so it must be deleted
	orphaned   bool  // it may wait for the removal of a deleted group
	releasedMs int64 // the earliest time at which keeping it can have begun; 0: not yet
	withdrawn  bool  // cancelled or erased
	cancelled  bool
	erased     bool
}

// erasedPacket is a packet whose bytes no replica may have in its state from the entry index on.
type erasedPacket struct {
	p     *sentPacket
	index uint64
}

func (e *entryCheck) readStored() {
	e.stored = map[string]map[repository.Seq]bool{}
	var list []repository.RetainedPacket
	for _, repo := range e.w.repos(int(e.partition)) {
		var err error
		list, err = e.m.Packets([]byte(repo), 0, allPackets, list[:0])
		e.w.must(err)
		e.stored[repo] = make(map[repository.Seq]bool, len(list))
		for _, x := range list {
			e.stored[repo][x.Seq] = true
		}
	}
}

// isOverdue reports whether a packet is past its time to live or its namespace's retention.
func (e *entryCheck) isOverdue(r *repoModel, seq repository.Seq) bool {
	p, age := r.bySeq[seq], uint64(e.timeMs-r.atMs[seq])
	return age >= e.least[namespace.Of(p.repo)].RetentionMs || p.ttl != 0 && age >= p.ttl
}

// hasOutlastedADeadLetter reports whether a packet is past both retentions, which only a jump of the clock brings about.
func (e *entryCheck) hasOutlastedADeadLetter(r *repoModel, seq repository.Seq) bool {
	return uint64(e.timeMs-r.atMs[seq]) >= e.least[namespace.Of(r.bySeq[seq].repo)].RetentionMs+repository.DefaultConfig().DeadRetentionMs
}

// claim is how certain it is that a packet waits for a group.
type claim uint8

const (
	unclaimed claim = iota
	uncertain       // it depends on how far a walk is
	held            // a seek will make it wait
	waiting
)

// claimOn returns the strongest claim of some groups on a stored packet.
func (t *groupModel) claimOn(groups []*consumerModel, r *repoModel, seq repository.Seq, index uint64) (c claim) {
	p := r.bySeq[seq]
	for _, g := range groups {
		switch l := t.lane(g.id, p.repo); {
		case len(l.marks) == 0 && l.ended[seq]:
		case l.passes(r, seq):
			c = max(c, uncertain)
		case !l.ended[seq]:
			return waiting
		case g.takes(p) && !l.leftDuringWalk[seq] && l.seeks(r, seq, index):
			c = max(c, held)
		default:
			c = max(c, uncertain)
		}
	}
	return c
}

// eachStored visits the stored packets of the live namespaces, with the namespace's groups.
func (e *entryCheck) eachStored(visit func(groups []*consumerModel, r *repoModel, seq repository.Seq)) {
	for _, repo := range e.w.repos(int(e.partition)) {
		ns, r := namespace.Of(repo), e.repos[repo]
		if !e.hasNamespace(ns) {
			continue
		}
		groups := e.groupsIn(ns)
		for seq := r.floor + 1; seq <= r.head; seq++ {
			if r.fates[seq].stored {
				visit(groups, r, seq)
			}
		}
	}
}

func (r *repoModel) storedPackets() (n int) {
	for seq := r.floor + 1; seq <= r.head; seq++ {
		if r.fates[seq].stored {
			n++
		}
	}
	return n
}

// noteReleased starts the time for which packets are kept. A packet that is settled again after a seek
// may be deleted by its first time.
func (e *entryCheck) noteReleased() {
	e.eachStored(func(groups []*consumerModel, r *repoModel, seq repository.Seq) {
		f, p := r.fates[seq], r.bySeq[seq]
		if f.releasedMs != 0 {
			return
		}
		for _, g := range groups {
			l := e.lane(g.id, p.repo)
			f.taken = f.taken || l.passes(r, seq) && (!l.ended[seq] || g.takes(p) && l.seeks(r, seq, e.index+1))
		}
		if f.taken && e.claimOn(groups, r, seq, e.index) != waiting {
			f.releasedMs = e.timeMs
		}
	})
}

// checkStored checks that each packet which the entry has deleted was allowed to go, and that no
// packet has returned.
func (e *entryCheck) checkStored() {
	evicted := map[string][]repository.Seq{}
	e.eachStored(func(groups []*consumerModel, r *repoModel, seq repository.Seq) {
		repo := r.bySeq[seq].repo
		if e.stored[repo][seq] {
			return
		}
		if f := r.fates[seq]; !f.taken && !e.switched && f.level >= feature.UntakenStays && len(groups) > 0 && groups[0].since < e.index && e.needsTaker(r, seq) &&
			e.claimOn(groups, r, seq, e.index) == unclaimed && !e.hasOutlastedADeadLetter(r, seq) {
			e.w.violate("%s is deleted, although no group has taken it", r.bySeq[seq])
		}
		if !e.mayEnd(groups, r, seq) {
			evicted[repo] = append(evicted[repo], seq)
		}
		r.fates[seq].stored = false
		for _, g := range groups {
			e.lane(g.id, repo).ended[seq] = true
		}
	})
	total := 0
	for _, repo := range e.w.repos(int(e.partition)) {
		for seq := range e.stored[repo] {
			if f := e.repos[repo].fates[seq]; f == nil || !f.stored {
				e.w.violate("%q stores packet %d, which was deleted or never accepted", repo, seq)
			}
		}
		if total += len(evicted[repo]); len(evicted[repo]) > 0 && total > e.res.Evicted {
			e.w.violate("%s is lost: no group has settled it, or it should be kept", e.repos[repo].bySeq[evicted[repo][0]])
		}
		e.checkBacklog(repo, evicted[repo])
	}
}

// needsTaker reports whether a packet must stay if no group takes it.
func (e *entryCheck) needsTaker(r *repoModel, seq repository.Seq) bool {
	p := r.bySeq[seq]
	return e.level >= feature.UntakenStays && p.ttl == 0 && !e.least[namespace.Of(p.repo)].AllowUntaken
}

// mayEnd reports whether a packet may be deleted although there is room for it. A packet that a group
// still needs is a violation.
func (e *entryCheck) mayEnd(groups []*consumerModel, r *repoModel, seq repository.Seq) bool {
	f, p := r.fates[seq], r.bySeq[seq]
	if e.isOverdue(r, seq) {
		for _, g := range groups {
			if l := e.lane(g.id, p.repo); !l.ended[seq] && !l.passes(r, seq) {
				e.w.violate("%s has expired without a dead letter in group %d", p, g.id)
			}
		}
		return true
	}
	if e.claimOn(groups, r, seq, e.index) >= held {
		e.w.violate("%s is lost: a group still needs it as number %d", p, seq)
	}
	keepMs := int64(e.least[namespace.Of(p.repo)].KeepMs)
	ok := f.releasedMs != 0 && f.releasedMs+keepMs <= e.timeMs
	e.w.count(keptEnded, ok && f.releasedMs < e.timeMs && keepMs > 0)
	return ok
}

// checkBacklog checks that only a full backlog evicts or refuses, that it evicts its oldest unclaimed
// packets, and that it refuses only if it has none.
func (e *entryCheck) checkBacklog(repo string, evicted []repository.Seq) {
	ns, r := namespace.Of(repo), e.repos[repo]
	limit := int(e.least[ns].BacklogPackets)
	if len(evicted) > 0 && e.fullest[repo] <= limit {
		e.w.violate("%s is evicted from a backlog that is not full", r.bySeq[evicted[0]])
	}
	e.w.acted[packetEvicted] += len(evicted)
	groups := e.groupsIn(ns)
	if len(e.res.Scheduled) > 0 || e.reordered || e.switched || len(evicted) == 0 && !e.refused[repo] {
		return // skip the check, because the stored packets may have changed again after the eviction
	}
	if e.refused[repo] && len(e.stored[repo]) < limit {
		e.w.violate("%q refuses a packet with %d of %d stored", repo, len(e.stored[repo]), limit)
	}
	free := 0
	for seq := r.floor + 1; seq <= r.head; seq++ {
		f := r.fates[seq]
		if !f.stored || e.claimOn(groups, r, seq, e.index) != unclaimed || (!f.passed || f.orphaned) && e.needsTaker(r, seq) {
			continue
		}
		if free++; len(evicted) > 0 && seq < slices.Max(evicted) {
			e.w.violate("%q has evicted %v before the older packet %d", repo, evicted, seq)
		}
	}
	if e.refused[repo] && len(groups) > 0 && len(e.stored[repo])-free < limit {
		e.w.violate("%q refuses a packet, and has %d to evict", repo, free)
	}
}

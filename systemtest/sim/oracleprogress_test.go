package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// Once the faults have ended, a packet that nothing holds back must reach an idle worker within seconds, however long its lease would
// be. A lease holds its lane back only if its first unsettled packet has left a node. The worker may then hang for the whole lease,
// so the run skips that time, but never while another lane is waiting for its turn.

const (
	// progressBound is that promise. It leaves room for an election, a split, and the longest delay, back-off or debounce of a run.
	progressBound = 10 * time.Second
	// longLeaseMs is the lease of half of the seeds. A lease of seconds expires in time to hide a packet that is stranded.
	longLeaseMs = 3_600_000
)

// holderModel is what the oracle knows about the receiver of a lane's live lease.
type holderModel struct {
	group   repository.GroupID
	session string
	entry   *process         // the entry node of an anonymous pull, or nil
	leader  *partitionLeader // has granted the lease

	granted      repository.Seq // the last packet before the lease grew
	handedOut    repository.Seq // the last packet that has left a node
	gaveUp       bool           // a worker has sent a failure or a release
	returnedFrom repository.Seq // a worker has the acknowledgement of that; 0: none
	storedReturn repository.Seq // the log says that the packets from here on are given up; 0: none
}

// recordHandout notes packets whose answer has left a node.
func (l *laneModel) recordHandout(h *heldLease) {
	if l.handouts++; l.token == h.token {
		l.holder.handedOut = max(l.holder.handedOut, h.items[len(h.items)-1])
	}
}

// noteFailure tells the oracle about a worker's settlement that has reached a leader.
func (d *partitionLeader) noteFailure(k laneKey, token repository.Token, failed bool) {
	if l := d.g.w.oracle.groups[d.g.id].lanes[k]; l != nil && l.token == token && failed {
		l.holder.gaveUp = true
	}
}

// recordReturn notes that a worker has the acknowledgement of a failure or a release. l may be nil.
func (l *laneModel) recordReturn(token repository.Token, seq repository.Seq) {
	if l != nil && l.token == token && (l.holder.returnedFrom == 0 || seq < l.holder.returnedFrom) {
		l.holder.returnedFrom = seq
	}
}

// storeReturn follows a settlement that is no failure, but may name the first packet that is given up. It reports whether
// only such packets are left.
func (x *holderModel) storeReturn(w *world, from repository.Seq, left []repository.Seq) bool {
	if from != 0 && (x.storedReturn == 0 || from < x.storedReturn) {
		x.storedReturn = from
		w.acted[returnStored]++
	}
	return x.storedReturn != 0 && len(left) > 0 && left[0] >= x.storedReturn
}

// isWitnessGone reports whether no running node can know any more which packets have left. An anonymous pull needs its entry
// node for that. A named worker needs the leader that granted the lease, unless it pulls again.
func (w *world) isWitnessGone(x *holderModel) bool {
	if x.entry != nil {
		return w.nodes[x.entry.id].proc != x.entry
	}
	g := x.leader.g
	return (g.leader != x.leader || w.nodes[g.proc.id].proc != g.proc || g.isSealed()) &&
		!slices.ContainsFunc(w.workers, func(y *worker) bool { return y.name == x.session && y.consumerGroup == x.group })
}

// mayHave reports whether a worker may have a packet of the lease.
func (w *world) mayHave(x *holderModel, seq repository.Seq) bool {
	return (x.returnedFrom == 0 || seq < x.returnedFrom) && (seq <= x.handedOut || w.isWitnessGone(x))
}

// progressWatch measures for how long each lane has had a packet for an idle worker.
type progressWatch struct {
	waited    map[*laneModel]time.Duration
	at        time.Duration
	failovers int
	// abandoned is true if a lease holds a lane back, and due if some lane is not held back.
	abandoned, due bool
}

// watchProgress is called after each round without faults.
func (w *world) watchProgress(p *progressWatch) error {
	before, elapsed := p.waited, w.now-p.at
	if p.failovers != w.failovers {
		before = nil
	}
	*p = progressWatch{waited: map[*laneModel]time.Duration{}, at: w.now, failovers: w.failovers}
	for _, g := range w.partitions() {
		t := w.oracle.groups[g]
		for id := repository.GroupID(1); id <= w.newestGroup; id++ {
			if _, exists := t.consumers[id]; !exists || w.deletedGroups[id] != 0 {
				continue
			}
			for _, repo := range w.liveRepos(int(g)) {
				l := t.lane(id, repo)
				seq := t.dueIn(w, laneKey{id, repo})
				if p.abandoned = p.abandoned || seq == 0 && l.token != 0; seq == 0 {
					continue
				}
				if p.due = true; l.handouts == l.watchedHandouts {
					p.waited[l] = before[l] + elapsed*time.Duration(oneIf(w.hasIdleWorker(g, id)))
				}
				if l.watchedHandouts = l.handouts; p.waited[l] > progressBound {
					return fmt.Errorf("nothing holds packet %d of %q back, and no idle worker of group %d has got it in %v; the lease is %d of %q",
						seq, repo, id, progressBound, l.token, l.holder.session)
				}
			}
		}
	}
	return nil
}

// dueIn returns a packet of a lane that nothing holds back for long, or 0. A limit or a hold excuses a lane without a lease.
// Package fairness checks those waits.
func (t *groupModel) dueIn(w *world, k laneKey) repository.Seq {
	l, r, c := t.lane(k.group, k.repo), t.repos[k.repo], t.consumers[k.group]
	if open := l.openItems(); len(open) > 0 {
		return open[0] * repository.Seq(oneIf(!w.mayHave(&l.holder, open[0])))
	}
	if g := t.managed.groups[k.group]; l.blocked != 0 || isLimited(&c) || g != nil && g.holdEpoch != 0 {
		return 0
	}
	for seq := r.floor + 1; seq <= r.head; seq++ {
		if !l.ended[seq] {
			return seq
		}
	}
	return 0
}

func (w *world) hasIdleWorker(g storage.RaftGroupID, id repository.GroupID) bool {
	return slices.ContainsFunc(w.workers, func(x *worker) bool {
		return x.consumerGroup == id && len(x.held) == 0 && slices.Contains(w.layout().Heirs(partitionOf(x.group)), partitionOf(g))
	})
}

// skipLease lets a long lease's time pass, if workers hold lanes back and nothing else is under way. It reports whether it did.
func (w *world) skipLease(p *progressWatch) bool {
	takesBack := slices.ContainsFunc(w.nodes[1:], func(n *node) bool {
		return n.proc != nil && slices.ContainsFunc(n.proc.receives, func(r *receive) bool { return r.inDoubt || r.decided < r.asked })
	})
	if w.settings.LeaseMs < longLeaseMs || !p.abandoned || p.due || takesBack {
		return false
	}
	w.now += longLeaseMs * time.Millisecond
	p.at = w.now
	for _, n := range w.nodes[1:] {
		if l := n.proc; l != nil { // a node reads its clock all the time; otherwise the hour would count again after a Raise
			l.clock.Now(l.wallNow(), w.now, l.clocks())
		}
	}
	w.acted[leaseSkipped]++
	return true
}

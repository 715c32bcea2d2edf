package sim

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// markModel is a seek or purge that has not reached a lane yet.
type markModel struct {
	repository.Mark
	entry uint64 // the index of its entry
}

// redriveModel describes a dead letter that was queued again under its old sequence.
type redriveModel struct {
	seq  repository.Seq
	atMs int64
}

// The passes method reports whether this purge or seek removes a packet from a group's queue. If the packet is a
// dead letter that was queued again under its old sequence, the time of that redrive counts as its arrival time.
func (x *markModel) passes(l *laneModel, r *repoModel, seq repository.Seq) bool {
	switch purge, again := x.Kind == repository.MarkPurge, l.inPlace[r.bySeq[seq].priority]; {
	case again.seq == seq && !l.ended[seq]:
		return again.atMs < x.AtMs || purge && again.atMs == x.AtMs
	case purge && r.redriven[seq]:
		return r.atMs[seq] <= x.AtMs
	case purge:
		return r.fates[seq].index <= x.Index
	}
	return r.atMs[seq] < x.AtMs
}

// passes reports whether one of the lane's marks takes a packet out.
func (l *laneModel) passes(r *repoModel, seq repository.Seq) bool {
	return slices.ContainsFunc(l.marks, func(x markModel) bool { return x.passes(l, r, seq) })
}

// seeks reports whether a seek from an entry below before goes back to a packet.
func (l *laneModel) seeks(r *repoModel, seq repository.Seq, before uint64) bool {
	return slices.ContainsFunc(l.marks, func(x markModel) bool {
		return x.Kind == repository.MarkSeek && x.entry < before && r.atMs[seq] >= x.AtMs
	})
}

// mark adds a seek or purge to the group's lanes. A repetition must have no effect.
func (e *entryCheck) mark(x repository.Mark) {
	g := e.managed.groups[x.Group]
	if g == nil {
		return
	}
	if slices.Contains(g.requests[max(len(g.requests)-repository.MaxPendingMarks, 0):], x.Request) {
		e.w.acted[markRepeated]++
		return
	}
	repos := e.w.reposIn(int(e.partition), g.ns)
	if _, exists := e.m.GroupByID(g.id); exists && !e.m.HasMark(g.id, x.Request) {
		// The oldest pending mark may have reached all lanes already.
		if len(repos) > 0 && len(e.lane(g.id, repos[0]).marks) < repository.MaxPendingMarks-1 {
			e.w.violate("group %d has ignored the mark %+v", g.id, x)
		}
		return
	}
	g.requests, g.sought = append(g.requests, x.Request), g.sought || x.Kind == repository.MarkSeek
	x.AtMs = min(x.AtMs, e.timeMs)
	for _, repo := range repos {
		l := e.lane(g.id, repo)
		l.mayRestartAttempts()
		l.marks = append(l.marks, markModel{x, e.index})
		e.restartLane(laneKey{g.id, repo}, x.Kind == repository.MarkSeek)
	}
	e.w.progress++
	e.w.trace("marked %+v", x)
}

// restartLane applies a seek or a purge to one repository of a group (docs/guides/control.md). A seek always ends the lease. It
// also ends any blocking or parking by a dead letter. A purge ends a lease or a block only if it removes the packets concerned.
func (e *entryCheck) restartLane(k laneKey, seek bool) {
	l, r := e.lane(k.group, k.repo), e.repos[k.repo]
	if open := l.openItems(); len(open) > 0 && (seek || l.passes(r, open[0])) {
		e.w.violate("lane %q of group %d: the lease of %v has outlived its seek or purge", k.repo, k.group, open)
	}
	if l.blocked != 0 && (seek || slices.ContainsFunc(e.undelivered(k.repo, l, r.bySeq[l.blocked].priority), func(seq repository.Seq) bool { return l.passes(r, seq) })) {
		l.blocked = 0
	}
	if seek {
		l.parkTo = 0
	}
}

// moveRedriven updates the model when a purge or seek has moved a packet from the front of a group's queue to the end. The packet
// must be a dead letter that was redriven under its old sequence. It may move only while a purge or seek is in progress.
func (e *entryCheck) moveRedriven(eff *repository.Effects) {
	eff.Each(func(kind repository.OpKind, key, value []byte) {
		if key[2] != tableRedriven || kind != repository.OpSetNew {
			return
		}
		k, seq := laneKey{groupOf(string(key)), unescapeRepo(key[7 : len(key)-11])}, repository.Seq(binary.BigEndian.Uint64(key[len(key)-8:]))
		l, r := e.lane(k.group, k.repo), e.repos[k.repo]
		if seq <= r.head {
			return // the record comes from a dead-letter command, not from the walk
		}
		from, _ := binary.Uvarint(value[1:])
		if old := repository.Seq(from); l.inPlace[r.bySeq[old].priority].seq != old || l.ended[old] || len(l.marks) == 0 {
			e.w.violate("lane %q of group %d: packet %d has moved to the end without a cause", k.repo, k.group, old)
		}
		e.leave(l, k.repo, repository.Seq(from))
		e.addRedriven(k, repository.Seq(from))
	})
}

// checkPending checks a repository that a running purge has not reached yet. Its packets must already be reported as if it had been purged.
func (e *entryCheck) checkPending(k laneKey) {
	l, r := e.lane(k.group, k.repo), e.repos[k.repo]
	if slices.ContainsFunc(l.marks, func(x markModel) bool { return x.Kind == repository.MarkSeek }) {
		return
	}
	for seq := r.floor + 1; seq <= r.head; seq++ {
		if l.ended[seq] || l.blocked == seq || len(r.seqsOf(r.origin(seq))) > 1 {
			continue
		}
		x, err := e.m.PacketStatus(k.group, []byte(k.repo), seq, e.timeMs)
		e.w.must(err)
		if waits := x.State == repository.StateWaiting; waits == l.passes(r, seq) {
			e.w.violate("%s is %+v in group %d, whose purge is under way", r.bySeq[seq], x, k.group)
		}
	}
}

// checkGroups completes the marks that have reached their lanes. It then compares each group's lanes
// and its count of unsettled packets with the model.
func (e *entryCheck) checkGroups() {
	if n := len(otherGroups(e.m)); n != len(e.managed.groups) {
		e.w.violate("partition %d has %d groups instead of %d", e.partition, n, len(e.managed.groups))
	}
	for _, id := range slices.Sorted(maps.Keys(e.managed.groups)) {
		g, unsettled := e.managed.groups[id], uint64(0)
		ready, _, _, err := e.m.ReadyLanes(id, nil, math.MaxInt64-1, allPackets, nil)
		e.w.must(err)
		for _, repo := range e.w.reposIn(int(e.partition), g.ns) {
			unsettled += e.checkLane(g, repo, slices.ContainsFunc(ready, func(x repository.LaneEvent) bool { return x.Repo == repo }))
		}
		if x, ok := e.m.GroupProgress(id); !ok || x.Final && x.Unsettled != unsettled {
			e.w.violate("group %d counts %d unsettled packets instead of %d", id, x.Unsettled, unsettled)
		}
	}
}

// checkLane checks a lane's lease, and that the ready index lists the lane exactly if it has work. It
// returns the lane's number of unsettled packets.
func (e *entryCheck) checkLane(g *consumerModel, repo string, listed bool) (unsettled uint64) {
	info, err := e.m.Lane(g.id, []byte(repo))
	e.w.must(err)
	l := e.lane(g.id, repo)
	e.checkPolicy(laneKey{g.id, repo}, l, &info)
	if l.walking = info.AwaitsWalk; l.walking || len(l.marks) > 0 {
		clear(l.valued)
	}
	if len(l.marks) > 0 && !info.AwaitsWalk {
		e.completeMarks(g, repo, &info)
	} else if len(l.marks) > 0 {
		e.checkPending(laneKey{g.id, repo})
	}
	for seq := e.repos[repo].floor + 1; seq <= e.repos[repo].head; seq++ {
		if !l.ended[seq] {
			unsettled++
		}
	}
	if info.Token != l.token {
		e.w.violate("lane %q of group %d has the lease %d instead of %d", repo, g.id, info.Token, l.token)
	}
	if len(l.marks) == 0 && (!l.walking || e.consumers[g.id].NewestBy == "") && !e.m.Backfilling(g.id) && listed != (unsettled > 0 && l.token == 0 && l.blocked == 0 && !info.Parking) {
		e.w.violate("lane %q of group %d with %d unsettled packets is in the ready index: %v; %+v", repo, g.id, unsettled, listed, info)
	}
	return unsettled
}

// completeMarks moves a lane by all its marks. The lane was not granted since the first of them.
func (e *entryCheck) completeMarks(g *consumerModel, repo string, info *repository.LaneInfo) {
	l, r := e.lane(g.id, repo), e.repos[repo]
	open := l.openItems()
	for seq := r.floor + 1; seq <= r.head; seq++ {
		p, waited := r.bySeq[seq], !l.ended[seq]
		waits := e.waitsAfterMarks(g, l, r, seq)
		if r.redriven[seq] {
			// A redrive in the millisecond of a purge's count may be earlier or later.
			if waited && slices.ContainsFunc(l.marks, func(x markModel) bool { return x.Kind == repository.MarkPurge && x.AtMs == r.atMs[seq] }) {
				waits = e.hasRedriven(g.id, p, seq)
			}
		} else if waits && (l.leftDuringWalk[seq] || e.isOverdue(r, seq) && l.seeks(r, seq, e.index+1)) {
			waits = seq > info.Cursors[p.priority] && (e.w.settings.Costly == 0 || !e.isSkipped(g, p, seq)) // it may have ended before or after the walk came by
		}
		l.ended[seq] = !waits
		r.fates[seq].passed = r.fates[seq].passed || waited && !waits
		if waits && !waited {
			l.rewoundAt[seq] = e.index
			delete(l.acked, seq)
			e.w.count(soughtBack, g.sought)
			e.w.count(foundByNewGroup, !g.sought)
		}
	}
	if len(open) > 0 {
		if next := e.undelivered(repo, l, r.bySeq[open[0]].priority); len(next) < len(open) || !slices.Equal(open, next[:len(open)]) {
			e.w.violate("lane %q of group %d: the lease of %v has outlived a move to %v", repo, g.id, open, next)
		}
	}
	l.marks = nil
	l.mayRestartAttempts()
	clear(l.leftDuringWalk)
	e.w.progress++
	e.w.trace("lane %q of group %d moved", repo, g.id)
}

func (e *entryCheck) waitsAfterMarks(g *consumerModel, l *laneModel, r *repoModel, seq repository.Seq) bool {
	waits := !l.ended[seq]
	for _, x := range l.marks {
		switch purge := x.Kind == repository.MarkPurge; {
		case x.passes(l, r, seq):
			e.w.count(purged, purge && waits)
			e.w.count(soughtForward, !purge && waits)
			waits = false
		case purge:
			e.w.count(sparedByPurge, waits && r.fates[seq].index < x.entry)
		case !r.redriven[seq] && r.atMs[seq] >= x.AtMs:
			waits = r.fates[seq].stored && g.takes(r.bySeq[seq])
		}
	}
	return waits
}

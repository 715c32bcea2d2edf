package sim

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// The oracle finds the superseded packets in the writes of a raft entry, and checks that superseding them was allowed. It also predicts which
// packets must be superseded, and which packets each delivery replaces. A background scan, such as after a seek, may not have reached a
// repository yet. The oracle predicts nothing for that repository, because the outcome depends on the scan's progress.

// costlyLane holds the part of a lane's model that only costly runs need, such as superseding and group limits.
type costlyLane struct {
	valued    map[repository.Seq]*valueModel
	newest    map[string]repository.Seq // the newest packet for each NewestBy value
	cancelled map[repository.Seq]bool   // the packets that were cancelled only in this group
	outputs   map[repository.Seq]*outputModel
	charge    *chargeModel // the charge of the latest lease
	walking   bool         // the lane is waiting for a walk, which may also supersede some of its packets
}

func newCostlyLane() costlyLane {
	return costlyLane{
		valued: map[repository.Seq]*valueModel{}, newest: map[string]repository.Seq{},
		cancelled: map[repository.Seq]bool{}, outputs: map[repository.Seq]*outputModel{},
	}
}

// valueModel records how many packets a packet has superseded, and which of them is the oldest.
type valueModel struct {
	replaces uint64
	oldest   repository.Seq
	delayed  bool // it supersedes nothing yet
}

// supersession describes one packet that an entry has superseded.
type supersession struct {
	laneKey
	seq, successor repository.Seq
	checked        bool
}

// valueOf returns the packet field that the group setting NewestBy names. Packets with the same non-empty value can supersede each other.
func valueOf(newestBy string, p *sentPacket) string {
	switch newestBy {
	case "repo":
		return p.repo
	case "kind":
		return p.kind
	case "meta:branch":
		return p.branch
	}
	return ""
}

func (e *entryCheck) readSupersessions(eff *repository.Effects) {
	const bySuccessor = 5
	eachSkipped(eff, bySuccessor, func(p lanePacket, rest []byte) {
		successor, _ := binary.Uvarint(rest)
		e.supersessions = append(e.supersessions, supersession{p.laneKey, p.seq, repository.Seq(successor), false})
	})
}

// expiresNow reports whether any command of this entry turns the packet into a dead letter without a settlement.
func (e *entryCheck) expiresNow(k laneKey, seq repository.Seq) bool {
	return slices.ContainsFunc(e.expiries, func(y expiry) bool { return y.laneKey == k && y.seq == seq })
}

// supersede checks and records the packets of one repository that this entry has replaced by newer ones. A packet is left for a
// later call if its replacement is not yet in the model, or if the replacement's sequence is below the given sequence. A leased
// packet is skipped too, unless the replacement has ended the lease.
func (e *entryCheck) supersede(k laneKey, from repository.Seq) {
	for i := range e.supersessions {
		x := &e.supersessions[i]
		// Packets become due in any order, so a packet that has superseded another in this entry waits until that is recorded.
		if slices.ContainsFunc(e.supersessions, func(y supersession) bool {
			return !y.checked && y.laneKey == k && y.successor == x.seq && y.seq < x.seq
		}) {
			continue
		}
		if x.checked || x.laneKey != k || x.successor < from || x.successor > e.repos[k.repo].head || e.isInFlight(k, x.seq) && !e.stopSuperseded(x) {
			continue
		}
		l, r, by := e.lane(k.group, k.repo), e.repos[k.repo], e.consumers[k.group].NewestBy
		p, successor := r.bySeq[x.seq], r.bySeq[x.successor]
		switch {
		case x.successor <= x.seq || valueOf(by, p) == "" || valueOf(by, p) != valueOf(by, successor):
			e.w.violate("%s is superseded by %s in group %d, which compares by %q", p, successor, k.group, by)
		case !e.isDue(k.repo, x.successor) && !e.w.dueEarly[packetKey{k.repo, x.successor}]:
			e.w.violate("%s is superseded by %s in group %d, which is not due", p, successor, k.group)
		case l.ended[x.seq] && !l.seeks(r, x.seq, e.index):
			e.w.violate("%s is superseded, and did not wait in group %d", p, k.group)
		case l.ended[x.successor] && !l.seeks(r, x.successor, e.index) && !e.expiresNow(k, x.successor):
			e.w.violate("%s is superseded by %s, which does not wait in group %d", p, successor, k.group)
		}
		if old, v := l.valued[x.seq], l.valued[x.successor]; old != nil && v != nil {
			v.replaces, v.oldest = v.replaces+1+old.replaces, min(v.oldest, old.oldest)
		} else {
			delete(l.valued, x.successor)
		}
		if l.blocked == x.seq {
			l.blocked = 0
		}
		x.checked, e.reordered = true, true
		e.leave(l, k.repo, x.seq)
		e.w.trace("%q %d superseded by %d in %d", k.repo, x.seq, x.successor, k.group)
		e.w.acted[packetSuperseded]++
		e.w.count(supersededLater, from == 0)
	}
}

// supersedeByWalk updates the model for the packets that maintenance has superseded. This happens after a group is
// created, or after a seek has restored packets.
func (e *entryCheck) supersedeByWalk() {
	for _, x := range e.supersessions {
		if l := e.lane(x.group, x.repo); !x.checked && l.walking {
			e.supersede(x.laneKey, 0)
		}
	}
}

// supersedeRevoked handles leases that a cancel has ended. The other packets of such a lease are now waiting, and can be superseded.
func (e *entryCheck) supersedeRevoked() {
	for _, x := range e.res.Revoked {
		if x.Cause == repository.RevokedByCancel {
			e.supersede(laneKey{x.Group, x.Repo}, 0)
		}
	}
}

// isSkipped reports whether the group's lane will skip a packet, according to the committed state. The packet must be above the lane's cursor.
func (e *entryCheck) isSkipped(g *consumerModel, p *sentPacket, seq repository.Seq) bool {
	partition := binary.BigEndian.AppendUint16(nil, uint16(partitionOf(e.partition)))
	group, repo := binary.BigEndian.AppendUint32(nil, uint32(g.id)), []byte(escapeRepo(p.repo)+"\x00\x01")
	if len(g.kinds.patterns) > 0 {
		_, taken := e.kv[string(binary.BigEndian.AppendUint64(slices.Concat(partition, []byte{tableTaken}, repo, group, []byte{byte(p.priority)}), uint64(seq)))]
		return !taken
	}
	gaps := slices.Concat(partition, []byte{tableGap}, group, repo, []byte{byte(p.priority)})
	for last := seq; last <= e.repos[p.repo].head; last++ {
		if v, ok := e.kv[string(binary.BigEndian.AppendUint64(gaps, uint64(last)))]; ok {
			first, _ := binary.Uvarint([]byte(v))
			return repository.Seq(first) <= seq
		}
	}
	return false
}

// stopSuperseded ends a packet's lease in the model, if the real code has ended that lease because a newer packet replaces the packet.
func (e *entryCheck) stopSuperseded(x *supersession) bool {
	i := slices.IndexFunc(e.res.Revoked, func(y repository.Revocation) bool {
		return y.Cause == repository.RevokedBySuccessor && y.Group == x.group && y.Repo == x.repo && y.Seq == x.seq
	})
	if i < 0 || !e.consumers[x.group].StopSuperseded {
		return false
	}
	e.revoke(&e.res.Revoked[i])
	e.w.acted[revokedBySuccessor]++
	return true
}

// compareArrival checks that a new packet has replaced the previous packet with the same value (see valueOf). The check is skipped
// if the previous packet is no longer waiting, or if it is leased in a group that lets leased packets finish.
func (e *entryCheck) compareArrival(g *consumerModel, p *sentPacket, seq repository.Seq) {
	k, l, c := laneKey{g.id, p.repo}, e.lane(g.id, p.repo), e.consumers[g.id]
	value := valueOf(c.NewestBy, p)
	if value == "" || l.ended[seq] {
		return
	}
	delayed := p.delay > 0
	if l.valued[seq] = (&valueModel{oldest: seq, delayed: delayed}); g.since == e.index {
		clear(l.valued)
	}
	if !delayed {
		e.compareDue(k, seq)
	} else if len(l.marks) > 0 || l.walking {
		clear(l.valued)
	}
}

// compareDue checks that a packet that has arrived, or whose delay has ended, has replaced the earlier packets with its value.
func (e *entryCheck) compareDue(k laneKey, seq repository.Seq) {
	l, r, c := e.lane(k.group, k.repo), e.repos[k.repo], e.consumers[k.group]
	value := valueOf(c.NewestBy, r.bySeq[seq])
	older := []repository.Seq{l.newest[value]}
	if l.newest[value] = max(seq, older[0]); len(l.marks) > 0 || l.walking {
		clear(l.valued)
	}
	for _, other := range slices.Sorted(maps.Keys(l.valued)) {
		if l.valued[other].delayed && other > r.floor && valueOf(c.NewestBy, r.bySeq[other]) == value {
			older = append(older, other)
		}
	}
	e.supersede(k, seq)
	revoked := slices.ContainsFunc(e.res.Revoked, func(y repository.Revocation) bool { return y.Group == k.group && y.Repo == k.repo })
	for _, old := range older {
		inFlight := (e.isInFlight(k, old) || revoked) && !c.StopSuperseded
		if old < seq && e.mayBeSuperseded(k, old) && !inFlight {
			e.w.violate("%s has not superseded packet %d in group %d", r.bySeq[seq], old, k.group)
		}
	}
}

func (e *entryCheck) isDue(repo string, seq repository.Seq) bool {
	r := e.repos[repo]
	return r.atMs[seq]+int64(r.bySeq[seq].delay) <= e.timeMs
}

// endDelays handles the delayed packets that have become due, with which an entry begins. It finds them in the entry's writes.
func (e *entryCheck) endDelays(eff *repository.Effects) {
	const tableDue = 0x31
	eff.Each(func(kind repository.OpKind, key, _ []byte) {
		if key[2] == tableDue && kind == repository.OpDelete && int64(binary.BigEndian.Uint64(key[3:])) <= e.timeMs {
			k := laneKey{repository.GroupID(binary.BigEndian.Uint32(key[11:])), unescapeRepo(key[15 : len(key)-11])}
			e.endDelay(k, repository.Seq(binary.BigEndian.Uint64(key[len(key)-8:])))
		}
	})
}

func (e *entryCheck) endDelay(k laneKey, seq repository.Seq) {
	r := e.repos[k.repo]
	if e.managed.groups[k.group] == nil || r == nil || r.bySeq[seq] == nil {
		return
	}
	if l := e.lane(k.group, k.repo); l.ended[seq] {
		if l.walking { // the model applies a seek only once its comparison has finished the lane
			e.supersede(k, seq)
		}
		return
	}
	if v := e.lane(k.group, k.repo).valued[seq]; v != nil {
		if !v.delayed {
			return
		}
		v.delayed = false
	}
	e.compareDue(k, seq)
}

// mayBeSuperseded reports whether a packet is certainly waiting, so that a newer packet can replace it.
func (e *entryCheck) mayBeSuperseded(k laneKey, seq repository.Seq) bool {
	l := e.lane(k.group, k.repo)
	return l.valued[seq] != nil && !l.ended[seq] && !e.expiresNow(k, seq)
}

// couldStopNewer reports whether a redriven packet that has failed again could block or park newer packets. It is true only for a
// group that keeps just the newest packets (NewestBy).
func (t *groupModel) couldStopNewer(k laneKey, dead repository.Seq) bool {
	l, r, c := t.lane(k.group, k.repo), t.repos[k.repo], t.consumers[k.group]
	stops := c.OrderPolicy.MayBlock()
	for seq := r.floor + 1; seq <= r.head; seq++ {
		stops = stops || !l.ended[seq] && !r.redriven[seq] && valueOf(c.NewestBy, r.bySeq[seq]) != ""
	}
	return stops && r.redriven[dead] && c.NewestBy != ""
}

// checkNewest checks that a leased packet has no newer replacement waiting, and that its debounce delay has
// passed. It also checks that the lease correctly reports which older packets the leased packet replaces.
func (e *entryCheck) checkNewest(k laneKey, x *repository.GrantedPacket) {
	l, r, c := e.lane(k.group, k.repo), e.repos[k.repo], e.consumers[k.group]
	p, v := r.bySeq[x.Seq], l.valued[x.Seq]
	if v == nil {
		if x.Replaces != nil && valueOf(c.NewestBy, p) == "" {
			e.w.violate("%s has no value in group %d, and replaces %d packets", p, k.group, x.Replaces.Count)
		}
		return
	}
	for seq, w := range l.valued {
		if w.delayed && !l.ended[seq] && seq > r.floor && e.isDue(k.repo, seq) {
			e.w.violate("%s is granted to group %d, while a packet whose delay has ended is not compared", p, k.group)
		}
	}
	if newest := l.newest[valueOf(c.NewestBy, p)]; newest != x.Seq && e.mayBeSuperseded(k, x.Seq) && e.mayBeSuperseded(k, newest) {
		e.w.violate("%s is granted to group %d, while packet %d waits with its value", p, k.group, newest)
	}
	oldest := v.oldest
	for seq := x.Seq + 1; seq <= r.head; seq++ { // an overdue later packet also ends this packet's debounce
		if later := l.valued[seq]; !l.ended[seq] && later != nil {
			oldest = min(oldest, later.oldest)
		} else if !l.ended[seq] && valueOf(c.NewestBy, r.bySeq[seq]) != "" { // the model does not know what this packet replaces, so assume the oldest
			oldest = r.floor + 1
		}
	}
	ttlMs := cmp.Or(p.ttl, c.TimeToLiveMs)
	expiresFirst := ttlMs > 0 && ttlMs <= c.DebounceMs
	quiet := e.timeMs >= r.atMs[x.Seq]+int64(c.DebounceMs)
	if !quiet && !expiresFirst && !e.w.dueEarly[packetKey{k.repo, x.Seq}] && (c.DebounceMaxMs == 0 || e.timeMs < r.atMs[oldest]+int64(c.DebounceMaxMs)) {
		e.w.violate("%s is granted to group %d after %d ms, its debounce is %d ms", p, k.group, e.timeMs-r.atMs[x.Seq], c.DebounceMs)
	}
	count, label, want := uint64(0), "", ""
	if x.Replaces != nil {
		count = x.Replaces.Count
		x.Replaces.EachMetadata(func(_, v []byte) { label = string(v) }) // the label is the last metadata value
	}
	if oldest := r.bySeq[v.oldest]; v.replaces > 0 && oldest.cost != 0 && !r.fates[v.oldest].erased { // scheduled packets have no cost or metadata
		want = string(oldest.label())
	}
	if count != v.replaces || label != want {
		e.w.violate("%s replaces %d packets from %q on in group %d, instead of %d from %q on", p, count, label, k.group, v.replaces, want)
	}
	e.w.count(grantedReplacing, count > 0)
	e.w.count(debounceCut, !quiet)
}

// checkSupersessions runs at the end of an entry. Each superseded packet must have been superseded for a valid reason,
// must be counted once, and must have the status "superseded".
func (e *entryCheck) checkSupersessions() {
	counts := map[repository.GroupID]int{}
	for _, x := range e.res.Superseded {
		counts[x.Group] += x.Count
	}
	for _, x := range e.supersessions {
		r := e.repos[x.repo]
		if counts[x.group]--; !x.checked {
			e.w.violate("packet %d of %q is superseded by %d in group %d, under a lease or without a cause", x.seq, x.repo, x.successor, x.group)
		}
		if e.managed.groups[x.group] == nil || len(e.lane(x.group, x.repo).marks) > 0 || r.fates[x.seq].erased {
			continue
		}
		status, err := e.m.PacketStatus(x.group, []byte(x.repo), x.seq, e.timeMs)
		e.w.must(err)
		// After a seek and a redrive, a packet can wait under two sequences. Its status is then that of the redriven copy.
		copyWaits := status.State == repository.StateWaiting && status.Seq > x.seq && r.origin(status.Seq) == x.seq
		if !copyWaits && (status.State != repository.StateSuperseded || status.Successor != x.successor) {
			e.w.violate("%s is superseded by %d, and is %+v in group %d", r.bySeq[x.seq], x.successor, status, x.group)
		}
	}
	for id, n := range counts {
		if n != 0 {
			e.w.violate("group %d counts %d superseded packets too many", id, n)
		}
	}
}

// cancelInGroup checks a command that cancels a packet in one group. The command is alone in its entry, so checkGroups detects any change to other groups.
func (e *entryCheck) cancelInGroup(x *repository.Withdraw) {
	k, out := laneKey{x.Group, string(x.Repo)}, &e.res.Withdrawn[0]
	l, r := e.lane(k.group, k.repo), e.repos[k.repo]
	g, walking := e.managed.groups[k.group], len(l.marks) > 0
	if g == nil || out.Walking && walking || x.Seq > r.head || x.Seq <= r.floor || g.ns != namespace.Of(k.repo) {
		if out.Cancelled {
			e.w.violate("packet %d of %q is cancelled in group %d, which is walking or cannot have it", x.Seq, k.repo, k.group)
		}
		return
	}
	// While a purge or seek is in progress, the model may lag behind the real state, so accept a cancel that had no effect.
	if walking && !out.Cancelled {
		return
	}
	p, waits := r.bySeq[x.Seq], false
	for _, seq := range r.seqsOf(x.Seq) {
		if e.isInFlight(k, seq) {
			e.w.violate("%s is cancelled in group %d, which keeps its lease", p, k.group)
		}
		if l.blocked == seq {
			l.blocked = 0
			delete(l.dead, seq)
		}
		if !l.ended[seq] || seq == x.Seq && r.fates[seq].stored && l.seeks(r, seq, e.index) {
			waits, l.cancelled[x.Seq] = true, true
			e.leave(l, k.repo, seq)
		}
	}
	if out.Walking || waits && !out.Cancelled || out.Cancelled && !l.cancelled[x.Seq] {
		e.w.violate("%s waits in group %d: %v; the outcome of its cancel there is %+v", p, k.group, waits, *out)
	}
	e.w.count(cancelledInGroup, waits)
}

package sim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// laneModel is the committed state of a lane, as the oracle expects it.
type laneModel struct {
	ended       map[repository.Seq]bool
	acked       map[repository.Seq]bool // settled as done, and the worker has the acknowledgement
	token       repository.Token        // of the live lease, or 0
	newestToken repository.Token
	items       []repository.Seq
	endedLeases map[repository.Token]endedLease
	dead        map[repository.Seq]deadLetterModel
	deleted     map[repository.Seq]bool // expired without a dead letter
	// blocked is the dead letter that blocks the lane, or 0. Waiting packets up to parkTo must be
	// parked before the next grant.
	blocked, parkTo repository.Seq
	// marks have not reached the lane yet. leftDuringWalk holds the packets that ended meanwhile, and
	// rewoundAt the last entry at which a seek made a packet wait again.
	marks          []markModel
	leftDuringWalk map[repository.Seq]bool
	rewoundAt      map[repository.Seq]uint64
	// inPlace holds, for each priority, the last dead letter that was queued again under its old sequence.
	inPlace                   [repository.Priorities]redriveModel
	holder                    holderModel
	attempts                  map[repository.Seq]attemptModel
	handouts, watchedHandouts int // the deliveries that have left a node; and that number at the last watchProgress
	costlyLane
}

// endedLease records how a lease ended.
type endedLease struct {
	through, failed repository.Seq
	kind            repository.SettleKind
	items           []repository.Seq
	granted         repository.Seq // as in holderModel
}

// endLease ends the live lease.
func (l *laneModel) endLease(how endedLease) {
	how.items, how.granted = l.items, l.holder.granted
	l.endedLeases[l.token], l.token, l.items = how, 0, nil
}

func (t *groupModel) lane(g repository.GroupID, repo string) *laneModel {
	k := laneKey{g, repo}
	l := t.lanes[k]
	if l == nil {
		l = &laneModel{ended: map[repository.Seq]bool{}, endedLeases: map[repository.Token]endedLease{}, dead: map[repository.Seq]deadLetterModel{}, acked: map[repository.Seq]bool{}}
		l.deleted = map[repository.Seq]bool{}
		l.leftDuringWalk, l.rewoundAt = map[repository.Seq]bool{}, map[repository.Seq]uint64{}
		l.costlyLane, l.attempts = newCostlyLane(), map[repository.Seq]attemptModel{}
		t.lanes[k] = l
	}
	return l
}

func (t *groupModel) recordNewGroups(w *world, m *repository.Machine, all []repository.GroupConfig, start repository.Start, g int) {
	for i := range all {
		if all[i].Start == start {
			t.recordNewGroup(w, m, &all[i], g)
		}
	}
}

// recordNewGroup records the creation of a consumer group. The group receives the retained packets,
// which must include every packet that another group has not settled. For other packets, the model
// asks the machine whether they are still stored.
func (t *groupModel) recordNewGroup(w *world, m *repository.Machine, c *repository.GroupConfig, g int) {
	if _, ok := t.consumers[c.ID]; ok {
		return
	}
	if _, ok := m.GroupByName(c.Name); !ok {
		return // the group is being removed
	}
	for _, repo := range w.repos(g) {
		l, r := t.lane(c.ID, repo), t.repos[repo]
		items, err := m.Packets([]byte(repo), 0, int(r.head), nil)
		w.must(err)
		kept := map[repository.Seq]bool{}
		for _, it := range items {
			kept[it.Seq] = true
		}
		for seq := r.floor + 1; seq <= r.head; seq++ {
			if t.isUnsettled(repo, seq) && !kept[seq] && !r.redriven[seq] {
				w.violate("packet %d of %s is gone, and not settled", seq, repo)
			}
			l.ended[seq] = c.Start == repository.StartLatest || !kept[seq] || r.atMs[seq] < c.StartMs
			if x, is := t.lookupDeadLetter(partitionOf(storage.RaftGroupID(g)), c.ID, repo, seq); is { // expired in the same entry
				l.dead[seq] = x
			}
		}
	}
	t.consumers[c.ID] = *c
	w.trace("group %d made", c.ID)
}

// skipForLaterGroups marks a newly accepted packet as ended in the groups whose start time is in
// the future.
func (t *groupModel) skipForLaterGroups(repo string, seq repository.Seq) {
	for id := range t.consumers {
		if c := t.consumers[id]; c.StartMs > t.timeMs {
			t.lane(id, repo).ended[seq] = true
		}
	}
}

// isUnsettled reports whether any group still has to settle the packet.
func (t *groupModel) isUnsettled(repo string, seq repository.Seq) bool {
	for id := range t.consumers {
		if !t.lane(id, repo).ended[seq] {
			return true
		}
	}
	return false
}

// undelivered lists, in order, the lane's packets of one priority that have not ended.
func (t *groupModel) undelivered(repo string, l *laneModel, priority repository.Priority) (list []repository.Seq) {
	r := t.repos[repo]
	for seq := r.floor + 1; seq <= r.head; seq++ {
		if r.bySeq[seq].priority == priority && !l.ended[seq] {
			list = append(list, seq)
		}
	}
	return list
}

// lookupDeadLetter looks in the committed state for the group's dead letter of a packet.
func (t *groupModel) lookupDeadLetter(part repository.PartitionID, g repository.GroupID, repo string, seq repository.Seq) (x deadLetterModel, is bool) {
	k := []byte{byte(part >> 8), byte(part), 0x0a}
	k = binary.BigEndian.AppendUint32(k, uint32(g))
	k = append(append(k, escapeRepo(repo)...), 0, 1)
	v, is := t.kv[string(binary.BigEndian.AppendUint64(k, uint64(seq)))]
	if is {
		x = deadLetterModel{repository.Reason(v[1]), t.timeMs}
	}
	return x, is
}

// blocksAtRetention reports whether a packet blocks its lane at the end of its retention (P7).
func (t *groupModel) blocksAtRetention(k laneKey) bool {
	c := t.consumers[k.group]
	return c.OrderPolicy == repository.OrderBlockUnlessRejected && c.OnExpiry != expiryDelete && !wire.IsUnorderedRepo(k.repo)
}

// checkExpired records the dead letters that expiry or parking created, and checks that no packet
// expired early or under a live lease.
func (t *groupModel) checkExpired(w *world, part repository.PartitionID) {
	retention := int64(w.settings.RetentionMs)
	if retention == 0 {
		retention = int64(repository.DefaultConfig().RetentionMs)
	}
	for _, repo := range w.repos(int(part) + 1) {
		r := t.repos[repo]
		for id := repository.GroupID(1); id <= w.newestGroup; id++ {
			if _, made := t.consumers[id]; !made {
				continue
			}
			l := t.lane(id, repo)
			for seq := r.floor + 1; seq <= r.head; seq++ {
				if l.ended[seq] || seq == l.blocked {
					continue
				}
				x, is := t.lookupDeadLetter(part, id, repo, seq)
				if !is && !l.deleted[seq] {
					continue
				}
				if w.count(deletedOnExpiry, !is); is {
					l.dead[seq] = x
				}
				if is && seq <= l.parkTo {
					l.ended[seq] = true
					continue
				}
				ttl, age := int64(r.bySeq[seq].ttl), t.timeMs-r.atMs[seq]
				switch {
				case age < retention && (ttl == 0 || age < ttl):
					w.violate("packet %d of %s ended after %d ms, its time to live is %d ms", seq, repo, age, ttl)
				case is == (t.consumers[id].OnExpiry == expiryDelete):
					w.violate("packet %d of %s has expired in group %d, whose setting is %s; it is a dead letter: %v", seq, repo, id, t.consumers[id].OnExpiry, is)
				case l.token != 0 && slices.Contains(l.items, seq):
					w.violate("packet %d of %s ended under the live token %d", seq, repo, l.token)
				}
				if is && x.reason == repository.ReasonRetention && t.blocksAtRetention(laneKey{id, repo}) {
					l.blocked = seq
					delete(l.attempts, seq) // a redrive starts them again
				} else {
					l.ended[seq] = true
				}
				w.trace("packet %d of %s expired for %d", seq, repo, id)
			}
		}
	}
}

// checkGrant checks the order and the exclusiveness of a grant (P2, P4).
func (t *groupModel) checkGrant(w *world, index uint64, by *partitionLeader, x *grantCommand, r *repository.GrantResult) {
	if r.Code != repository.OK {
		return
	}
	c := &x.cmd
	repo := string(c.Repo)
	l := t.lane(c.Group, repo)
	seqs := make([]repository.Seq, len(r.Packets))
	for i := range r.Packets {
		seqs[i] = r.Packets[i].Seq
	}
	want := t.undelivered(repo, l, r.Priority)
	t.checkPolicyAllowsGrant(w, c.Group, repo, l)
	t.checkDelays(w, repo, seqs)
	switch {
	case uint64(r.Token) != index || r.Token <= l.newestToken:
		w.violate("lane %s of group %d: token %d at entry %d, after token %d", repo, c.Group, r.Token, index, l.newestToken)
	case l.token != 0:
		w.violate("lane %s of group %d: granted as %d, while lease %d is live", repo, c.Group, r.Token, l.token)
	case len(seqs) == 0 || len(seqs) > len(want) || !slices.Equal(seqs, want[:len(seqs)]):
		w.violate("lane %s of group %d: granted %v, %v is next", repo, c.Group, seqs, want)
	case uint64(r.Attempt) > cmp.Or(t.consumers[c.Group].MaxAttempts, math.MaxUint64):
		w.violate("lane %s of group %d: attempt %d of %d", repo, c.Group, r.Attempt, t.consumers[c.Group].MaxAttempts)
	}
	w.trace("%s of %d granted %v as %d", repo, c.Group, seqs, r.Token)
	w.checkExclusive(c.Group, repo, r.Token)
	l.checkAttempts(w, c, r)
	l.token, l.newestToken, l.items = r.Token, r.Token, seqs
	if l.holder = (holderModel{group: c.Group, session: x.asker.session, leader: by, granted: seqs[len(seqs)-1]}); x.asker.receive != nil {
		l.holder.entry = x.asker.receive.entry
	}
}

// checkExclusive checks that no worker still relies on a lease of the lane with another token.
func (w *world) checkExclusive(g repository.GroupID, repo string, token repository.Token) {
	for _, x := range w.workers {
		for _, h := range x.held {
			if h.group == g && h.repo == repo && h.token != token && h.validUntil > w.now && !h.ended {
				w.violate("lane %s of group %d: lease %d is taken from %s, which counts on it for %v more", repo, g, h.token, x.name, h.validUntil-w.now)
			}
		}
	}
}

// checkSettlement checks a settlement (P4). dropped means that the same entry deleted the group, so
// its dead letters may already be gone.
func (t *groupModel) checkSettlement(w *world, part repository.PartitionID, s *repository.Settle, out *repository.SettleOutcome, dropped bool) {
	repo := string(s.Repo)
	l := t.lane(s.Group, repo)
	if l.token == 0 || s.Token != l.token {
		f, known := l.endedLeases[s.Token]
		if !known && isUnordered(repo) {
			f, known = t.leasesOfDeleted[deletedLease{laneKey{s.Group, repo}, s.Token}]
		}
		switch {
		case s.Late && t.consumers[s.Group].LateDone:
			t.checkLate(w, s, out)
		case out.Code == repository.Stale || out.Code == repository.UnknownGroup:
		case out.Code != repository.OK || !known:
			w.violate("lane %s of group %d: settlement under token %d got code %d, the lease is %d", repo, s.Group, s.Token, out.Code, l.token)
		case s.Through > f.through || s.Kind == repository.SettleDead && (f.kind != s.Kind || f.failed != s.Failed):
			w.violate("lane %s of group %d: settlement %+v under token %d was taken, it ended with %+v", repo, s.Group, *s, s.Token, f)
		}
		return
	}
	if out.Code != repository.OK {
		if out.Code != repository.BadSettlement {
			w.violate("lane %s of group %d: settlement under the live token %d got code %d", repo, s.Group, s.Token, out.Code)
		}
		return
	}
	w.trace("%s of %d settled under %d through %d, kind %d: %+v", repo, s.Group, s.Token, s.Through, s.Kind, *out)
	// Settling a sequence below the lease's first packet again has no effect.
	f := endedLease{kind: s.Kind, failed: s.Failed, through: l.items[0] - 1}
	left := l.items[:0:0]
	for _, seq := range l.items {
		if seq <= s.Through || slices.Contains(s.Ahead, seq) {
			l.ended[seq] = true
		}
		if l.ended[seq] {
			f.through = seq
			continue
		}
		left = append(left, seq)
	}
	withdrawn := f.kind.IsFailure() && t.isReturned(l, s.Failed) && l.ended[s.Failed]
	if withdrawn || f.kind == repository.SettleDone && l.holder.storeReturn(w, s.Failed, left) {
		f.kind = repository.SettleRelease
	}
	if f.kind != repository.SettleDone && len(left) > 0 {
		t.countAttempts(w, l, s, f.kind, left, out.Dead)
	}
	if out.Dead {
		if len(left) == 0 {
			w.violate("lane %s of group %d: settlement %+v made a dead letter of nothing", repo, s.Group, *s)
		}
		x, is := t.lookupDeadLetter(part, s.Group, repo, left[0])
		if rejected := s.Kind == repository.SettleDead; !is && !dropped || is && rejected != (x.reason == repository.ReasonRejected) {
			w.violate("lane %s of group %d: settlement %+v made a dead letter, and there is %v", repo, s.Group, *s, x)
		}
		if t.couldStopNewer(laneKey{s.Group, repo}, left[0]) {
			l.dead[left[0]], l.ended[left[0]] = x, true
		} else {
			t.recordDeadLetter(s.Group, repo, l, left[0], x)
		}
	}
	if ends := len(left) == 0 || f.kind != repository.SettleDone; ends != out.Ended {
		w.violate("lane %s of group %d: settlement %+v left %v, ended is %v", repo, s.Group, *s, left, out.Ended)
	}
	if !out.Ended {
		return
	}
	w.progress++
	if s.Kind == repository.SettleExpire {
		w.checkExclusive(s.Group, repo, 0)
	}
	w.endHeldLeases(s.Group, repo, l.token) // it may have been redelivered after the settlement was sent
	l.endLease(f)
}

// endHeldLeases records that a lease has ended, whether its workers know it or not.
func (w *world) endHeldLeases(g repository.GroupID, repo string, token repository.Token) {
	for _, x := range w.workers {
		for _, h := range x.held {
			h.ended = h.ended || h.group == g && h.repo == repo && h.token == token
		}
	}
}

// checkSettlementAck checks that a packet is settled when its worker gets the acknowledgement.
func (o *oracle) checkSettlementAck(h *heldLease, seq repository.Seq) {
	if h.lane == nil {
		return // a forged token or group: any effect was on another lease
	}
	if uint64(h.token) <= h.lane.rewoundAt[seq] {
		return // a seek has made the packet wait again
	}
	if !h.lane.ended[seq] {
		o.w.violate("lane %s of group %d: packet %d is said to be settled under token %d, and is not", h.repo, h.group, seq, h.token)
	}
	h.lane.acked[seq] = true
}

// checkDelivery checks that no packet is delivered after its settlement was acknowledged.
func (o *oracle) checkDelivery(h *heldLease) {
	for _, seq := range h.items {
		if h.lane.acked[seq] {
			o.w.violate("lane %s of group %d: packet %d is delivered under token %d, after its settlement was acknowledged", h.repo, h.group, seq, h.token)
		}
	}
}

// firstUnsettled returns a packet that some group still has to settle, or "" if there is none.
func (t *groupModel) firstUnsettled(w *world, g int) (repo string, seq repository.Seq) {
	for _, repo := range w.repos(g) {
		for seq := t.repos[repo].floor + 1; seq <= t.repos[repo].head; seq++ {
			if t.isUnsettled(repo, seq) {
				return repo, seq
			}
		}
	}
	return "", 0
}

// checkPayload checks that a packet's stored bytes are the bytes that were sent.
func (o *oracle) checkPayload(g *raftGroup, repo string, seq repository.Seq, ref repository.Ref) {
	data, err := g.part.payload(g, ref)
	if err != nil && (o.w.flip == nil || !errors.Is(err, storage.ErrCorrupt)) {
		o.w.violate("node %d: read %s %d: %v", g.proc.id, repo, seq, err)
	}
	o.w.must(err)
	if p := o.groups[g.id].repos[repo].bySeq[seq]; p == nil || !bytes.Equal(p.content, data) {
		o.w.violate("node %d: %s %d is %q, not %s", g.proc.id, repo, seq, data, p)
	}
}

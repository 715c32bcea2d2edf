package sim

import (
	"encoding/binary"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// deadLetterWrite is an entry's write to the table of dead letters.
type deadLetterWrite struct {
	laneKey
	seq    repository.Seq
	reason repository.Reason // 0: it is deleted
}

// readDeadLetters lists the entry's writes of dead letters, and among them those that no settlement
// has caused directly.
func (e *entryCheck) readDeadLetters(eff *repository.Effects) {
	eff.Each(func(kind repository.OpKind, key, value []byte) {
		if key[2] != tableDead {
			return
		}
		repo := unescapeRepo(key[7 : len(key)-10])
		x := deadLetterWrite{laneKey: laneKey{groupOf(string(key)), repo}, seq: repository.Seq(binary.BigEndian.Uint64(key[len(key)-8:]))}
		if kind != repository.OpDelete {
			x.reason = repository.Reason(value[1])
		}
		e.deadWrites = append(e.deadWrites, x)
		if x.reason == repository.ReasonExpired || x.reason == repository.ReasonRetention || x.reason == repository.ReasonParked {
			e.expiries = append(e.expiries, expiry{deadLetterWrite: x})
		}
	})
}

func unescapeRepo(escaped []byte) string {
	return strings.ReplaceAll(string(escaped), "\x00\xff", "\x00")
}

// recordDeadLetters updates the model's dead letters. A dead letter may be removed only by a command that refers to it,
// or by a newer dead letter of the same packet. Dead letters expire only when the clocks jump ahead at the end of a run.
func (e *entryCheck) recordDeadLetters() {
	last := map[deadLetterWrite]repository.Reason{}
	for _, x := range e.deadWrites {
		last[deadLetterWrite{laneKey: x.laneKey, seq: x.seq}] = x.reason
	}
	for x, reason := range last {
		if e.managed.groups[x.group] == nil {
			continue
		}
		l, r := e.lane(x.group, x.repo), e.repos[x.repo]
		if reason != 0 {
			l.dead[x.seq] = deadLetterModel{reason, e.timeMs}
			continue
		}
		if _, had := l.dead[x.seq]; had && !e.w.aging && !r.fates[r.origin(x.seq)].withdrawn {
			e.w.violate("the dead letter %d of %q in group %d is lost", x.seq, x.repo, x.group)
		}
		delete(l.dead, x.seq)
	}
}

// origin returns the sequence under which a packet was published.
func (r *repoModel) origin(seq repository.Seq) repository.Seq {
	if f := r.fates[seq]; f != nil && f.copyOf != 0 {
		return f.copyOf
	}
	return seq
}

// removeDeadLetter redrives or discards a dead letter. Its original may wait again after a seek, and
// is then not affected.
func (e *entryCheck) removeDeadLetter(_ *world, action repository.DeadAction, g repository.GroupID, repo string, seq repository.Seq) {
	l, r := e.lane(g, repo), e.repos[repo]
	e.w.trace("dead %q %d of %d: %d", repo, seq, g, action)
	delete(l.dead, seq)
	switch {
	case l.blocked == seq:
		if l.blocked = 0; action == repository.DeadDiscard {
			e.leave(l, repo, seq)
			return
		}
		l.inPlace[r.bySeq[seq].priority] = redriveModel{seq, e.timeMs}
		if r.redriven[seq] {
			r.bySeq[seq].ttl = uint64(e.timeMs-r.atMs[seq]) + e.least[namespace.Of(repo)].RetentionMs
		}
	case action == repository.DeadRedrive:
		e.addRedriven(laneKey{g, repo}, seq)
	}
}

// addRedriven queues a redriven packet at the end of a lane. Its retention period restarts now.
func (e *entryCheck) addRedriven(k laneKey, seq repository.Seq) {
	r := e.repos[k.repo]
	r.head++
	p := *r.bySeq[seq]
	p.ttl = e.least[namespace.Of(k.repo)].RetentionMs
	r.bySeq[r.head], r.atMs[r.head], r.redriven[r.head] = &p, e.timeMs, true
	r.fates[r.head] = &packetFate{index: e.index, copyOf: r.origin(seq)}
	for id := range e.managed.groups {
		e.lane(id, k.repo).ended[r.head] = id != k.group
	}
	e.w.acted[packetRedriven]++
}

// hasRedriven reports whether the committed state has a redriven packet.
func (e *entryCheck) hasRedriven(g repository.GroupID, p *sentPacket, seq repository.Seq) bool {
	k := binary.BigEndian.AppendUint16(nil, uint16(partitionOf(e.partition)))
	k = binary.BigEndian.AppendUint32(append(k, tableRedriven), uint32(g))
	k = append(append(k, escapeRepo(p.repo)...), 0, 1, byte(p.priority))
	_, ok := e.kv[string(binary.BigEndian.AppendUint64(k, uint64(seq)))]
	return ok
}

// checkPolicy checks that a dead letter blocks the repository exactly when the model says so.
func (e *entryCheck) checkPolicy(k laneKey, l *laneModel, info *repository.LaneInfo) {
	if info.Blocked != l.blocked {
		e.w.violate("lane %q of group %d is blocked by %d instead of %d", k.repo, k.group, info.Blocked, l.blocked)
	}
}

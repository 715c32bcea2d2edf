package sim

import (
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// Some groups have the settings of an SQS queue. Unlimited attempts appear in all runs. Late settlements and expiry without dead
// letters appear only in runs without an operator; the model test of actors/repository combines them with seeks and cancels.

// expiryDelete is the stored value of OnExpiry for a group that makes no dead letter.
const expiryDelete = 1

// completeQueue gives a group each of these settings in one case of three.
func (w *world) completeQueue(c *repository.GroupConfig) {
	r := newRand(w.settings.Seed ^ uint64(c.ID)<<36)
	if r.IntN(3) == 0 {
		c.MaxAttempts = 0
	}
	if c.LateDone = w.catalog == nil && r.IntN(3) == 0; w.catalog == nil && r.IntN(3) == 0 {
		c.OnExpiry = expiryDelete
	}
}

// checkLate checks a late settlement, which must be accepted if its lease had the packet. It ends a later lease of that packet.
func (t *groupModel) checkLate(w *world, s *repository.Settle, out *repository.SettleOutcome) {
	repo, seq := string(s.Repo), s.Ahead[0]
	l := t.lane(s.Group, repo)
	switch {
	case l.ended[seq]:
	case out.Code != repository.OK:
		if x := l.endedLeases[s.Token]; slices.Contains(x.items, seq) && (seq <= x.granted || t.remembersGrowth(l, s.Token)) {
			w.violate("lane %s of group %d: the late settlement of packet %d under token %d got code %d", repo, s.Group, seq, s.Token, out.Code)
		}
	case l.blocked == seq: // it stays a dead letter, and may be redriven
		l.rewoundAt[seq] = max(l.rewoundAt[seq], uint64(s.Token))
	case !l.wasLeased(seq):
		w.violate("lane %s of group %d: packet %d is settled late, and no lease has had it", repo, s.Group, seq)
	default:
		if open := l.openItems(); slices.Contains(open, seq) && !t.isReturned(l, seq) {
			w.endHeldLeases(s.Group, repo, l.token)
			l.endLease(endedLease{through: open[0] - 1, kind: repository.SettleRelease})
		}
		l.ended[seq] = true
		w.progress++
		w.acted[doneLate]++
	}
}

// remembersGrowth reports whether the packets that were added to an ended lease can be settled late: see docs/reference/protocols.md.
func (t *groupModel) remembersGrowth(l *laneModel, token repository.Token) bool {
	const remembered = 4
	newer := 0
	for other := range l.endedLeases {
		newer += int(oneIf(other > token))
	}
	return newer < remembered
}

func (l *laneModel) wasLeased(seq repository.Seq) bool {
	for _, x := range l.endedLeases {
		if slices.Contains(x.items, seq) {
			return true
		}
	}
	return false
}

// lanePacket names a packet in one group.
type lanePacket struct {
	laneKey
	seq repository.Seq
}

// eachSkipped visits the packets for which an entry stores that a group has skipped them for a cause. rest follows the cause in the record.
func eachSkipped(eff *repository.Effects, cause byte, visit func(p lanePacket, rest []byte)) {
	const skipRecord = 1 << 3
	eff.Each(func(kind repository.OpKind, key, value []byte) {
		if key[2] != tableResult || kind != repository.OpSet || value[1] != skipRecord {
			return
		}
		_, n := binary.Uvarint(value[2:]) // skip the expiry time
		if rest := value[2+n:]; rest[0] == cause {
			k := laneKey{groupOf(string(key)), unescapeRepo(key[11 : len(key)-10])}
			visit(lanePacket{k, repository.Seq(binary.BigEndian.Uint64(key[len(key)-8:]))}, rest[1:])
		}
	})
}

// readDeleted records the packets that an entry has ended without a dead letter. checkExpired judges them.
func (t *groupModel) readDeleted(eff *repository.Effects) {
	const byExpiry = 6
	eachSkipped(eff, byExpiry, func(p lanePacket, _ []byte) { t.lane(p.group, p.repo).deleted[p.seq] = true })
}

package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// Unless the group is stateful, a settlement need not wait for the earlier packets of its lease (lease.Batch has the
// rules). But most workers on a stream settle in order, and do not wait for the answers. If one of their settlements is
// refused and sent again, the later ones must not overtake it. Otherwise their next packets would be published out of
// order, or the earlier packet would run again after the later ones. So a stream's settlement is held back in two cases:
//
//   - An earlier settlement of the lease was refused. The later one waits for the earlier packets.
//   - The leader has changed, or a step has failed. The leader cannot know which settlements are being sent again, so
//     the later one waits for the earlier packets for up to resendWait.

// resendWait is several times the interval at which an entry node or a client resends settlements.
const resendWait = 500 * time.Millisecond

// mayGoAhead reports whether a settlement need not wait for earlier packets. The session is nil for a settlement that
// did not arrive on a stream. The caller holds l.mu.
func (l *openLease) mayGoAhead(s *session, seq repository.Seq) bool {
	switch {
	case !l.anyOrder || s == nil:
		return l.anyOrder
	case l.followsRefused(seq):
		return false
	case !l.batch.MayBeResent():
		return true
	}
	if l.batch.UnsettledBefore(seq) != 0 {
		time.AfterFunc(resendWait, func() { l.leader.service.spawn(func() { l.goAhead(seq) }) })
	}
	return false
}

func (l *openLease) followsRefused(seq repository.Seq) bool {
	return l.refusedSeq != 0 && seq > l.refusedSeq
}

// goAhead ends a settlement's wait for settlements that may have been resent.
func (l *openLease) goAhead(seq repository.Seq) {
	cb := l.leader.service.newBatch()
	defer cb.submit()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.batch.IsSettled(seq) && !l.followsRefused(seq) {
		l.batch.AllowAhead(seq)
		l.advance(cb)
	}
}

// noteRefused makes the later settlements of a stream wait for one that was refused. The session may be nil.
func (g *consumerGroup) noteRefused(s *session, x *Settlement) {
	l, _ := g.service.leaderOf(x.Repo).findLease(g.id, x.Repo)
	if s == nil || l == nil || l.token != x.Token {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if x.Seq != 0 && !l.followsRefused(x.Seq) {
		l.refusedSeq = x.Seq
	}
}

// refuseUnknown answers the settlement of a packet that the batch lacks. It returns nil if the settlement repeats one
// that an earlier leader has let go ahead.
func (l *openLease) refuseUnknown(x *Settlement) *refuse.Refusal {
	done := false
	err := l.leader.partition.View(func(m *repository.View) (err error) {
		done, err = m.IsDoneAhead(l.s.g.id, nocopy.Bytes(l.repo), l.token, x.Seq)
		return err
	})
	switch {
	case err != nil:
		l.leader.service.log.Error("look up lease", "partition", l.leader.partition.ID(), "repository", l.repo, "error", err)
		return refuse.StateUnreadable
	case !done:
		return refusedNotInLease
	case x.Outcome != OutcomeDone:
		return refusedConflict
	}
	return nil
}

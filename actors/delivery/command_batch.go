package delivery

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
)

// commandBatch collects settlements, grants and replies while locks are held. submit then queues
// the commands together, so that they can share an entry, and sends the replies. It also holds the
// scratch space for picking lanes. Batches are pooled.
type commandBatch struct {
	service        *Service
	settles        []*settleOp
	grants         []*grantOp
	want           fair.Want
	picked         []fair.Pick
	previews       []fair.Preview
	averagePackets int // moving average of packets per lane, times 16
	finished       []lease.SettleReply[settleTicket]
	replies        []queuedReply
	touched        []*openLease
	continued      []*openLease
	spans          []timing.Span
	wall           time.Time // the cached result of wallTime
}

// preferOwnRepos makes the next picks prefer the repositories that s owns under the sticky strategy.
func (cb *commandBatch) preferOwnRepos(s *session) {
	cb.want.Prefers = nil
	if c := s.g.stickySessions(); c != nil {
		cb.want.Prefers = func(repo string) bool { return c.owner(repo) == s }
	}
}

// lanesToPick returns how many lanes the credit probably covers. A lane without credit would return to its window,
// and might lose its place there. So with OldestFirst the lanes are picked one at a time.
func (cb *commandBatch) lanesToPick(credit int) int {
	if cb.want.OldestFirst {
		return 1
	}
	return max(1, min(credit/max(cb.averagePackets>>4, 1), maxLanesPerRound))
}

type queuedReply struct {
	call *settleCall
	out  SettleReply
}

// addReply adds the reply to a settlement. A nil refusal means that it took effect.
func (cb *commandBatch) addReply(t settleTicket, repo string, seq repository.Seq, why *refuse.Refusal) {
	cb.replies = append(cb.replies, queuedReply{t.call, SettleReply{Index: int(t.index), Repo: repo, Seq: seq, Refusal: why}})
}

// markDead marks the reply for seq, among the replies from index from on, as a dead letter.
func (cb *commandBatch) markDead(from int, seq repository.Seq) {
	for i := from; i < len(cb.replies); i++ {
		out := &cb.replies[i].out
		out.Dead = out.Seq == seq && out.Refusal == nil
	}
}

// replyFinished turns cb.finished into replies. Settlements that the end of the lease overtook are
// refused with why, or with refusedAfterLeaseEnd if why is nil. The others took effect.
func (cb *commandBatch) replyFinished(l *openLease, why *refuse.Refusal) {
	why = cmp.Or(why, refusedAfterLeaseEnd)
	for _, a := range cb.finished {
		refusal := why
		if !a.LeaseEnded {
			refusal = nil
		}
		cb.addReply(a.Ticket, l.repo, a.Seq, refusal)
	}
	clear(cb.finished)
}

// refuseFinished refuses all settlements in cb.finished.
func (cb *commandBatch) refuseFinished(l *openLease, why *refuse.Refusal) {
	for _, a := range cb.finished {
		cb.addReply(a.Ticket, l.repo, a.Seq, why)
	}
	clear(cb.finished)
}

// submit queues the commands, sends the replies and returns cb to the pool. The caller must hold no
// lock.
func (cb *commandBatch) submit() {
	for i, op := range cb.settles {
		cb.settles[i] = nil
		op.leader.partition.Settle(&op.cmd, op.onDone)
	}
	for i, op := range cb.grants {
		if cb.grants[i] = nil; op.grant.Tenant != "" {
			op.grant.Owner = op
			op.w.g.schedule(func() { op.grant.Submit(cb.service.now()) })
		} else {
			op.w.leader.partition.Grant(&op.cmd, op.onDone)
		}
	}
	cb.sendReplies()
	cb.recordSpans()
	cb.want.Prefers = nil
	clear(cb.picked)
	clear(cb.touched)
	clear(cb.continued)
	cb.settles, cb.grants, cb.picked = cb.settles[:0], cb.grants[:0], cb.picked[:0]
	cb.touched, cb.continued = cb.touched[:0], cb.continued[:0]
	cb.service.batchPool.Put(cb)
}

// sendReplies sends consecutive replies to the same call together.
func (cb *commandBatch) sendReplies() {
	for i := 0; i < len(cb.replies); {
		n := 1
		for i+n < len(cb.replies) && cb.replies[i+n].call == cb.replies[i].call {
			n++
		}
		out := make([]SettleReply, n)
		for j := range out {
			out[j] = cb.replies[i+j].out
		}
		cb.replies[i].call.done(out)
		i += n
	}
	clear(cb.replies)
	cb.replies = cb.replies[:0]
}

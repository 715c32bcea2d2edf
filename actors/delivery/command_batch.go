package delivery

import (
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// commandBatch is what one round of a session gathers before it lets go of its locks:
// settlements and grants to be enqueued together, so that they share an entry,
// and answers to be given. Worksets are pooled.
type commandBatch struct {
	d              *Service
	settles        []*settleOp
	grants         []*grantOp
	prefers        func(repo string) bool // lanes that are rather taken than others; nil: any
	picked         []pickedLane
	portions       []lease.Portion
	counts         []int
	shares         []lease.Share
	previews       []lanePreview
	averagePackets int // packets of a lane, times 16
	finished       []lease.Answer[settleTicket]
	replies        []queuedReply
	touched        []*openLease
	continued      []*openLease
}

// preferOwnRepos has the next lanes be picked for s.
func (cb *commandBatch) preferOwnRepos(s *session) {
	cb.prefers = nil
	if c := s.g.stickySessions(); c != nil {
		cb.prefers = func(repo string) bool { return c.owner(repo) == s }
	}
}

// takeLane takes a lane of a priority, if there is one: of the next few rather one that
// belongs to the session.
func (cb *commandBatch) takeLane(w *readyWindow, r repository.Rank) (*lease.Lane, bool) {
	if cb.prefers == nil {
		return w.Take(r)
	}
	return w.TakeFor(r, cb.prefers)
}

// packetsPerLane is about how many packets a lane had lately, so that no more lanes are
// taken than the credit will do for.
func (cb *commandBatch) packetsPerLane() int { return max(cb.averagePackets>>4, 1) }

type queuedReply struct {
	call *settleCall
	out  SettleReply
}

// addReply notes the answer to a settlement; nil: it took effect.
func (cb *commandBatch) addReply(t settleTicket, repo string, seq repository.Seq, why *refuse.Refusal) {
	cb.replies = append(cb.replies, queuedReply{t.call, SettleReply{Index: int(t.index), Repo: repo, Seq: seq, Refusal: why}})
}

// markDead adds to the replies from an index on that a packet became a dead letter.
func (cb *commandBatch) markDead(from int, seq repository.Seq) {
	for i := from; i < len(cb.replies); i++ {
		out := &cb.replies[i].out
		out.Dead = out.Seq == seq && out.Refusal == nil
	}
}

// replyFinished notes ws.answers: those that are over are refused with why, or as
// refusedOver; the others took effect.
func (cb *commandBatch) replyFinished(l *openLease, why *refuse.Refusal) {
	if why == nil {
		why = refusedAfterLeaseEnd
	}
	for _, a := range cb.finished {
		refusal := why
		if !a.Over {
			refusal = nil
		}
		cb.addReply(a.Ticket, l.repo, a.Seq, refusal)
	}
	clear(cb.finished)
}

// refuseFinished refuses all of ws.answers.
func (cb *commandBatch) refuseFinished(l *openLease, why *refuse.Refusal) {
	for _, a := range cb.finished {
		cb.addReply(a.Ticket, l.repo, a.Seq, why)
	}
	clear(cb.finished)
}

// submit enqueues what was gathered, gives the answers, and hands ws back. No lock
// may be held.
func (cb *commandBatch) submit() {
	for i, op := range cb.settles {
		cb.settles[i] = nil
		op.k.p.Settle(&op.cmd, op.onDone)
	}
	for i, op := range cb.grants {
		cb.grants[i] = nil
		op.k.p.Grant(&op.cmd, op.onDone)
	}
	cb.sendReplies()
	cb.prefers = nil
	clear(cb.picked)
	clear(cb.touched)
	clear(cb.continued)
	cb.settles, cb.grants, cb.picked = cb.settles[:0], cb.grants[:0], cb.picked[:0]
	cb.touched, cb.continued = cb.touched[:0], cb.continued[:0]
	cb.d.batchPool.Put(cb)
}

// sendReplies gives the answers, those of one call together as far as they stand together.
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

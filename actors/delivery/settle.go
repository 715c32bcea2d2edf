package delivery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

// settleCall is one call of Settle; ticket is one of its settlements.
type settleCall struct{ done func([]SettleReply) }

type settleTicket struct {
	call  *settleCall
	index int32
}

// Settle ends deliveries of a group, whichever session they were made to, and
// returns an outcome for each. A settlement waits for those of earlier packets of its
// lease, since a worker may settle from several threads. After the service's SettleWait
// it is answered UNAVAILABLE, and still takes effect with them. It also returns when ctx ends.
func (d *Service) Settle(ctx context.Context, group string, list []Settlement) ([]SettleReply, error) {
	g, err := d.activeGroup(group)
	if err != nil {
		return nil, err
	}
	answers := make(chan []SettleReply, len(list))
	g.settle(nil, list, func(part []SettleReply) { answers <- part })
	out := make([]SettleReply, len(list))
	for i := range list {
		out[i] = SettleReply{Index: i, Repo: list[i].Repo, Seq: list[i].Seq, Refusal: refusedSettleTimeout}
	}
	timer := time.NewTimer(d.cfg.SettleWait)
	defer timer.Stop()
	for n := 0; n < len(list); {
		select {
		case part := <-answers:
			for _, x := range part {
				out[x.Index] = x
			}
			n += len(part)
		case <-timer.C:
			return g.explainTimeouts(list, out), nil
		case <-d.stopping:
			return nil, refuse.Stopping
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return out, nil
}

// explainTimeouts returns out, in which each unanswered settlement of list that waits for an earlier packet names that packet.
func (g *consumerGroup) explainTimeouts(list []Settlement, out []SettleReply) []SettleReply {
	for i := range list {
		if out[i].Refusal != refusedSettleTimeout {
			continue
		}
		if seq := g.firstUnsettled(&list[i]); seq != 0 {
			out[i].Refusal = &refuse.Refusal{
				Code: refuse.CodeUnavailable, Field: "sequence", RetryAfter: time.Second, Expected: seq,
				Message: fmt.Sprintf("packet %d of this lease is not settled yet, and %d takes effect only after it: settle %[1]d, then send this settlement again to confirm it",
					seq, list[i].Seq),
			}
		}
	}
	return out
}

// firstUnsettled is the number of the first packet that has to be settled before x takes effect; 0 if there is none.
func (g *consumerGroup) firstUnsettled(x *Settlement) uint64 {
	l, _ := g.d.leaderOf(x.Repo).findLease(g.id, x.Repo)
	if l == nil || l.token != x.Token {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.batch.UnsettledBefore(x.Seq))
}

// settle takes settlements of the group from whoever shows the right tokens: s,
// or nobody's session in particular. Those that end leases and the grants that
// the freed credit allows are enqueued together.
func (g *consumerGroup) settle(s *session, list []Settlement, done func([]SettleReply)) {
	call := &settleCall{done: done}
	cb := g.d.newBatch()
	if s != nil {
		s.markAlive()
	}
	for i := range list {
		x := &list[i]
		t := settleTicket{call, int32(i)}
		if refusal := x.check(); refusal != nil {
			cb.addReply(t, x.Repo, x.Seq, refusal)
			continue
		}
		g.settleOne(cb, s, x, t)
	}
	var filled *session
	for i, l := range cb.touched {
		if i > 0 && l == cb.touched[i-1] {
			continue
		}
		l.mu.Lock()
		l.advance(cb)
		again := l.laneHasMore && l.batch.Ends()
		l.mu.Unlock()
		if again {
			cb.continued = append(cb.continued, l)
		}
		if l.s != filled {
			filled = l.s
			filled.requestGrants(cb)
		}
	}
	for _, l := range cb.continued {
		l.s.continueLane(cb, l)
	}
	cb.submit()
}

// settleOne gives one settlement to its lease's batch.
func (g *consumerGroup) settleOne(cb *commandBatch, s *session, x *Settlement, t settleTicket) {
	pl := g.d.leaderOf(x.Repo)
	var l *openLease
	if n := len(cb.touched); n > 0 && cb.touched[n-1].repo == x.Repo && cb.touched[n-1].token == x.Token {
		l = cb.touched[n-1] // the packets of a lease come together
	} else {
		var serving bool
		if l, serving = pl.findLease(g.id, x.Repo); !serving {
			cb.addReply(t, x.Repo, x.Seq, pl.notServingRefusal())
			return
		}
	}
	if l == nil || l.token != x.Token {
		g.settleLate(cb, s, pl, x, t)
		return
	}
	result := x.Result
	if len(result) > 0 {
		l.mu.Lock()
		ref, held := l.batch.Ref(x.Seq)
		l.mu.Unlock()
		if held {
			result = pl.encodeResult(ref, result)
		}
	}
	why := lease.Why{Text: []byte(x.Error), AfterMs: uint64(x.RetryAfterMs), Uncharged: x.Uncharged && pl.supportsUncharged()}
	l.mu.Lock()
	unseen := 0 // packets that a failure keeps from being handed out
	if x.Outcome != OutcomeDone {
		unseen = l.batch.Pending()
	}
	verdict, freed := l.batch.Settle(x.Seq, lease.Outcome(x.Outcome), why, result, t)
	if unseen > 0 {
		unseen -= l.batch.Pending()
	}
	l.mu.Unlock()
	if freed > 0 {
		if s == nil { // a call of its own, by whoever shows the token
			l.s.markHeard()
		}
		l.s.mu.Lock()
		l.s.credit.Alive()
		l.s.credit.Release(freed)
		l.s.refundAsk(l.requester, unseen)
		l.s.mu.Unlock()
	}
	switch verdict {
	case lease.Taken:
		cb.touched = append(cb.touched, l)
	case lease.Repeated:
		cb.addReply(t, x.Repo, x.Seq, nil)
	case lease.Conflict:
		cb.addReply(t, x.Repo, x.Seq, refusedConflict)
	case lease.Foreign:
		cb.addReply(t, x.Repo, x.Seq, refusedNotInLease)
	case lease.Over:
		cb.addReply(t, x.Repo, x.Seq, refusedAfterLeaseEnd)
	}
}

// encodeResult makes what a settlement carries of a result: with the packet's id and kind, which
// Apply goes by and does not see. It may read the packet from the disk. Where that fails
// the result is kept without them: to refuse it would have the packet run again.
func (pl *partitionLeader) encodeResult(ref repository.Ref, result []byte) []byte {
	var x repository.Left
	var packet wire.Packet
	raw, err := pl.p.Payload(ref, nil)
	if err == nil {
		err = packet.Parse(raw)
	}
	if err == nil {
		x.Kind, x.ID, x.ContentCRC = packet.Kind, packet.ID, packet.CRC
	} else if !errors.Is(err, applied.ErrGone) {
		pl.d.log.Error("read settled packet", "partition", pl.p.ID(), "error", err)
	}
	x.Data, x.Packed = pl.d.compressor.Compress(result)
	return x.Append(make([]byte, 0, len(x.Data)+len(x.Kind)+len(x.ID)+16))
}

// supportsUncharged says whether the partition knows uncharged settlements.
func (pl *partitionLeader) supportsUncharged() (yes bool) {
	err := pl.p.View(func(m *repository.Machine) error {
		yes = m.KnowsUncharged()
		return nil
	})
	return err == nil && yes
}

// settleLate is for a token that is no open lease's: only Apply knows whether it
// says again what ended the lease, which is fine, or is stale.
func (g *consumerGroup) settleLate(cb *commandBatch, s *session, pl *partitionLeader, x *Settlement, t settleTicket) {
	live, buried := false, false
	err := pl.p.View(func(m *repository.Machine) error {
		info, err := m.Lane(g.id, nocopy.Bytes(x.Repo))
		live = info.Token == x.Token
		if err == nil && (x.Outcome == OutcomeRetry || x.Outcome == OutcomeDead) {
			_, buried, err = m.Dead(g.id, nocopy.Bytes(x.Repo), x.Seq)
		}
		return err
	})
	switch {
	case err != nil:
		pl.d.log.Error("look up lease", "partition", pl.p.ID(), "repository", x.Repo, "error", err)
		cb.addReply(t, x.Repo, x.Seq, refuse.StateUnreadable)
		return
	case live: // granted, and not known here yet: its packets may not be settled out of their order
		cb.addReply(t, x.Repo, x.Seq, refuse.Loading)
		return
	}
	op := g.d.newSettleOp()
	op.s, op.k, op.lateTicket, op.repo, op.seq, op.alreadyDead = s, pl, t, x.Repo, x.Seq, buried
	op.cmd = repository.Settle{Group: g.id, Repo: nocopy.Bytes(x.Repo), Token: x.Token}
	switch x.Outcome {
	case OutcomeDone:
		op.cmd.Through = x.Seq
	case OutcomeRetry:
		op.cmd.Kind, op.cmd.Failed = repository.SettleRetry, x.Seq
	case OutcomeDead:
		op.cmd.Kind, op.cmd.Failed = repository.SettleDead, x.Seq
	case OutcomeRelease:
		op.cmd.Kind = repository.SettleRelease
	}
	if s != nil {
		s.refs.Add(1)
	}
	cb.settles = append(cb.settles, op)
}

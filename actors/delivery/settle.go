package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// settleCall is one call of Settle. A settleTicket identifies one of its settlements.
type settleCall struct {
	from *Connection // nil for Service.Settle
	done func([]SettleReply)
}

type settleTicket struct {
	call  *settleCall
	index int32
}

// Settle settles deliveries of a group, whichever session holds them, and returns a reply for each.
// A settlement that cannot go ahead (settle_ahead.go) waits for those of earlier packets in
// its lease. After Config.SettleWait it is answered UNAVAILABLE, but still takes effect after them.
// Settle also returns when ctx ends.
func (d *Service) Settle(ctx context.Context, group string, list []Settlement) ([]SettleReply, error) {
	g, err := d.activeGroup(group)
	if err != nil {
		return nil, err
	}
	parts := make(chan []SettleReply, len(list))
	g.settle(nil, list, func(part []SettleReply) { parts <- part })
	out := make([]SettleReply, len(list))
	for i := range list {
		out[i] = SettleReply{Index: i, Repo: list[i].Repo, Seq: list[i].Seq, Refusal: refusedSettleTimeout}
	}
	timer := time.NewTimer(d.cfg.SettleWait)
	defer timer.Stop()
	if err := awaitReplies(ctx, d, parts, timer.C, out, func(x *SettleReply) int { return x.Index }); err != nil {
		return nil, err
	}
	return g.explainTimeouts(list, out), nil
}

// awaitReplies stores each reply at its index in the output slice, until all replies have arrived or the timeout fires.
func awaitReplies[R any](ctx context.Context, d *Service, parts <-chan []R, timeout <-chan time.Time, out []R, index func(*R) int) error {
	for n := 0; n < len(out); {
		select {
		case part := <-parts:
			for i := range part {
				out[index(&part[i])] = part[i]
			}
			n += len(part)
		case <-timeout:
			return nil
		case <-d.Stopping():
			return refuse.Stopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// explainTimeouts rewrites the reply of each timed-out settlement that waits for an earlier packet,
// so that it names that packet. It returns out.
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

// firstUnsettled returns the first packet that must be settled before x takes effect, or 0.
func (g *consumerGroup) firstUnsettled(x *Settlement) uint64 {
	l, _ := g.service.leaderOf(x.Repo).findLease(g.id, x.Repo)
	if l == nil || l.token != x.Token {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.batch.UnsettledBefore(x.Seq))
}

// settle processes settlements. The lease token alone authorises a settlement, so h may be nil. The
// settle commands are queued together with the grants that the freed credit allows.
func (g *consumerGroup) settle(h *Connection, list []Settlement, done func([]SettleReply)) {
	if g.cfg.Load().LateDone || slices.ContainsFunc(list, func(x Settlement) bool { return isInFIFOQueue(x.Repo) }) {
		done = g.retryingLate(list, done)
	}
	call := &settleCall{from: h, done: done}
	cb := g.service.newBatch()
	var s *session
	if h != nil {
		s = h.s
		s.markAlive()
	}
	for i := range list {
		x := &list[i]
		t := settleTicket{call, int32(i)}
		if refusal := x.check(); refusal != nil {
			g.noteRefused(s, x)
			cb.addReply(t, x.Repo, x.Seq, refusal)
			continue
		}
		g.settleOne(cb, s, x, t)
	}
	now := g.service.mono()
	for i, l := range cb.touched {
		if i > 0 && l == cb.touched[i-1] {
			continue
		}
		l.mu.Lock()
		l.timing.arrivals.add(now)
		if l.laneHasMore { // the next grant would otherwise wait for two more entries
			l.batch.Overtake()
		}
		l.advance(cb)
		more, completes := l.laneHasMore, l.batch.StepCompletesLease()
		l.mu.Unlock()
		if more {
			l.s.mu.Lock()
			l.s.offerGrowth(l)
			l.s.mu.Unlock()
		}
		if more && completes {
			cb.continued = append(cb.continued, l)
		}
	}
	var filled *session
	for _, l := range cb.touched {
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

// settleOne adds one settlement to its lease's batch.
func (g *consumerGroup) settleOne(cb *commandBatch, s *session, x *Settlement, t settleTicket) {
	pl := g.service.leaderOf(x.Repo)
	var l *openLease
	if n := len(cb.touched); n > 0 && cb.touched[n-1].repo == x.Repo && cb.touched[n-1].token == x.Token {
		l = cb.touched[n-1] // the settlements of a lease usually arrive together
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
	var extras *lease.Extras
	if x.HasEffects() || x.needsRoom() || x.Cost != nil || x.HoldGroup || x.HoldTenant || x.Paid {
		l.mu.Lock()
		packet, _ := l.batch.Packet(x.Seq)
		repeated, joined := l.batch.IsSettled(x.Seq), l.batch.JoinedBytes(x.Seq)
		var earlier []repository.PublishPacket
		if x.hasNextID() {
			earlier = l.batch.PendingNext()
		}
		l.mu.Unlock()
		resolved, more, refusal := pl.resolveExtras(g.cfg.Load(), x, packet, earlier, repeated)
		if joined > maxJoinedBytes {
			refusal = refusedJoined
		}
		if refusal != nil {
			g.noteRefused(s, x)
			cb.addReply(t, x.Repo, x.Seq, refusal)
			return
		}
		x, extras = resolved, more
	}
	result := x.Result
	if len(result) > 0 {
		l.mu.Lock()
		packet, held := l.batch.Packet(x.Seq)
		l.mu.Unlock()
		if held {
			result = pl.encodeResult(packet.Ref, result)
		}
	}
	why := lease.FailureDetail{Text: []byte(excerpt.Of(x.Error, maxStoredError)), AfterMs: uint64(x.RetryAfterMs), Uncharged: x.Uncharged || x.HoldGroup, Unstarted: x.Unstarted}
	l.mu.Lock()
	if h := t.call.from; x.Outcome == OutcomeRelease && x.Unstarted && h != nil && h.replaced.Load() { // see Connection.Settle
		l.mu.Unlock()
		cb.addReply(t, x.Repo, x.Seq, refusedReplaced)
		return
	}
	unseen := 0 // the credit that the queued packets use; after a failure, these packets are never delivered
	if x.Outcome != OutcomeDone {
		unseen = l.batch.QueuedCredit()
	}
	l.batch.AcceptLate(l.anyOrder && g.cfg.Load().LateDone)
	verdict, freed := l.batch.SettleWith(x.Seq, lease.SettleOutcome(x.Outcome), why, result, extras, l.mayGoAhead(s, x.Seq), t)
	if verdict == lease.Accepted && x.Outcome == OutcomeDone && x.Error == wire.MovedAsDead {
		l.movedAsDead = append(l.movedAsDead, x.Seq)
	}
	if unseen > 0 {
		unseen -= l.batch.QueuedCredit()
	}
	l.mu.Unlock()
	if freed > 0 || verdict == lease.Accepted { // an extra packet frees no credit
		if s == nil { // a call without a session also shows that the worker is alive
			l.s.recordMessageTime()
		}
		l.s.mu.Lock()
		l.s.credit.ReleaseExpired()
		l.s.credit.Release(freed)
		l.s.refundAsk(l.requester, unseen)
		l.s.mu.Unlock()
	}
	switch verdict {
	case lease.Accepted:
		cb.touched = append(cb.touched, l)
		if cfg := g.cfg.Load(); cfg.HasLimits() && x.Outcome == OutcomeDone && x.Cost == nil && cfg.Counts(repository.ResourceCost) {
			g.service.metrics.estimated.With(cfg.Name).Add(1)
		}
	case lease.Repeated:
		cb.addReply(t, x.Repo, x.Seq, nil)
	case lease.Conflict:
		cb.addReply(t, x.Repo, x.Seq, refusedConflict)
	case lease.NotInLease:
		cb.addReply(t, x.Repo, x.Seq, l.refuseUnknown(x))
	case lease.LeaseEnded:
		cb.addReply(t, x.Repo, x.Seq, refusedAfterLeaseEnd)
	}
}

// encodeResult encodes a result for the settle command. It adds the packet's id and kind, which
// Apply needs and cannot read, so it may read the packet from the disk. If that fails, the result
// is stored without them, because a refusal would make the packet run again.
func (pl *partitionLeader) encodeResult(ref repository.Ref, result []byte) []byte {
	var x repository.WorkerResult
	var packet wire.Packet
	raw, err := pl.readFields(ref)
	if err == nil {
		err = packet.Parse(raw)
	}
	if err == nil {
		x.Kind, x.ID, x.ContentCRC = packet.Kind, packet.ID, packet.CRC
		x.IDHasWindow, x.Origin = packet.IDWindowMs != 0, repository.OriginOf(&packet)
	} else if !errors.Is(err, applied.ErrGone) {
		pl.service.log.Error("read settled packet", "partition", pl.partition.ID(), "error", err)
	}
	x.Data, x.Compressed = pl.service.compressor.Compress(result)
	return x.Append(make([]byte, 0, len(x.Data)+len(x.Kind)+len(x.ID)+16))
}

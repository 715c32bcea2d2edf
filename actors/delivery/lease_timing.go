package delivery

import (
	"cmp"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// arrivals holds the monotonic arrival times of the first and the last settlement in one settle command (a step).
type arrivals struct{ first, last time.Duration }

func (a *arrivals) add(now time.Duration) { a.first, a.last = cmp.Or(a.first, now), now }

// take returns the arrival times for the settle command that is being proposed, and starts recording for the next command.
func (a *arrivals) take() arrivals {
	taken := arrivals{cmp.Or(a.first, a.last), a.last}
	a.first = 0
	return taken
}

// leaseTiming holds the data for measuring the stages of a lease's packets. openLease.mu guards it.
type leaseTiming struct {
	arrivals  arrivals      // the arrival times of the settlements that are not proposed yet
	busyUntil time.Duration // when the previous step's last settlement arrived; work on the next packet is assumed to start then
	traced    map[repository.Seq]*timing.Packet
}

// inheritedTraceparent returns the settled packet's traceparent, for the packets that the settlement publishes, or "" if tracing is off.
func (d *Service) inheritedTraceparent(settled []byte) string {
	if d.cfg.Tracer == nil {
		return ""
	}
	var p wire.Packet
	_ = p.Parse(settled) // cannot fail, because a stored packet is valid
	return string(p.Traceparent)
}

// wallTime returns the wall-clock time. It reads the clock only once per batch.
func (cb *commandBatch) wallTime() time.Time {
	if cb.wall.IsZero() {
		cb.wall = time.Now()
	}
	return cb.wall
}

// SlowAttempts returns the slowest recent attempts of each selected group. The map's keys are the groups' stored names.
func (d *Service) SlowAttempts(selected func(id repository.GroupID, name string) bool) map[string][]timing.Attempt {
	byGroup, now := map[string][]timing.Attempt{}, time.Now()
	for _, g := range d.allGroups() {
		if name := g.cfg.Load().Name; selected(g.id, name) {
			if list := g.slowest.List(now); len(list) > 0 {
				byGroup[name] = list
			}
		}
	}
	return byGroup
}

// traceHandouts records the waiting time of each traced packet in the list.
func traceHandouts(tracer timing.Tracer, list []handout) {
	var p wire.Packet
	for i := range list {
		x, l := &list[i], list[i].l
		if x.err != nil || p.Parse(wire.OtherFields(x.payload)) != nil {
			continue
		}
		traced := tracer.Follow(&p)
		if traced == nil {
			continue
		}
		if v, err := wire.ParsePacked(x.payload); err == nil {
			traced.Bytes = v.ContentSize
		}
		l.mu.Lock()
		if l.timing.traced == nil {
			l.timing.traced = map[repository.Seq]*timing.Packet{}
		}
		l.timing.traced[x.item.Seq] = traced
		l.mu.Unlock()
		if !x.redelivered { // a redelivered packet's wait already ended at its first delivery
			span := l.span(timing.Wait, traced, &x.item)
			span.Start, span.End = l.waitingSince(&x.item), time.Now()
			tracer.Record(&span)
		}
	}
}

// waitingSince returns the time of a leased packet's last failure. If the packet has not failed, it returns the time at which the packet was stored.
func (l *openLease) waitingSince(it *lease.LeasedPacket) time.Time {
	since, _, _ := l.storedAt(it)
	if it.Seq != l.firstSeq { // only a lease's first packet can have failed
		return since
	}
	var lane repository.LaneDetail
	err := l.leader.partition.View(func(m *repository.View) (err error) {
		lane, err = m.LaneDetail(l.s.g.id, nocopy.Bytes(l.repo), m.LogTime())
		return err
	})
	if failed := time.UnixMilli(lane.Next.Failure.AtMs); err == nil && lane.Next.Seq == it.Seq && failed.After(since) {
		return failed
	}
	return since
}

// storedAt returns the time at which a packet was stored under its current sequence. It also returns the commit's duration, if this node knows it.
func (l *openLease) storedAt(it *lease.LeasedPacket) (at time.Time, took time.Duration, known bool) {
	if c, ok := l.leader.partition.Committed(it.Ref); ok && it.RedriveOf == 0 {
		return time.Unix(0, c.AtNs), c.Took, true
	}
	return time.UnixMilli(it.AcceptedMs), 0, false
}

func (l *openLease) attemptAt(it *lease.LeasedPacket) uint32 {
	if it.Seq == l.firstSeq {
		return l.attempt
	}
	return 1
}

func (l *openLease) span(stage timing.Stage, p *timing.Packet, it *lease.LeasedPacket) timing.Span {
	return timing.Span{
		Stage: stage, Packet: p, Partition: l.leader.partition.ID(), Repo: l.repo, Seq: it.Seq,
		Group: l.s.g.cfg.Load().Name, Worker: l.s.displayName(), Attempt: l.attemptAt(it), RedriveOf: it.RedriveOf,
	}
}

// timeSettled records the stage times of the packets that op has settled, using the monotonic clock. Only the first
// packet can be listed as slow, because it is the oldest and the others waited for it. The caller holds the lease's mu.
func (op *settleOp) timeSettled(cb *commandBatch, settled []lease.LeasedPacket, now time.Duration) {
	if len(settled) == 0 {
		return
	}
	l := op.l
	if op.arrivals.last == 0 { // no settlement arrived: the leader itself settled an unreadable packet
		op.arrivals.add(now)
	}
	op.noteIfSlow(cb.wallTime(), &settled[0], now)
	l.timing.busyUntil = op.arrivals.last
	if l.timing.traced == nil {
		return
	}
	end, arrived := time.Now(), op.arrivals.first
	for i := range settled {
		if p := l.timing.traced[settled[i].Seq]; p != nil {
			span := l.span(timing.Settle, p, &settled[i])
			span.Start, span.End, span.Outcome = end.Add(arrived-now), end, op.outcomeOf(&settled[i])
			cb.spans = append(cb.spans, span)
		}
		arrived = op.arrivals.last
	}
}

// timeExpired records the stage times of a packet whose attempt failed because its lease expired.
func (op *settleOp) timeExpired(cb *commandBatch, now time.Duration) {
	op.l.mu.Lock()
	defer op.l.mu.Unlock()
	if rest := op.l.batch.Unsettled(); len(rest) > 0 {
		op.timeSettled(cb, rest[:1], now)
	}
}

func (op *settleOp) noteIfSlow(wall time.Time, it *lease.LeasedPacket, now time.Duration) {
	l := op.l
	stored, commit, known := l.storedAt(it)
	age := wall.Sub(stored)
	if it.DeliveredAt == 0 || !l.s.g.slowest.Wants(commit+age, wall) { // DeliveredAt is 0 if an earlier leader delivered the packet
		return
	}
	began := max(it.DeliveredAt, l.timing.busyUntil)
	arrived := max(op.arrivals.first, began)
	l.s.g.slowest.Add(&timing.Attempt{
		Repo: l.repo, Seq: it.Seq, Number: l.attemptAt(it), Outcome: op.outcomeOf(it), Worker: l.s.displayName(), EndedAt: wall,
		Commit: commit, CommitKnown: known, Wait: max(age-(now-began), 0), Process: arrived - began, Settle: now - arrived,
	})
}

func (op *settleOp) outcomeOf(it *lease.LeasedPacket) timing.Outcome {
	switch {
	case !op.expire && it.Seq != op.cmd.Failed:
		return timing.Done
	case op.out.Dead:
		return timing.Dead
	case op.expire:
		return timing.Expired
	}
	return timing.Retry
}

// recordSpans passes the batch's spans to the tracer. They were collected while locks were held.
func (cb *commandBatch) recordSpans() {
	for i := range cb.spans {
		cb.service.cfg.Tracer.Record(&cb.spans[i])
	}
	clear(cb.spans)
	cb.spans, cb.wall = cb.spans[:0], time.Time{}
}

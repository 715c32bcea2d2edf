package actors

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// appendTraceparent appends the field CodePacket.traceparent.
func appendTraceparent(b []byte, traceparent string) []byte {
	return protowire.AppendString(protowire.AppendTag(b, 12, protowire.BytesType), traceparent)
}

// tracedPacket identifies one of an entry's packets that is being traced.
type tracedPacket struct {
	*timing.Packet
	at   int // the packet's index in entry.packets
	repo string
}

// trace is called before a packet is added to e. If the packet is traced, it is recorded in e.traced. If the packet
// starts a new trace, the result is an encoded traceparent field, which the caller must append to the packet.
func (e *entry) trace(tracer timing.Tracer, repo []byte, p *wire.Packet) (field []byte) {
	var x *timing.Packet
	if len(p.Traceparent) > 0 {
		x = tracer.Follow(p)
	} else if x = tracer.Begin(p); x != nil {
		field = appendTraceparent(nil, x.Traceparent)
	}
	if x != nil {
		e.traced = append(e.traced, tracedPacket{x, len(e.packets), string(repo)})
	}
	return field
}

// wallTime converts a recent time on the relay's clock to wall-clock time.
func (r *Relay) wallTime(t time.Duration) time.Time { return time.Now().Add(t - r.now()) }

// commitSpan returns the commit span of a packet in e. The arrival time is on the relay's clock.
func (e *entry) commitSpan(x *timing.Packet, repo string, arrived time.Duration) *timing.Span {
	end := e.partition.relay.wallTime(e.times.done)
	return &timing.Span{Stage: timing.Commit, Packet: x, Start: end.Add(arrived - e.times.done), End: end, Partition: e.partition.id, Repo: repo}
}

// traceNext records the commit span of a packet that was published by one of e's settlements.
func (e *entry) traceNext(tracer timing.Tracer, repo, raw []byte) {
	var p wire.Packet
	if p.Parse(raw) != nil {
		return
	}
	if x := tracer.Follow(&p); x != nil {
		tracer.Record(e.commitSpan(x, string(repo), e.times.filled))
	}
}

// tracePackets records a commit span for each traced packet in e, with its sequence or its refusal.
func (e *entry) tracePackets(failure intake.Failure, decided []repository.PublishResult) {
	for _, x := range e.traced {
		o, span := intake.Outcome{Failure: failure}, e.commitSpan(x.Packet, x.repo, e.packets[x.at].arrived)
		if failure == intake.Decided {
			o.Result = decided[x.at]
		}
		span.Seq, span.Duplicate = o.Result.Seq, o.Result.Code == repository.Duplicate
		if refusal := outcomeRefusal(&o, nil); refusal != nil {
			span.Refused = refusal.Code
		}
		e.partition.relay.cfg.Tracer.Record(span)
	}
}

// rememberCommit records how long the packets of an applied entry took to commit, on average. The parameter `now` is
// the time at which their receipts were sent, and sinceArrival holds the durations from arrival to receipt.
func (p *Partition) rememberCommit(e *entry, now time.Duration, sinceArrival *metric.Tally) {
	took := e.times.done - e.times.filled // this value is used if all the entry's packets were published by settlements
	if packets, total := sinceArrival.Total(); packets > 0 {
		took = total/time.Duration(packets) - (now - e.times.done)
	} else if len(e.settles) == 0 {
		return
	}
	p.commits.Add(e.applied.Index, timing.Committed{AtNs: p.relay.wallTime(e.times.done).UnixNano(), Took: took})
}

// Committed returns when a packet was committed, if this node led the partition then and still remembers it.
func (p *Partition) Committed(ref repository.Ref) (timing.Committed, bool) {
	return p.commits.Find(ref.Index)
}

package client

import (
	"cmp"
	"context"
	"time"
)

// PublishOutcome is the final outcome of publishing a packet.
type PublishOutcome string

// The values of [PublishOutcome].
const (
	// PublishAccepted means that the packet is stored.
	PublishAccepted PublishOutcome = "accepted"
	// PublishDuplicate means that the packet was already stored. See Receipt.Duplicate.
	PublishDuplicate PublishOutcome = "duplicate"
	// PublishFailed means that the packet is not stored.
	PublishFailed PublishOutcome = "failed"
	// PublishUnknown means that the packet may or may not be stored.
	PublishUnknown PublishOutcome = "unknown"
)

// PublishEvent describes the publishing of one packet, for Observer.OnPublished.
type PublishEvent struct {
	// Context is the caller's context, for its trace span and other values. It may have ended.
	Context context.Context
	// RepoID, PacketID, Kind and Traceparent are copied from the packet.
	RepoID, PacketID, Kind, Traceparent string
	// Bytes is the size of the content before the client compresses it.
	Bytes   int
	Outcome PublishOutcome
	// Sequence is the packet's number within its repository; 0 after an error.
	Sequence uint64
	Err      error
	// Start and Duration include the wait for space in the publish window and all retries. With
	// Call, the receipt arrives together with the result, or after 20 s.
	Start    time.Time
	Duration time.Duration
}

// openEvent is a PublishEvent whose outcome is not known yet.
type openEvent struct {
	PublishEvent
	endSpan func(PublishEvent) // nil if the client has no Tracer
}

// newPublishEvent starts a packet's event. The event is nil if the client has neither OnPublished nor a Tracer.
// The second result is the packet to send: p, or a copy with the Tracer's traceparent.
func (c *Client) newPublishEvent(ctx context.Context, p *Packet) (*openEvent, *Packet) {
	if c.cfg.observer.OnPublished == nil && c.cfg.tracer == nil {
		return nil, p
	}
	e := new(openEvent)
	if c.cfg.tracer != nil {
		traced := *p
		var traceparent string
		traceparent, e.endSpan = c.cfg.tracer.StartSend(ctx, &traced)
		traced.Traceparent = cmp.Or(p.Traceparent, traceparent)
		p = &traced
	}
	e.PublishEvent = PublishEvent{
		Context: ctx, RepoID: p.RepoID, PacketID: p.PacketID, Kind: p.Kind, Traceparent: p.Traceparent,
		Bytes: len(p.Content), Start: time.Now(),
	}
	return e, p
}

// reportPublished records the outcome in e, and passes e to the user's tracer and observer. e may be nil.
func (c *Client) reportPublished(e *openEvent, r Receipt, err error) {
	if e == nil {
		return
	}
	e.Sequence, e.Err, e.Duration = r.Sequence, err, time.Since(e.Start)
	switch {
	case err == nil && r.Duplicate:
		e.Outcome = PublishDuplicate
	case err == nil:
		e.Outcome = PublishAccepted
	case ErrorCode(err) == CodeUnknown:
		e.Outcome = PublishUnknown
	default:
		e.Outcome = PublishFailed
	}
	if e.endSpan != nil {
		e.endSpan(e.PublishEvent)
	}
	if f := c.cfg.observer.OnPublished; f != nil {
		f(e.PublishEvent)
	}
}

// withReport returns a callback that reports e and then calls done, which may be nil.
func (c *Client) withReport(e *openEvent, done func(Receipt, error)) func(Receipt, error) {
	return func(r Receipt, err error) {
		c.reportPublished(e, r, err)
		if done != nil {
			done(r, err)
		}
	}
}

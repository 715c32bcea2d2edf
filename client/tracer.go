package client

import (
	"cmp"
	"context"
)

// Tracer makes the spans of a trace; see [WithTracer]. Package client/tracing implements it with OpenTelemetry.
// Its methods are called concurrently, must not block, and must not change their arguments.
type Tracer interface {
	// StartSend is called for each packet that is given to Publish, PublishAsync, PublishBatch or Call. The returned
	// traceparent is sent unless the packet already has a traceparent. The end function is called once, with the outcome.
	StartSend(ctx context.Context, p *Packet) (traceparent string, end func(PublishEvent))
	// StartProcess is called before each call of a handler, and returns the handler's context. A non-empty
	// traceparent becomes [Delivery.ChildTraceparent] of the packets. The end function receives the handler's error.
	StartProcess(ctx context.Context, group, worker string, batch []*Delivery) (handlerCtx context.Context, traceparent string, end func(error))
}

// WithTracer traces the client's packets and handler calls. If the option is repeated, the last tracer is used.
func WithTracer(t Tracer) Option { return func(c *config) { c.tracer = t } }

// ChildTraceparent returns the traceparent that the handler should pass on, for example to a command that it starts. If the
// client has a [Tracer], the traceparent identifies the span of this attempt. Otherwise it equals Delivery.Traceparent.
func (d *Delivery) ChildTraceparent() string { return cmp.Or(d.processTraceparent, d.Traceparent) }

func (w *worker) callTraced(ctx context.Context, c *handlerCall, batch []*Delivery) (done int, err error) {
	ctx, traceparent, end := w.c.cfg.tracer.StartProcess(ctx, w.cfg.group, w.cfg.listedName(), batch)
	for _, d := range batch {
		d.processTraceparent = traceparent
	}
	err = errGoexit
	defer func() { end(err) }()
	return w.callWithFallback(ctx, c, batch)
}

package otlp

import (
	"context"
	"encoding/binary"
	"math/rand/v2"

	"go.opentelemetry.io/otel/trace"
)

// Begin returns the traceparent of a new trace, or "". It begins a trace only while the export queue is less than half full, to leave room
// for the spans of traces that have already begun. Under overload there are then fewer traces, but they are complete.
func (e *Exporter) Begin() string {
	span := e.sample(context.Background())
	if !span.IsSampled() || !e.hasRoom((e.queueSize+1)/2) {
		return ""
	}
	return "00-" + span.TraceID().String() + "-" + span.SpanID().String() + "-01"
}

// HasRoom reports whether the queue can take another span. If not, it counts a dropped span.
func (e *Exporter) HasRoom() bool { return e.hasRoom(e.queueSize) }

// AsRoot returns a context in which the next span has no parent, and gets the ids of the span in ctx.
func AsRoot(ctx context.Context) context.Context {
	return context.WithValue(context.Background(), rootKey{}, trace.SpanContextFromContext(ctx))
}

// Samples reports whether the children of the span in parent are exported.
func (e *Exporter) Samples(parent context.Context) bool { return e.sample(parent).IsSampled() }

// sample starts a span to ask the provider's sampler, which the SDK does not expose.
func (e *Exporter) sample(parent context.Context) trace.SpanContext {
	_, span := e.sampling.Start(parent, "")
	return span.SpanContext()
}

// hasRoom reports whether the number of queued spans is below the limit. If not, it counts a dropped span.
func (e *Exporter) hasRoom(limit int) bool {
	if e.queued.Load() < int64(limit) {
		return true
	}
	e.queueFull.Inc()
	return false
}

// rootKey is the context key for the trace id and span id that a root span must use. The packet's traceparent already has these ids.
type rootKey struct{}

// idGenerator implements sdktrace.IDGenerator.
type idGenerator struct{}

// NewIDs implements sdktrace.IDGenerator.
func (idGenerator) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	if root, ok := ctx.Value(rootKey{}).(trace.SpanContext); ok {
		return root.TraceID(), root.SpanID()
	}
	return newTraceID(), newSpanID()
}

// NewSpanID implements sdktrace.IDGenerator.
func (idGenerator) NewSpanID(context.Context, trace.TraceID) trace.SpanID { return newSpanID() }

func newTraceID() (id trace.TraceID) {
	high, low := newSpanID(), newSpanID()
	copy(id[copy(id[:], high[:]):], low[:])
	return id
}

func newSpanID() (id trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], max(rand.Uint64(), 1)) // a span id must not be 0
	return id
}

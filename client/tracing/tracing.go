// Package tracing traces a client with OpenTelemetry. It is a separate package, so that only programs that import it
// depend on OpenTelemetry.
//
//	c, err := client.Dial(ctx, addr, tracing.Option(nil))
//
// Each published packet gets a span "send", whose context travels in the packet's Traceparent. Each call of a handler
// gets a span "process GROUP". This span is stored in the handler's context, and its parent is the span in the packet's
// Traceparent. A call with several packets begins a trace of its own, with a link to each packet's trace.
// docs/operate/tracing.md has the attributes, and the spans that the nodes add.
package tracing

import (
	"cmp"
	"context"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/excerpt"
)

const (
	idKey       = attribute.Key("messaging.message.id")
	sequenceKey = attribute.Key("messaging.waystation.sequence")
	// maxTextBytes limits the length of each string that is recorded in a span.
	maxTextBytes = 1 << 10
)

// Option returns a client option that creates spans with the given provider. If the provider is nil, the global provider is used.
func Option(provider trace.TracerProvider) client.Option {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return client.WithTracer(tracer{provider.Tracer("github.com/waystation/waystation/client/tracing")})
}

type tracer struct{ spans trace.Tracer }

// StartSend implements client.Tracer.
func (t tracer) StartSend(ctx context.Context, p *client.Packet) (traceparent string, end func(client.PublishEvent)) {
	opts := []trace.SpanStartOption{operation("send", p.RepoID), packet(p.PacketID, p.Kind, len(p.Content)), trace.WithSpanKind(trace.SpanKindProducer)}
	if p.Traceparent != "" { // the packet keeps its own traceparent, so this is a client span and not a producer span
		opts = append(opts, trace.WithSpanKind(trace.SpanKindClient))
	}
	if own := parse(p.Traceparent); own.IsValid() {
		opts = append(opts, trace.WithLinks(trace.Link{SpanContext: own}))
		if !trace.SpanContextFromContext(ctx).IsValid() {
			ctx = trace.ContextWithRemoteSpanContext(ctx, own)
		}
	}
	ctx, span := t.spans.Start(ctx, "send", opts...)
	return format(ctx), func(e client.PublishEvent) {
		if e.Err != nil {
			fail(span, strings.ToLower(cmp.Or(client.ErrorCode(e.Err), string(e.Outcome))), e.Err)
		} else {
			span.SetAttributes(sequenceKey.Int64(int64(e.Sequence)))
		}
		if e.Outcome == client.PublishDuplicate {
			span.SetAttributes(attribute.Bool("messaging.waystation.duplicate", true))
		}
		span.End()
	}
}

// StartProcess implements client.Tracer.
func (t tracer) StartProcess(ctx context.Context, group, worker string, batch []*client.Delivery) (_ context.Context, traceparent string, end func(error)) {
	d := batch[0]
	opts := []trace.SpanStartOption{
		operation("process", d.RepoID), trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(links(ctx, batch)...),
		trace.WithAttributes(attribute.String("messaging.consumer.group.name", group), attribute.String("messaging.client.id", worker)),
	}
	var parent trace.SpanContext // without a valid parent, the span starts a new trace
	if len(batch) == 1 {
		parent = parse(d.Traceparent)
		opts = append(opts, packet(d.PacketID, d.Kind, len(d.Content)),
			trace.WithAttributes(sequenceKey.Int64(int64(d.Sequence)), attribute.Int("messaging.waystation.attempt", int(d.Attempt))))
	} else {
		opts = append(opts, trace.WithAttributes(attribute.Int("messaging.batch.message_count", len(batch))))
	}
	ctx, span := t.spans.Start(trace.ContextWithRemoteSpanContext(ctx, parent), "process "+group, opts...)
	if len(batch) == 1 { // for a larger batch, each packet's follow-up work stays in that packet's own trace
		traceparent = format(ctx)
	}
	return ctx, traceparent, func(err error) {
		if client.IsDead(err) {
			fail(span, "dead", err)
		} else if err != nil {
			fail(span, "retry", err)
		}
		span.End()
	}
}

// links returns span links to the traces of the batch's packets, and to the span in which Work was called.
func links(ctx context.Context, batch []*client.Delivery) (list []trace.Link) {
	for _, d := range batch {
		link := trace.Link{SpanContext: parse(d.Traceparent), Attributes: []attribute.KeyValue{sequenceKey.Int64(int64(d.Sequence))}}
		if d.PacketID != "" {
			link.Attributes = append(link.Attributes, idKey.String(d.PacketID))
		}
		if link.SpanContext.IsValid() {
			list = append(list, link)
		}
	}
	if ambient := trace.LinkFromContext(ctx); ambient.SpanContext.IsValid() {
		list = append(list, ambient)
	}
	return list
}

func operation(name, repo string) trace.SpanStartOption {
	return trace.WithAttributes(attribute.String("messaging.system", "waystation"), attribute.String("messaging.destination.name", text(repo)),
		attribute.String("messaging.operation.name", name), attribute.String("messaging.operation.type", name))
}

func packet(id, kind string, bytes int) trace.SpanStartOption {
	list := []attribute.KeyValue{attribute.Int("messaging.message.body.size", bytes)}
	if id != "" {
		list = append(list, idKey.String(text(id)))
	}
	if kind != "" {
		list = append(list, attribute.String("messaging.waystation.kind", text(kind)))
	}
	return trace.WithAttributes(list...)
}

func fail(span trace.Span, errorType string, err error) {
	span.SetAttributes(attribute.String("error.type", errorType))
	span.SetStatus(codes.Error, text(err.Error()))
}

// text shortens s and makes it valid UTF-8, because one invalid string makes the export of a whole batch of spans fail.
func text(s string) string { return excerpt.Of(s, maxTextBytes) }

// parse and format always use the W3C format, whatever the program's global propagator is. The
// nodes read no other format.
func parse(traceparent string) trace.SpanContext {
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": traceparent}))
}

func format(ctx context.Context) string {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier["traceparent"]
}

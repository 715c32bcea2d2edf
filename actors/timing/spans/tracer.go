// Package spans exports the stages of sampled packets as OpenTelemetry spans.
package spans

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/internal/otlp"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Tracer returns the tracer of a node, or nil if e is nil. number returns the number under which users know a partition.
func Tracer(e *otlp.Exporter, names namespace.Names, number func(partition.ID) int) timing.Tracer {
	if e == nil {
		return nil
	}
	return &tracer{e: e, spans: e.Provider().Tracer("github.com/waystation/waystation/node"), names: names, number: number}
}

// tracer records the spans of sampled packets. Each partition leader decides by itself whether a packet is sampled. All leaders decide
// alike, because the decision depends only on the packet's traceparent.
type tracer struct {
	e      *otlp.Exporter
	spans  trace.Tracer
	names  namespace.Names
	number func(partition.ID) int
}

func withParent(traceparent string) context.Context {
	return propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": traceparent})
}

func traced(p *wire.Packet, traceparent string, begun bool) *timing.Packet {
	return &timing.Packet{Traceparent: traceparent, Begun: begun, ID: string(p.ID), Kind: string(p.Kind), Bytes: len(p.Content)}
}

// Follow implements timing.Tracer.
func (t *tracer) Follow(p *wire.Packet) *timing.Packet {
	if len(p.Traceparent) == 0 {
		return nil
	}
	traceparent := string(p.Traceparent)
	parent := withParent(traceparent)
	if !trace.SpanContextFromContext(parent).TraceID().IsValid() || !t.e.Samples(parent) {
		return nil
	}
	return traced(p, traceparent, false)
}

// Begin implements timing.Tracer.
func (t *tracer) Begin(p *wire.Packet) *timing.Packet {
	if traceparent := t.e.Begin(); traceparent != "" {
		return traced(p, traceparent, true)
	}
	return nil
}

// Record implements timing.Tracer.
func (t *tracer) Record(s *timing.Span) {
	if !t.e.HasRoom() {
		return
	}
	ctx, name, kind := withParent(s.Packet.Traceparent), string(s.Stage), trace.SpanKindServer
	if s.Packet.Begun {
		ctx = otlp.AsRoot(ctx)
	}
	if s.Group != "" {
		name += " " + namespace.Plain(s.Group)
	}
	if s.Stage == timing.Wait {
		kind = trace.SpanKindInternal
	}
	start := s.Start
	if start.After(s.End) { // the start time may be from another node's clock
		start = s.End
	}
	_, span := t.spans.Start(ctx, name, trace.WithSpanKind(kind), trace.WithTimestamp(start), trace.WithAttributes(t.attributes(s)...))
	if failure := failureOf(s); failure != "" {
		span.SetAttributes(attribute.String("error.type", failure))
		span.SetStatus(codes.Error, "")
	}
	span.End(trace.WithTimestamp(s.End))
}

// failureOf returns a span's error.type, or "". The outcome "retry" does not count as an error, because the worker's span records that failure.
func failureOf(s *timing.Span) string {
	if s.Outcome == timing.Dead || s.Outcome == timing.Expired {
		return string(s.Outcome)
	}
	return strings.ToLower(s.Refused)
}

func (t *tracer) attributes(s *timing.Span) []attribute.KeyValue {
	ns, repo, _ := t.names.Split(s.Repo)
	operation := ""
	if s.Stage == timing.Settle { // OpenTelemetry's conventions define no operation type for the other stages
		operation = "settle"
	}
	return slices.DeleteFunc([]attribute.KeyValue{
		attribute.String("messaging.system", "waystation"),
		attribute.String("messaging.operation.name", string(s.Stage)),
		attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", repo),
		attribute.String("messaging.destination.partition.id", strconv.Itoa(t.number(s.Partition))),
		attribute.String("messaging.message.id", s.Packet.ID),
		attribute.Int("messaging.message.body.size", s.Packet.Bytes),
		attribute.String("messaging.consumer.group.name", namespace.Plain(s.Group)),
		attribute.String("messaging.client.id", s.Worker),
		attribute.String("messaging.waystation.namespace", ns),
		attribute.String("messaging.waystation.kind", s.Packet.Kind),
		attribute.Int64("messaging.waystation.sequence", int64(s.Seq)),
		attribute.Int64("messaging.waystation.attempt", int64(s.Attempt)),
		attribute.Int64("messaging.waystation.redrive_of", int64(s.RedriveOf)),
		attribute.String("messaging.waystation.outcome", string(s.Outcome)),
		attribute.Bool("messaging.waystation.duplicate", s.Duplicate),
	}, isZero)
}

func isZero(a attribute.KeyValue) bool {
	return a.Value == attribute.StringValue("") || a.Value == attribute.Int64Value(0) || a.Value == attribute.BoolValue(false)
}

package tracing_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/client/tracing"
	"github.com/waystation/waystation/internal/testkit"
)

const foreign = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

type traced struct {
	*client.Client
	spans  *tracetest.SpanRecorder
	tracer trace.Tracer
}

func start(t *testing.T) traced {
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	return traced{clienttest.New(t).Client(t, tracing.Option(provider)), spans, provider.Tracer("test")}
}

// tree returns one line for each ended span. In these lines, #N means the span on line N, and "foreign" means a span that is not listed.
func (c traced) tree() (lines []string) {
	ended := c.spans.Ended()
	name := func(x trace.SpanContext) string {
		if i := slices.IndexFunc(ended, func(s sdktrace.ReadOnlySpan) bool { return s.SpanContext().SpanID() == x.SpanID() }); i >= 0 {
			return fmt.Sprint("#", i)
		}
		return "foreign"
	}
	for _, s := range ended {
		line, attributes := fmt.Sprint(s.Name(), " ", s.SpanKind()), attribute.NewSet(s.Attributes()...)
		if s.Parent().IsValid() {
			line += " in " + name(s.Parent())
		}
		for _, link := range s.Links() {
			line += " link " + name(link.SpanContext)
		}
		for _, key := range []string{"waystation.sequence", "waystation.attempt", "waystation.duplicate", "batch.message_count"} {
			if v, ok := attributes.Value(attribute.Key("messaging." + key)); ok {
				line += fmt.Sprint(" ", key[strings.Index(key, ".")+1:], "=", v.AsInterface())
			}
		}
		if v, ok := attributes.Value("error.type"); ok {
			line += fmt.Sprint(" ", s.Status().Code, "=", v.AsString())
		}
		lines = append(lines, line)
	}
	return lines
}

func TestRetriesAndNextStepsStayInTheSendersTrace(t *testing.T) {
	c := start(t)
	ctx, request := c.tracer.Start(t.Context(), "request")
	request.End()
	p := &client.Packet{RepoID: "r"}
	testkit.Must(c.Publish(ctx, p))
	testkit.Equal(t, "the caller's packet", p.Traceparent, "")
	testkit.NoError(t, c.Work(t.Context(), "g", func(ctx context.Context, d *client.Delivery) error {
		switch {
		case d.Depth == 1:
			return client.Dead(errors.New("never"))
		case d.Attempt == 1:
			panic("not yet")
		}
		_, query := c.tracer.Start(ctx, "query")
		query.End()
		return d.Then(client.Packet{Kind: "next"})
	}, client.WithMaxPackets(3), client.WithRepos("*")))
	testkit.Equal(t, "spans", c.tree(), []string{
		"request internal",
		"send producer in #0 sequence=1",
		"process g consumer in #1 link #1 sequence=1 attempt=1 Error=retry",
		"query internal in #4",
		"process g consumer in #1 link #1 sequence=1 attempt=2",
		"process g consumer in #4 link #4 sequence=2 attempt=1 Error=dead",
	})
}

func TestEachWayToSendHasASpanForEachPacket(t *testing.T) {
	c, ctx := start(t), t.Context()
	testkit.NoError(t, c.PublishAsync(ctx, &client.Packet{RepoID: "r", PacketID: "a"}, nil))
	testkit.NoError(t, c.Flush(ctx))
	batch := []*client.Packet{{RepoID: "r", PacketID: "a"}, {RepoID: "r", Traceparent: foreign}}
	testkit.Must(c.PublishBatch(ctx, batch))
	testkit.Equal(t, "the caller's batch", batch[0].Traceparent, "")
	_, _ = c.Publish(ctx, &client.Packet{})
	_, _ = c.Call(ctx, &client.Packet{RepoID: "r"}, "missing")
	testkit.Equal(t, "spans", c.tree(), []string{
		"send producer sequence=1",
		"send producer sequence=1 duplicate=true",
		"send client in foreign link foreign sequence=2",
		"send producer Error=invalid_argument",
		"send producer Error=not_found",
	})
}

// An exporter cannot encode invalid UTF-8, and would drop the other spans of its batch too.
func TestARefusedPacketDoesNotSpoilItsSpan(t *testing.T) {
	c, bad := start(t), strings.Repeat("a\xff", 1<<10)
	_, _ = c.Publish(t.Context(), &client.Packet{RepoID: bad, PacketID: bad, Kind: bad})
	for _, a := range c.spans.Ended()[0].Attributes() {
		if text := a.Value.AsString(); !utf8.ValidString(text) || len(text) > 1<<10 {
			t.Errorf("%s: %.20q, %d bytes", a.Key, text, len(text))
		}
	}
}

func TestBatchLinksToItsPacketsWhoseNextStepsKeepTheirTraces(t *testing.T) {
	c := start(t)
	testkit.Must(c.PublishBatch(t.Context(), []*client.Packet{{RepoID: "r"}, {RepoID: "r", Traceparent: foreign}}))
	testkit.NoError(t, c.WorkBatch(t.Context(), "g", func(_ context.Context, batch []*client.Delivery) (int, error) {
		if batch[0].Depth == 0 {
			return len(batch), batch[len(batch)-1].Then(client.Packet{})
		}
		return len(batch), nil
	}, client.WithMaxPackets(3), client.WithRepos("*")))
	testkit.Equal(t, "spans", c.tree()[2:], []string{
		"process g consumer link #0 link foreign message_count=2",
		"process g consumer in foreign link foreign sequence=3 attempt=1",
	})
}

func TestWithoutAnSDKTheTraceIsStillPassedOn(t *testing.T) {
	c := clienttest.New(t).Client(t, tracing.Option(noop.NewTracerProvider()))
	testkit.Must(c.PublishBatch(t.Context(), []*client.Packet{{RepoID: "r"}, {RepoID: "r", Traceparent: foreign}}))
	var got []string
	testkit.NoError(t, c.Work(t.Context(), "g", func(_ context.Context, d *client.Delivery) error {
		got = append(got, d.ChildTraceparent())
		return nil
	}, client.WithMaxPackets(2), client.WithRepos("*")))
	testkit.Equal(t, "traceparents", got, []string{"", foreign})
}

func TestClientAloneDoesNotCompileOpenTelemetry(t *testing.T) {
	packages := string(testkit.Must(exec.CommandContext(t.Context(), "go", "list", "-deps", "..").Output()))
	testkit.Prints(t, "has gRPC, and OpenTelemetry", "true false", strings.Contains(packages, "grpc"), strings.Contains(packages, "opentelemetry"))
}

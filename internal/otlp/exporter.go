// Package otlp exports traces to an OpenTelemetry collector. It is used by nodes, and by the CLI commands that send or process
// packets. settings.go selects the collector, exporter.go queues and sends spans, and tracer.go makes a node's spans.
package otlp

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/waystation/waystation/internal/metric"
	"github.com/waystation/waystation/internal/version"
)

const (
	// flushTimeout is how long Close waits for the collector.
	flushTimeout = 2 * time.Second
	// warnEvery is the minimum time between two warnings about failed exports.
	warnEvery = time.Minute
)

// Config configures an Exporter. The Exporter also reads the process's OTEL_ environment variables.
type Config struct {
	Endpoint string // the value of --otlp-endpoint, which overrides the OTEL_ variables
	Service  string // the default value of the attribute service.name
	Instance string // the default value of the attribute service.instance.id; may be empty
	// If NoRetries is true, a batch is dropped after its first failed export, so that retries do not delay a command's exit.
	NoRetries bool
	Logger    *slog.Logger
	// Registerer registers the exporter's metrics, even if tracing is off. It may be nil.
	Registerer prometheus.Registerer
}

// Exporter sends spans in batches. Recording a span never waits for the collector. If the queue is full, the span is dropped and counted.
type Exporter struct {
	endpoint  string
	queueSize int
	sampling  trace.Tracer // its spans never end, so they are not exported
	logger    *slog.Logger
	provider  *sdktrace.TracerProvider
	queued    atomic.Int64 // the number of spans that wait for export

	flushing  context.Context // cancelled when Close stops waiting for the collector
	abandon   context.CancelFunc
	warnAfter map[string]time.Time // the earliest time to repeat each warning; used only by the exporting goroutine

	exported, queueFull, failed prometheus.Counter
}

// Open returns an Exporter, or nil if tracing is off. It does not connect to the collector. Invalid OTEL_
// variables cause only warnings. Open fails only if the metrics cannot be registered.
func Open(c Config) (*Exporter, error) {
	e := &Exporter{logger: c.Logger, warnAfter: map[string]time.Time{}}
	if err := e.registerMetrics(c.Registerer); err != nil {
		return nil, err
	}
	endpoint, err := collector(c.Endpoint)
	var wire *otlptrace.Exporter
	if endpoint != nil {
		logSDKErrors(c.Logger)
		wire, err = otlptrace.New(context.Background(), newClient(c, *endpoint))
	}
	if err != nil {
		c.Logger.Warn("no spans are exported", slog.Any("error", err), slog.String("remedy", "check the OTEL_ variables"))
	}
	if wire == nil {
		return nil, nil
	}
	e.endpoint = endpoint.String()
	e.flushing, e.abandon = context.WithCancel(context.Background())
	batches := sdktrace.NewBatchSpanProcessor(countingExporter{wire, e}, e.boundBatches)
	e.provider = sdktrace.NewTracerProvider(sdktrace.WithResource(describe(c)),
		sdktrace.WithIDGenerator(idGenerator{}), sdktrace.WithSpanProcessor(boundedQueue{batches, e}))
	e.sampling = e.provider.Tracer("sampling")
	c.Logger.Info("exporting traces", slog.String("endpoint", e.endpoint))
	return e, nil
}

// newClient passes the endpoint to the SDK only if it is the flag's.
func newClient(c Config, endpoint url.URL) otlptrace.Client {
	if strings.EqualFold(exporterVariable("PROTOCOL"), "grpc") {
		var options []otlptracegrpc.Option
		if c.NoRetries {
			options = append(options, otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig{}))
		}
		if c.Endpoint != "" {
			options = append(options, otlptracegrpc.WithEndpointURL(c.Endpoint))
		}
		return otlptracegrpc.NewClient(options...)
	}
	var options []otlptracehttp.Option
	if c.NoRetries {
		options = append(options, otlptracehttp.WithRetry(otlptracehttp.RetryConfig{}))
	}
	if c.Endpoint != "" {
		endpoint.Path = strings.TrimSuffix(strings.TrimSuffix(endpoint.Path, "/"), tracesPath) + tracesPath
		options = append(options, otlptracehttp.WithEndpointURL(endpoint.String()))
	}
	return otlptracehttp.NewClient(options...)
}

// describe returns the resource attributes of the process. The OTEL_ variables override the defaults in c.
func describe(c Config) *resource.Resource {
	defaults := []attribute.KeyValue{attribute.String("service.name", c.Service), attribute.String("service.version", version.String())}
	if c.Instance != "" {
		defaults = append(defaults, attribute.String("service.instance.id", c.Instance))
	}
	// After an error the valid attributes are still returned, and the provider reports that error itself.
	self, _ := resource.New(context.Background(), resource.WithAttributes(defaults...), resource.WithTelemetrySDK(), resource.WithFromEnv())
	return self
}

func (e *Exporter) registerMetrics(reg prometheus.Registerer) error {
	var set metric.Set
	e.exported = set.Counter("waystation_trace_spans_exported_total", "Spans that the collector has accepted.")
	dropped := set.Counters("waystation_trace_spans_dropped_total", "Spans that were given up, by reason: queue_full, export_failed.", "reason")
	e.queueFull, e.failed = dropped.WithLabelValues("queue_full"), dropped.WithLabelValues("export_failed")
	if reg == nil {
		return nil
	}
	return set.Register(reg)
}

// Provider returns a TracerProvider. The spans that are created through it are exported by e.
func (e *Exporter) Provider() trace.TracerProvider { return e.provider }

// Close exports the queued spans and stops e. It waits at most flushTimeout for the export. It does nothing if e is nil.
func (e *Exporter) Close() {
	if e == nil {
		return
	}
	defer e.abandon()
	defer time.AfterFunc(flushTimeout, e.abandon).Stop()
	// Pass no deadline: at a deadline, Shutdown would return but leave its goroutine running. The timer above aborts the export instead.
	if err := e.provider.Shutdown(context.Background()); err != nil {
		e.logger.Warn("stop exporting traces", slog.Any("error", err))
	}
}

// boundedQueue drops spans itself just before the SDK's queue is full, so that it can count them. The SDK would drop them silently.
type boundedQueue struct {
	sdktrace.SpanProcessor
	e *Exporter
}

// OnEnd implements sdktrace.SpanProcessor.
func (q boundedQueue) OnEnd(s sdktrace.ReadOnlySpan) {
	if q.e.queued.Add(1) > int64(q.e.queueSize) {
		q.e.queued.Add(-1)
		q.e.queueFull.Inc()
		return
	}
	q.SpanProcessor.OnEnd(s)
}

// countingExporter counts and logs the outcome of each export.
type countingExporter struct {
	sdktrace.SpanExporter
	e *Exporter
}

// ExportSpans implements sdktrace.SpanExporter.
func (c countingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e := c.e
	e.queued.Add(-int64(len(spans)))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.flushing, cancel)()
	err := c.SpanExporter.ExportSpans(ctx, spans)
	if err == nil {
		e.exported.Add(float64(len(spans)))
		return nil
	}
	rejected, message, remedy := len(spans), "spans were dropped, because the collector did not accept them",
		"check the collector and OTEL_EXPORTER_OTLP_PROTOCOL: port 4318 usually takes http/protobuf, and 4317 grpc"
	if n, ok := partlyRejected(err); ok {
		rejected, remedy = min(max(n, 0), len(spans)), "see the collector's message"
	} else if e.flushing.Err() != nil {
		err = fmt.Errorf("no answer within %v: %w", flushTimeout, err)
	}
	e.failed.Add(float64(rejected))
	e.exported.Add(float64(len(spans) - rejected))
	if rejected == 0 {
		message = "the collector accepted all spans, with a warning"
	}
	if now := time.Now(); now.After(e.warnAfter[message]) {
		e.warnAfter[message] = now.Add(warnEvery)
		//nolint:sloglint // the message is one of two constants
		e.logger.Warn(message, slog.String("endpoint", e.endpoint), slog.Any("error", err), slog.String("remedy", remedy))
	}
	return nil
}

// partlyRejected returns the number of rejected spans if err reports that the collector accepted only part of a batch.
// It parses the error's text, because the SDK does not export the error's type.
func partlyRejected(err error) (n int, ok bool) {
	text, ok := strings.CutPrefix(err.Error(), "traces export: OTLP partial success: ")
	_, scanErr := fmt.Sscanf(text[strings.LastIndexByte(text, '(')+1:], "%d spans rejected)", &n)
	return n, ok && scanErr == nil
}

package otlp

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr/funcr"
	"go.opentelemetry.io/otel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/waystation/waystation/internal/option"
)

// The SDK reads its own variables. This file reads only those that select an exporter, which the SDK leaves to its caller.

const (
	// maxQueue is the largest value allowed for OTEL_BSP_MAX_QUEUE_SIZE. Each queued span uses up to about 3 KiB.
	maxQueue   = 1 << 18
	tracesPath = "/v1/traces"
)

// exporterVariable returns the trace-specific variable of a setting if it is set, otherwise the general variable.
func exporterVariable(setting string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+setting), os.Getenv("OTEL_EXPORTER_OTLP_"+setting)))
}

// collector returns the collector's URL, or nil if tracing is off. flag is the value of --otlp-endpoint.
func collector(flag string) (*url.URL, error) {
	endpoint := cmp.Or(flag, exporterVariable("ENDPOINT"))
	exporters := cmp.Or(strings.ToLower(strings.ReplaceAll(os.Getenv("OTEL_TRACES_EXPORTER"), " ", "")), "otlp")
	switch {
	case endpoint == "" || exporters == "none" || strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true"):
		return nil, nil
	case !slices.Contains(strings.Split(exporters, ","), "otlp"):
		return nil, fmt.Errorf("OTEL_TRACES_EXPORTER is %s, but only otlp is supported: add that to the list, or set none", exporters)
	}
	u, err := option.ParseOTLPEndpoint(endpoint) // after a malformed URL, the SDK would send to its default address
	if err != nil {
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_ENDPOINT, or its form for traces, %w", err)
	}
	return u, nil
}

// logSDKErrors turns the SDK's errors into warnings. It omits the values that the SDK attaches, because a header may be a secret.
func logSDKErrors(logger *slog.Logger) {
	warn := func(text string) { logger.Warn("OpenTelemetry reports an error", slog.String("error", text)) }
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { warn(err.Error()) }))
	otel.SetLogger(funcr.New(func(_, text string) { warn(text) }, funcr.Options{RenderArgsHook: func([]any) []any { return nil }}))
}

// boundBatches corrects the values that the SDK has read and that would make it panic or spin. It records the queue's size.
func (e *Exporter) boundBatches(o *sdktrace.BatchSpanProcessorOptions) {
	if o.MaxQueueSize < 1 || o.MaxExportBatchSize < 1 {
		o.MaxQueueSize, o.MaxExportBatchSize = sdktrace.DefaultMaxQueueSize, sdktrace.DefaultMaxExportBatchSize
	}
	o.MaxQueueSize = min(o.MaxQueueSize, maxQueue)
	o.MaxExportBatchSize, o.BatchTimeout = min(o.MaxExportBatchSize, o.MaxQueueSize), max(o.BatchTimeout, time.Millisecond)
	e.queueSize = o.MaxQueueSize
}

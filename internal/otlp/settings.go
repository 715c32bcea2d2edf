package otlp

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/net/http/httpguts"

	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/pemfile"
)

// settings holds the OTEL_ variables that this package validates, because the SDK handles bad values poorly. The SDK
// ignores an unreadable certificate, prints a malformed header with its secret, and panics if the queue size is negative.
type settings struct {
	url             *url.URL // the URL to which traces are sent
	grpc            bool
	tls             *tls.Config // nil unless a variable names a PEM file
	sampler         sdktrace.Sampler
	queue, batch    int // the maximum numbers of spans in the queue and in a batch
	delay, deadline time.Duration
	timeout         time.Duration // the timeout of one export request
}

// maxQueue is the largest value allowed for OTEL_BSP_MAX_QUEUE_SIZE. Each queued span uses up to about 3 KiB.
const maxQueue = 1 << 18

// environment reads variables. An invalid value causes only a warning, because it may be meant for another program. The
// variable's default then applies, as the specification requires. If there is no default, tracing is off.
type environment struct {
	logger *slog.Logger
	failed bool
}

// readSettings reads the process's environment. endpoint is the value of --otlp-endpoint. ok is false if tracing is off.
func readSettings(endpoint string, logger *slog.Logger) (s settings, ok bool) {
	e := &environment{logger: logger}
	endpointName := exporterVariable("ENDPOINT")
	if endpoint == "" && variable(endpointName) == "" ||
		e.choice("OTEL_SDK_DISABLED", "false", "true") == "true" || !e.exportsOTLP() {
		return s, false
	}
	s.grpc = e.choice(exporterVariable("PROTOCOL"), "http/protobuf", "grpc") == "grpc"
	s.url = e.endpoint(endpoint, endpointName, s.grpc)
	e.choice(exporterVariable("COMPRESSION"), "none", "gzip")
	e.checkHeaders(exporterPrefix + "HEADERS")
	e.checkHeaders(tracesPrefix + "HEADERS")
	s.tls = e.certificates(s.url)
	s.sampler = e.sampler()
	s.queue = e.number("OTEL_BSP_MAX_QUEUE_SIZE", "spans", sdktrace.DefaultMaxQueueSize, 1, maxQueue)
	s.batch = min(e.number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "spans", sdktrace.DefaultMaxExportBatchSize, 1, maxQueue), s.queue)
	s.delay = e.duration("OTEL_BSP_SCHEDULE_DELAY", sdktrace.DefaultScheduleDelay, 1)
	s.deadline = e.duration("OTEL_BSP_EXPORT_TIMEOUT", sdktrace.DefaultExportTimeout, 0)
	s.timeout = e.duration(exporterVariable("TIMEOUT"), 10_000, 0)
	return s, !e.failed
}

const (
	exporterPrefix = "OTEL_EXPORTER_OTLP_"
	tracesPrefix   = exporterPrefix + "TRACES_"
	tracesPath     = "/v1/traces"
)

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// exporterVariable returns the name of a setting's variable: the trace-specific variable if it is set, otherwise the general variable.
func exporterVariable(setting string) string {
	if variable(tracesPrefix+setting) != "" {
		return tracesPrefix + setting
	}
	return exporterPrefix + setting
}

func (e *environment) fail(name, format string, args ...any) {
	e.failed = true
	e.logger.Warn(notExported, slog.String("error", name+": "+fmt.Sprintf(format, args...)))
}

func (e *environment) warn(name, using string, supported ...string) {
	e.logger.Warn("a variable has an unsupported value", slog.String("variable", name), slog.String("value", variable(name)),
		slog.String("supported", strings.Join(supported, ", ")), slog.String("using", using))
}

// choice returns a variable's value in lower case. The first choice is the default.
func (e *environment) choice(name string, choices ...string) string {
	value := cmp.Or(strings.ToLower(variable(name)), choices[0])
	if !slices.Contains(choices, value) {
		e.warn(name, choices[0], choices...)
		return choices[0]
	}
	return value
}

func (e *environment) number(name, unit string, byDefault, least, most int) int {
	n, err := strconv.Atoi(cmp.Or(variable(name), strconv.Itoa(byDefault)))
	if err != nil || n < least || n > most {
		e.warn(name, strconv.Itoa(byDefault), fmt.Sprintf("a whole number of %s from %d to %d", unit, least, most))
		return byDefault
	}
	return n
}

func (e *environment) duration(name string, defaultMs, leastMs int) time.Duration {
	return time.Duration(e.number(name, "milliseconds", defaultMs, leastMs, math.MaxInt32)) * time.Millisecond
}

// exportsOTLP reports whether OTEL_TRACES_EXPORTER allows OTLP. It returns false if that variable lists only other exporters.
func (e *environment) exportsOTLP() bool {
	const name = "OTEL_TRACES_EXPORTER"
	list := cmp.Or(strings.ToLower(strings.ReplaceAll(variable(name), " ", "")), "otlp")
	exports := slices.Contains(strings.Split(list, ","), "otlp")
	if !exports && list != "none" {
		e.fail(name, "is %s, but only otlp is supported: add that to the list, or set none", list)
	}
	return exports
}

// endpoint returns the URL to which traces are sent. Only the trace-specific variable contains the full path; the other sources are base URLs.
func (e *environment) endpoint(flag, name string, grpc bool) *url.URL {
	if flag != "" {
		name = "--otlp-endpoint"
	}
	u, err := option.ParseOTLPEndpoint(cmp.Or(flag, variable(name)))
	if err != nil {
		e.fail(name, "%v", err)
		return &url.URL{}
	}
	if !grpc && name != tracesPrefix+"ENDPOINT" && !strings.HasSuffix(u.Path, tracesPath) {
		u.Path = strings.TrimSuffix(u.Path, "/") + tracesPath
	}
	return u
}

// checkHeaders validates a variable that lists headers. It never logs the value, because headers may contain secrets.
func (e *environment) checkHeaders(name string) {
	if variable(name) == "" {
		return
	}
	for i, pair := range strings.Split(variable(name), ",") {
		key, encoded, found := strings.Cut(pair, "=")
		value, err := url.PathUnescape(encoded)
		if !found || err != nil || !httpguts.ValidHeaderFieldName(strings.TrimSpace(key)) || !httpguts.ValidHeaderFieldValue(value) {
			e.fail(name, "header %d is malformed: want NAME=VALUE pairs between commas, with %%2C for a comma and %%25 for a percent sign", i+1)
		}
	}
}

func (e *environment) certificates(endpoint *url.URL) *tls.Config {
	ca, cert := exporterVariable("CERTIFICATE"), exporterVariable("CLIENT_CERTIFICATE")
	key := strings.TrimSuffix(cert, "CERTIFICATE") + "KEY"
	for _, name := range []string{ca, cert} {
		if variable(name) != "" && endpoint.Scheme == "http" {
			e.fail(name, "is set, but the endpoint has no TLS: begin the endpoint with https://, or unset the variable")
		}
	}
	if variable(ca)+variable(cert)+variable(exporterVariable("CLIENT_KEY")) == "" {
		return nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if file := variable(ca); file != "" {
		list, err := pemfile.Certificates(file)
		if c.RootCAs = pemfile.Pool(list); err != nil {
			e.fail(ca, "%v", option.WithoutPath(err))
		}
	}
	if variable(cert)+variable(exporterVariable("CLIENT_KEY")) != "" {
		if pair, err := pemfile.KeyPair(variable(cert), variable(key)); err != nil {
			e.fail(cert, "%v: name a PEM file with a certificate, and in %s one with its key", err, key)
		} else {
			c.Certificates = []tls.Certificate{*pair}
		}
	}
	return c
}

func (e *environment) sampler() sdktrace.Sampler {
	name, parentBased := strings.CutPrefix(e.choice("OTEL_TRACES_SAMPLER",
		"parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio", "always_on", "always_off", "traceidratio"), "parentbased_")
	sampler := sdktrace.AlwaysSample()
	switch name {
	case "always_off":
		sampler = sdktrace.NeverSample()
	case "traceidratio":
		const arg = "OTEL_TRACES_SAMPLER_ARG"
		ratio, err := strconv.ParseFloat(cmp.Or(variable(arg), "1"), 64)
		if err != nil || !(ratio >= 0 && ratio <= 1) {
			e.warn(arg, "1", "a ratio from 0 to 1, such as 0.01")
			ratio = 1
		}
		sampler = sdktrace.TraceIDRatioBased(ratio)
	}
	if parentBased {
		return sdktrace.ParentBased(sampler)
	}
	return sampler
}

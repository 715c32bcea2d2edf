package otlp_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"

	"github.com/waystation/waystation/actors/timing"
	"github.com/waystation/waystation/actors/timing/spans"
	"github.com/waystation/waystation/internal/otlp"
	"github.com/waystation/waystation/internal/otlp/otlptest"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

const (
	sampled   = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-03" // the flags 03 mean "sampled" and "random id", as Python sends them
	unsampled = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
)

type opened struct {
	*otlp.Exporter
	err      error
	log      *testkit.Buffer
	registry *prometheus.Registry
}

// open clears all OTEL_ variables, sets the given variables, and opens an exporter. Each variable has the form
// NAME=VALUE. A leading _ in a name stands for OTEL_EXPORTER_OTLP_.
func open(t *testing.T, flag string, variables ...string) (x opened) {
	t.Helper()
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
			testkit.NoError(t, os.Unsetenv(name))
		}
	}
	for _, v := range variables {
		if v[0] == '_' {
			v = "OTEL_EXPORTER_OTLP" + v
		}
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	x.log, x.registry = new(testkit.Buffer), prometheus.NewRegistry()
	x.Exporter, x.err = otlp.Open(otlp.Config{
		Endpoint: flag, Service: "waystation", Instance: "n1", Logger: slog.New(slog.NewTextHandler(x.log, nil)), Registerer: x.registry,
	})
	t.Cleanup(x.Close)
	return x
}

func (x opened) record(n int) {
	tracer := spans.Tracer(x.Exporter, nil, partition.Layout{Initial: 8}.Number)
	for range n {
		tracer.Record(&timing.Span{Stage: timing.Commit, Packet: &timing.Packet{Traceparent: sampled}, Start: time.Now(), End: time.Now(), Repo: "r"})
	}
}

// counts returns the number of exported spans, and the number of dropped spans for each reason.
func (x opened) counts() map[string]int {
	out := map[string]int{}
	for _, family := range testkit.Must(x.registry.Gather()) {
		for _, m := range family.GetMetric() {
			name := "exported"
			for _, label := range m.GetLabel() {
				name = label.GetValue()
			}
			out[name] = int(m.GetCounter().GetValue())
		}
	}
	return out
}

func TestOffUnlessACollectorIsNamed(t *testing.T) {
	url := otlptest.Start(t).URL
	for _, x := range []opened{
		open(t, ""), open(t, "", "OTEL_BSP_MAX_QUEUE_SIZE=x", "_PROTOCOL=x"), open(t, url, "OTEL_SDK_DISABLED=TRUE"), open(t, "", "_ENDPOINT="+url, "OTEL_TRACES_EXPORTER=none"),
	} {
		testkit.Prints(t, "exporter, tracer, error and log", "<nil> <nil> <nil> true", x.Exporter, spans.Tracer(x.Exporter, nil, partition.Layout{Initial: 8}.Number), x.err, x.log.String() == "")
	}
}

func TestSpansReachTheEndpoint(t *testing.T) {
	c := otlptest.Start(t)
	for i, x := range []struct {
		flag, variables, path string
	}{
		{c.URL, "", "/v1/traces"},
		{c.URL + "/v1/traces", "", "/v1/traces"},
		{c.URL + "/flag/", "_TRACES_ENDPOINT=" + c.URL + "/variable", "/flag/v1/traces"},
		{"", "_ENDPOINT=" + c.URL + "/base OTEL_TRACES_EXPORTER=console,otlp", "/base/v1/traces"},
		{"", "_ENDPOINT=" + c.URL + "/base _TRACES_ENDPOINT=" + c.URL + "/whole", "/whole"},
		{"", "_ENDPOINT=" + c.URL + " _PROTOCOL=grpc", "/opentelemetry.proto.collector.trace.v1.TraceService/Export"},
		{c.URL, "_PROTOCOL=http/protobuf _TRACES_PROTOCOL=grpc", "/opentelemetry.proto.collector.trace.v1.TraceService/Export"},
	} {
		e := open(t, x.flag, strings.Fields(x.variables)...)
		testkit.NoError(t, e.err)
		e.record(1)
		e.Close()
		testkit.Prints(t, x.flag+" "+x.variables, fmt.Sprint(x.path, " ", i+1, " 1"), c.LastRequest().URL.Path, len(c.Spans()), e.counts()["exported"])
	}
}

func TestVariablesShapeTheRequest(t *testing.T) {
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		c, ca := otlptest.New(t), filepath.Join(t.TempDir(), "ca.pem")
		c.StartTLS()
		testkit.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate().Raw}), 0o600))
		e := open(t, c.URL, "_PROTOCOL="+protocol, "_CERTIFICATE="+ca, "_HEADERS=authorization=Bearer%20x", "_COMPRESSION=gzip",
			"OTEL_SERVICE_NAME=queue", "OTEL_RESOURCE_ATTRIBUTES=deployment.environment.name=test")
		testkit.NoError(t, e.err)
		e.record(1)
		e.Close()
		h, process := c.LastRequest().Header, c.Spans()[0].Process
		testkit.Prints(t, protocol, "Bearer x gzip queue n1 test", h.Get("Authorization"), h.Get("Content-Encoding")+h.Get("Grpc-Encoding"),
			process["service.name"], process["service.instance.id"], process["deployment.environment.name"])
	}
}

// Invalid OTEL_ variables must not prevent a node from starting, because they may be meant for another program.
func TestWrongVariablesTurnTracingOff(t *testing.T) {
	url := otlptest.Start(t).URL
	for variable, want := range map[string]string{
		"_ENDPOINT=127.0.0.1:4318":                    "is not the URL of a collector: want",
		"_TRACES_ENDPOINT=http://me:secret@127.0.0.1": "has a user",
		"_ENDPOINT=http://127.0.0.1:99999":            "has the port 99999",
		"OTEL_TRACES_EXPORTER=zipkin":                 "only otlp is supported",
	} {
		x := open(t, "", "_ENDPOINT="+url, variable)
		if log := x.log.String(); x.Exporter != nil || x.err != nil || !strings.Contains(log, want) || strings.Contains(log, "secret") {
			t.Errorf("%s: %v: %s", variable, x.err, log)
		}
	}
}

func TestWrongVariablesWithADefaultAreIgnored(t *testing.T) {
	url := otlptest.Start(t).URL
	for _, variable := range []string{
		"_PROTOCOL=http/json", "_COMPRESSION=zstd", "OTEL_TRACES_SAMPLER_ARG=10%", "OTEL_TRACES_SAMPLER=xray", "OTEL_SDK_DISABLED=1",
		"_TIMEOUT=1s", "OTEL_BSP_SCHEDULE_DELAY=5s", "OTEL_BSP_MAX_QUEUE_SIZE=-1", "OTEL_RESOURCE_ATTRIBUTES=prod",
		"OTEL_BSP_MAX_EXPORT_BATCH_SIZE=-1", "_HEADERS=a=b,secret", "_TRACES_HEADERS=a=secret%",
	} {
		x := open(t, url, "OTEL_TRACES_SAMPLER=traceidratio", variable)
		if x.Exporter == nil || strings.Contains(x.log.String(), "secret") {
			t.Errorf("%s: %v: %s", variable, x.err, x.log)
			continue
		}
		x.record(1)
		x.Close()
		testkit.Equal(t, "spans with "+variable, x.counts()["exported"], 1)
	}
}

func TestSamplers(t *testing.T) {
	url := otlptest.Start(t).URL
	for sampler, want := range map[string]string{ // each value says whether a packet is traced if its traceparent is sampled, unsampled, malformed or missing
		"parentbased_always_on":      "true false false true",
		"parentbased_always_off":     "true false false false",
		"parentbased_traceidratio 0": "true false false false",
		"always_on":                  "true true false true",
		"always_off":                 "false false false false",
		"traceidratio 0.6":           "true true false", // the test's trace id is sampled at ratios above 0.517
		"traceidratio 0.5":           "false false false",
	} {
		name, ratio, _ := strings.Cut(sampler, " ")
		tracer := spans.Tracer(open(t, url, "OTEL_TRACES_SAMPLER="+name, "OTEL_TRACES_SAMPLER_ARG="+ratio).Exporter, nil, partition.Layout{Initial: 8}.Number)
		follows := func(traceparent string) bool {
			return tracer.Follow(&wire.Packet{Traceparent: []byte(traceparent)}) != nil
		}
		if got := fmt.Sprint(follows(sampled), follows(unsampled), follows("00-x"), tracer.Begin(&wire.Packet{}) != nil); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", sampler, got, want)
		}
	}
}

// The collector never answers, and the exporter's timeouts are one hour. So the test hangs if recording a span or
// closing the exporter waits for the collector.
func TestSilentCollectorDelaysNothing(t *testing.T) {
	asked := make(chan struct{}, 100)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body is read
		asked <- struct{}{}
		<-r.Context().Done()
	}))
	defer silent.Close()
	e := open(t, silent.URL, "OTEL_BSP_MAX_QUEUE_SIZE=10", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=2", "_TIMEOUT=3600000", "OTEL_BSP_EXPORT_TIMEOUT=3600000", "OTEL_BSP_SCHEDULE_DELAY=3600000")
	e.record(2)
	<-asked
	e.record(100)
	testkit.Equal(t, "while it hangs", e.counts(), map[string]int{"exported": 0, "export_failed": 0, "queue_full": 90})
	testkit.Equal(t, "a full queue begins no trace", spans.Tracer(e.Exporter, nil, partition.Layout{Initial: 8}.Number).Begin(&wire.Packet{}), nil)
	e.Close()
	testkit.Equal(t, "after the end", e.counts(), map[string]int{"exported": 0, "export_failed": 12, "queue_full": 91})
	testkit.Equal(t, "warnings", strings.Count(e.log.String(), "spans were dropped"), 1)
	testkit.Equal(t, "the warning has the cause", strings.Contains(e.log.String(), "no answer within 2s"), true)
}

func TestOnlyRejectedSpansCountAsDropped(t *testing.T) {
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		for rejected, dropped := range map[int64]int{0: 0, 2: 2, 99: 5, -1: 0} {
			c := otlptest.New(t)
			c.Partial = &collectorpb.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: "old schema\n(3 spans rejected)"}
			c.Start()
			e := open(t, c.URL, "_PROTOCOL="+protocol, "OTEL_BSP_SCHEDULE_DELAY=3600000")
			e.record(5)
			e.Close()
			testkit.Equal(t, fmt.Sprint(protocol, " ", rejected), e.counts(), map[string]int{"exported": 5 - dropped, "export_failed": dropped, "queue_full": 0})
			if log := e.log.String(); !strings.Contains(log, "old schema") || strings.Contains(log, "dropped") != (dropped > 0) || strings.Contains(log, "4318 usually") {
				t.Errorf("%s, %d rejected: %s", protocol, rejected, log)
			}
		}
	}
}

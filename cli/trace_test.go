package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/otlp/otlptest"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

const scriptsTrace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

var printTraceparent = []string{"work", "--group", "g", "--repos", "*", "--max", "1", "--", "sh", "-c", `printf %s "$TRACEPARENT"`}

func TestCommandsPassATraceOnWithoutACollector(t *testing.T) {
	t.Setenv("TRACEPARENT", "")
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "typo") // a bad endpoint stops neither the node nor a command
	startLocalNode(t)
	for given, want := range map[string]string{scriptsTrace: scriptsTrace, strings.Repeat("x", 200): ""} {
		cliEnv(t, "x", map[string]string{"TRACEPARENT": given}, "send", "--repo", "r").says(t, exitOK)
		testkit.Equal(t, "the command's variable", cli(t, "", printTraceparent...).out, want)
	}
	cli(t, "x", "send", "--repo", "r").says(t, exitOK, "no spans are exported", "OTEL_EXPORTER_OTLP_ENDPOINT")
}

func TestCommandsDoNotWaitToRetryAnExport(t *testing.T) {
	startLocalNode(t)
	away := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer away.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", away.URL)
	for _, protocol := range []string{"http/protobuf", "grpc"} {
		t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
		if got := cli(t, "x", "send", "--repo", "r").err; !strings.Contains(got, "spans were dropped") || strings.Contains(got, "no answer within") {
			t.Errorf("%s: %s", protocol, got)
		}
	}
}

func TestCommandsExportTheirSpans(t *testing.T) {
	startLocalNode(t) // start the node before setting the OTEL_ variables, so that only the commands export spans
	c, header := otlptest.Start(t), make(chan string, 1)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.URL)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header <- r.Header.Get("Traceparent")
		_, _ = io.WriteString(w, "next")
	}))
	defer service.Close()
	mustRun(t, "x", "send", "--repo", "r")
	mustRun(t, "", "work", "--group", "g", "--repos", "*", "--max", "1", "--forward", service.URL, "--then-kind", "next")
	variable := cli(t, "", printTraceparent...).out

	var got []string
	parent := ""
	for _, s := range c.Spans() {
		testkit.Equal(t, "the parent of "+s.Name, s.Parent, parent)
		got, parent = append(got, s.Process["service.name"], s.Name, "00-"+s.Trace+"-"+s.ID+"-01"), s.ID
	}
	testkit.Equal(t, "spans", got, []string{"waystation-send", "send", got[2], "waystation-work", "process g", <-header, "waystation-work", "process g", variable})
}

func TestSlowCommand(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, `ListSlowPackets unanswered:"b" packets{group:"g" repo_id:"r" total_ms:61000.4 wait_ms:2.34 process_ms:150}`)
	cli(t, "", "slow", "--addr", n.Addr).says(t, exitOK, "1m1s   -       2.3ms  150ms", "no answer from: b")
}

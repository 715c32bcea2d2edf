package traces

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/tracing"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/testkit"
)

var (
	program = flag.String("program", "", "the waystation program")
	jaeger  = flag.String("jaeger", "", "Jaeger's all-in-one program")
	python  = flag.String("python", "", "a Python with the client and OpenTelemetry's SDK")
)

const patience, pause = 3 * time.Minute, 200 * time.Millisecond

func freeAddr() string { return testkit.Must(freeport.Addr()) }

// command returns a command that does not inherit the user's environment variables, so that it cannot connect to the user's own node or collector.
func command(t *testing.T, env []string, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = append(env, "HOME="+t.TempDir())
	return cmd
}

// background starts a server process, which runs until the test ends.
func background(t *testing.T, cmd *exec.Cmd) {
	var log testkit.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // an error is expected, because the end of the test kills the process
		if t.Failed() {
			t.Logf("%v:\n%s", cmd.Args, &log)
		}
	})
}

func getJSON(url string, into any) bool {
	resp, err := http.Get(url)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK && json.NewDecoder(resp.Body).Decode(into) == nil
}

func startJaeger(t *testing.T) (overHTTP, overGRPC, query string) {
	overHTTP, overGRPC, query = freeAddr(), freeAddr(), freeAddr()
	background(t, command(t, []string{"OTEL_TRACES_SAMPLER=always_off", "OTEL_EXPORTER_OTLP_ENDPOINT=http://" + overGRPC}, *jaeger,
		"--collector.otlp.http.host-port", overHTTP, "--collector.otlp.grpc.host-port", overGRPC, "--query.http-server.host-port", query,
		"--query.grpc-server.host-port", freeAddr(), "--collector.grpc-server.host-port", freeAddr(),
		"--collector.http-server.host-port", freeAddr(), "--admin.http.host-port", freeAddr()))
	testkit.Until(t, patience, pause, "Jaeger", func() bool { return getJSON("http://"+query+"/api/services", new(any)) })
	return "http://" + overHTTP, "http://" + overGRPC, "http://" + query
}

type node struct{ name, grpc, http string }

// startNodes starts a cluster that has three nodes and one partition. It returns the nodes that do not lead the partition.
func startNodes(t *testing.T, collector string) (followers []node) {
	var nodes []node
	gossip := []string{freeAddr(), freeAddr(), freeAddr()}
	for i := range gossip {
		n := node{fmt.Sprint("n", i+1), freeAddr(), freeAddr()}
		background(t, command(t, []string{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "OTEL_BSP_SCHEDULE_DELAY=100"}, *program,
			"--name", n.name, "--data-dir", t.TempDir(), "--listen", n.grpc, "--http", n.http, "--peer", freeAddr(), "--gossip", gossip[i],
			"--join", strings.Join(gossip, ","), "--bootstrap-expect", "3", "--partitions", "1", "--otlp-endpoint", collector))
		nodes = append(nodes, n)
	}
	var cluster struct {
		Update struct{ Safe bool }
		Nodes  []struct {
			Name    string
			Leaders int
		}
	}
	testkit.Until(t, patience, pause, "a cluster at rest", func() bool {
		return getJSON("http://"+nodes[0].http+"/v1/cluster", &cluster) && cluster.Update.Safe && len(cluster.Nodes) == 3
	})
	for _, x := range cluster.Nodes {
		if x.Leaders == 0 {
			followers = append(followers, nodes[slices.IndexFunc(nodes, func(n node) bool { return n.name == x.Name })])
		}
	}
	return followers
}

// The review function starts a worker that fails its first attempt. The second attempt publishes a next packet, which the worker also processes.
func review(t *testing.T, addr, collector string) {
	exporter := testkit.Must(otlptracehttp.New(t.Context(), otlptracehttp.WithEndpointURL(collector+"/v1/traces")))
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(resource.NewSchemaless(attribute.String("service.name", "go-worker"))))
	c := testkit.Must(client.Dial(t.Context(), addr, tracing.Option(provider)))
	defer c.Close()
	testkit.NoError(t, c.Work(t.Context(), "reviewers", func(_ context.Context, d *client.Delivery) error {
		switch {
		case d.Kind == "summary":
			return nil
		case d.Attempt == 1:
			return errors.New("the model is busy")
		}
		return d.Then(client.Packet{Kind: "summary"})
	}, client.WithMaxPackets(3), client.WithRepos("*")))
	testkit.NoError(t, provider.Shutdown(t.Context()))
}

type span struct {
	SpanID, OperationName, ProcessID string
	StartTime, Duration              int64 // microseconds
	References                       []struct{ SpanID string }
	Tags                             []struct {
		Key   string
		Value any
	}
}

type trace struct {
	Spans     []span
	Processes map[string]struct{ ServiceName string }
}

// draw formats the descendants of a span as a tree. It sorts siblings by end time, because the nodes know the end times exactly.
func (x *trace) draw(t *testing.T, parent, indent string) (text string) {
	for _, s := range slices.SortedFunc(slices.Values(x.Spans), func(a, b span) int { return cmp.Compare(a.StartTime+a.Duration, b.StartTime+b.Duration) }) {
		if len(s.References) == 0 && parent != "" || len(s.References) > 0 && s.References[0].SpanID != parent {
			continue
		}
		line := indent + x.Processes[s.ProcessID].ServiceName + ": " + s.OperationName
		for _, tag := range s.Tags {
			if tag.Key == "messaging.waystation.outcome" || tag.Key == "error.type" {
				line += fmt.Sprintf(" (%v)", tag.Value)
			}
		}
		t.Logf("%-60s %v", line, time.Duration(s.Duration)*time.Microsecond)
		text += line + "\n" + x.draw(t, s.SpanID, indent+"  ")
	}
	return text
}

const want = `python-sender: push
  python-sender: send
    waystation: commit
    waystation: wait reviewers
    go-worker: process reviewers (retry)
    waystation: settle reviewers (retry)
    waystation: wait reviewers
    go-worker: process reviewers
      waystation: commit
      waystation: wait reviewers
      go-worker: process reviewers
      waystation: settle reviewers (done)
    waystation: settle reviewers (done)
`

func TestOneTraceFromPythonThroughThreeNodesToGo(t *testing.T) {
	if *jaeger == "" {
		t.Skip("run make trace-test")
	}
	overHTTP, overGRPC, query := startJaeger(t)
	followers := startNodes(t, overGRPC)
	sender := command(t, []string{"OTEL_SERVICE_NAME=python-sender", "OTEL_EXPORTER_OTLP_ENDPOINT=" + overHTTP}, *python, "testdata/sender.py", followers[0].http)
	sender.Stderr = os.Stderr
	id := strings.TrimSpace(string(testkit.Must(sender.Output())))
	review(t, followers[1].grpc, overHTTP)

	var found struct{ Data []trace }
	testkit.Until(t, patience, pause, "all spans", func() bool {
		return getJSON(query+"/api/traces/"+id, &found) && len(found.Data[0].Spans) >= strings.Count(want, "\n")
	})
	testkit.Equal(t, "the trace", found.Data[0].draw(t, "", ""), want)
}

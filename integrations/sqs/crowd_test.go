package sqs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cli"
	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/protocol/externalscaler"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/nodetest"
	"github.com/waystation/waystation/storage/memfs"
)

// loopbackNode is a node with real ports, on the real clock.
type loopbackNode struct {
	grpc, http string
	client     *http.Client
}

func startOnLoopback(tb testing.TB, memory config.Bytes) *loopbackNode {
	cfg := config.Default()
	cfg.Name, cfg.Join, cfg.DataDir, cfg.MemoryLimit, cfg.Limits.DiskReserve = "test", "none", tb.TempDir(), memory, 0
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- nodetest.Run(ctx, cfg, io.Discard, slog.New(slog.DiscardHandler), nodetest.Hooks{Integrations: integrations.Served(), Disk: memfs.New(), HeapLimit: 2 << 30})
	}()
	n := &loopbackNode{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1 << 12}}}
	tb.Cleanup(func() {
		n.client.CloseIdleConnections()
		if stop(); <-ended != nil {
			tb.Error("the node has failed")
		}
	})
	for len(ended) == 0 && cadence.Sleep(ctx, 10*time.Millisecond) {
		if e, _ := local.ReadEndpoints(cfg.DataDir); e != nil {
			n.grpc, n.http = e.Addresses.GRPC, "http://"+e.Addresses.HTTP
			return n
		}
	}
	tb.Fatal("the node does not start")
	return nil
}

// do returns the answer, also as an error unless its status is 200.
func (n *loopbackNode) do(ctx context.Context, action string, in args) (string, error) {
	request := testkit.Must(http.NewRequestWithContext(ctx, http.MethodPost, n.http, bytes.NewReader(testkit.Must(json.Marshal(in)))))
	request.Header = http.Header{"X-Amz-Target": {"AmazonSQS." + action}, "Content-Type": {"application/x-amz-json-1.0"}}
	response, err := n.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", action, body)
	}
	return string(body), err
}

func TestLongPollsLeaveRoomForOtherRequests(t *testing.T) {
	n := startOnLoopback(t, 256*config.MiB) // its HTTP port has fewer than 700 connections
	ctx, stop := context.WithCancel(t.Context())
	var polls sync.WaitGroup
	defer polls.Wait()
	defer stop()
	for _, name := range []string{"idle", "busy"} {
		testkit.Must(n.do(ctx, "CreateQueue", args{"QueueName": name}))
	}
	// Each poll has a client of its own, which keeps its connection if the node lets it.
	newClient := func() *loopbackNode {
		c := &http.Client{Transport: &http.Transport{}}
		t.Cleanup(c.CloseIdleConnections)
		return &loopbackNode{http: n.http, client: c}
	}
	ended := make(chan error, 1<<12)
	for refused, began := 0, time.Now(); refused < 250; { // together with the waiting polls, these would fill the port
		if time.Since(began) > 3*time.Minute {
			t.Fatal("no poll was refused")
		}
		// Keep pace with the node, because polls that it has not read yet would fill the port too.
		testkit.Must(n.do(ctx, "GetQueueUrl", args{"QueueName": "idle"}))
		polls.Go(func() {
			var err error
			for c := newClient(); err == nil; {
				_, err = c.do(ctx, "ReceiveMessage", args{"QueueUrl": "idle", "WaitTimeSeconds": 20})
			}
			ended <- err
		})
		select {
		case err := <-ended:
			if refused++; !strings.Contains(err.Error(), "RequestThrottled") {
				t.Fatal(err)
			}
		case <-time.After(5 * time.Millisecond):
		}
	}
	testkit.Must(newClient().do(ctx, "SendMessage", args{"QueueUrl": "busy", "MessageBody": "arrives"}))
	got := testkit.Must(newClient().do(ctx, "ReceiveMessage", args{"QueueUrl": "busy", "WaitTimeSeconds": 20}))
	testkit.Equal(t, "a poll gets a message that is there", strings.Contains(got, "arrives"), true)
}

func TestIdleWorkersLeaveRoomForSenders(t *testing.T) {
	n := startOnLoopback(t, 256*config.MiB) // its gRPC port has 910 connections
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	connect := func() waystationv1.WaystationClient {
		conn := testkit.Must(grpc.NewClient(n.grpc, grpc.WithTransportCredentials(insecure.NewCredentials())))
		t.Cleanup(func() { _ = conn.Close() })
		return waystationv1.NewWaystationClient(conn)
	}
	publish := func() error {
		_, err := connect().Publish(ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: "r", Content: []byte("x")}}, grpc.WaitForReady(true))
		return err
	}
	testkit.Must(connect().CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: "idle", Settings: &waystationv1.GroupSettings{Repos: []string{"none"}}}))
	var refused atomic.Int64
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for i := range 1000 {
		api := connect()
		workers.Go(func() {
			stream, err := api.Work(ctx, grpc.WaitForReady(true))
			if err == nil {
				_ = stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "idle", Worker: fmt.Sprint(i), Credit: 1}}) // Recv has the error
			}
			for err == nil {
				_, err = stream.Recv()
			}
			if status.Code(err) == codes.ResourceExhausted {
				refused.Add(1)
			}
		})
	}
	for refused.Load() < 250 && ctx.Err() == nil { // together with the waiting workers, these would fill the port
		cadence.Sleep(ctx, 10*time.Millisecond)
	}
	testkit.NoError(t, publish())
}

// cpuShare returns the part of one core that the process uses while a function runs.
func cpuShare(run func()) float64 {
	used, began := host.CPUTime(), time.Now()
	run()
	return float64(host.CPUTime()-used) / float64(time.Since(began))
}

// BenchmarkOneQueueAmongMany reports the CPU time of the calls about one queue, alone and beside 2,000 queues. Each queue
// has a message in flight, and one that waits. The time includes the client. What the node uses without calls is subtracted.
func BenchmarkOneQueueAmongMany(b *testing.B) {
	n, ctx := startOnLoopback(b, config.GiB), b.Context()
	fill := func(names ...string) { // one step for all queues at a time, because each new queue makes the partitions rebuild an index at its next use
		for _, action := range []string{"CreateQueue", "SendMessageBatch", "ReceiveMessage"} {
			var next atomic.Int64
			var clients sync.WaitGroup
			for range 32 {
				clients.Go(func() {
					for i := next.Add(1); int(i) <= len(names); i = next.Add(1) {
						in := batch(names[i-1], "a", "b")
						in["QueueName"], in["VisibilityTimeout"], in["WaitTimeSeconds"] = names[i-1], 3600, 20
						testkit.Must(n.do(ctx, action, in))
					}
				})
			}
			clients.Wait()
		}
	}
	conn := testkit.Must(grpc.NewClient(n.grpc, grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close()
	trigger := &externalscaler.ScaledObjectRef{ScalerMetadata: texts{"group": "jobs", "concurrency": "1"}}
	calls := []struct {
		name  string
		call  func()
		alone float64
	}{
		{name: "GetQueueAttributes", call: func() {
			testkit.Must(n.do(ctx, "GetQueueAttributes", args{"QueueUrl": "jobs", "AttributeNames": []string{"All"}}))
		}},
		{name: "group show", call: func() {
			streams := command.Streams{Out: io.Discard, Err: b.Output(), Getenv: func(string) (string, bool) { return "", false }}
			if new(cli.Program).Main(ctx, streams, []string{"group", "show", "jobs", "--addr", n.grpc}) != 0 {
				b.Error("group show has failed")
			}
		}},
		{name: "scaler", call: func() {
			testkit.Must(externalscaler.NewExternalScalerClient(conn).GetMetrics(ctx, &externalscaler.GetMetricsRequest{ScaledObjectRef: trigger}))
		}},
	}
	measure := func(b *testing.B, call func()) float64 {
		idle := cpuShare(func() { cadence.Sleep(ctx, 3*time.Second) })
		busy := cpuShare(func() {
			for b.Loop() {
				call()
			}
		})
		each := (busy - idle) * float64(b.Elapsed()) / float64(b.N)
		b.ReportMetric(each, "cpu-ns/op")
		b.ReportMetric(100*idle, "idle-cpu-%")
		return each
	}
	fill("jobs")
	for i, x := range calls {
		b.Run("alone/"+x.name, func(b *testing.B) { calls[i].alone = measure(b, x.call) })
	}
	var others []string
	for i := range 2000 {
		others = append(others, fmt.Sprint("other-", i))
	}
	fill(others...)
	for _, x := range calls {
		b.Run("beside 2000/"+x.name, func(b *testing.B) { b.ReportMetric(measure(b, x.call)/x.alone, "ratio") })
	}
}

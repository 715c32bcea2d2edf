package sqs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/integrations/sqs"
	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/embedded"
	"github.com/waystation/waystation/node/nodetest"
	"github.com/waystation/waystation/storage/memfs"
)

func TestMain(m *testing.M) { testkit.Main(m) }

const endpoint = "http://127.0.0.1:1"

// client calls an in-memory node, as a client of SQS and natively.
type client struct {
	t      *testing.T
	native waystationv1.WaystationClient
	conn   *grpc.ClientConn
	admin  context.Context // for native calls with the admin's key
	header http.Header
	post   func(ctx context.Context, header http.Header, body []byte) []byte
	web    *http.Client
}

// withNode runs a test in a synctest bubble, so that its waits take no real time.
func withNode(t *testing.T, test func(c *client), changes ...func(*config.Config)) {
	t.Helper()
	cfg, key := config.Default(), apikey.New()
	cfg.Name, cfg.ClusterName, cfg.Join, cfg.DataDir, cfg.Console = "test", "test", "none", t.TempDir(), false
	cfg.HTTP, cfg.Gossip, cfg.Peer, cfg.Listen = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "127.0.0.1:4" // in memory
	cfg.MemoryLimit, cfg.Partitions, cfg.Limits.DiskReserve, cfg.Limits.Linger = 512*config.MiB, 2, 0, 0
	for _, change := range changes {
		change(&cfg)
	}
	cfg.Security.AdminKeyFile = filepath.Join(t.TempDir(), "admin.key")
	testkit.NoError(t, os.WriteFile(cfg.Security.AdminKeyFile, []byte(key), 0o600))
	testkit.Bubble(t, func(t *testing.T) {
		listeners := runNode(t, cfg)
		conn := testkit.Must(grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listeners[cfg.Listen].DialContext(ctx) })))
		defer conn.Close()
		transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return listeners[cfg.HTTP].DialContext(ctx) }}
		// bufconn may apply a read deadline after its removal, and so would cancel a connection's next request.
		transport.DisableKeepAlives = true
		test(&client{
			t: t, native: waystationv1.NewWaystationClient(conn), conn: conn, header: http.Header{}, web: &http.Client{Transport: transport},
			admin: metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+key),
			post: func(ctx context.Context, header http.Header, body []byte) []byte {
				request := testkit.Must(http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(body)))
				request.Header = header
				response, err := transport.RoundTrip(request)
				testkit.NoError(t, err)
				defer response.Body.Close()
				return testkit.Must(io.ReadAll(response.Body))
			},
		})
	})
}

func runNode(t *testing.T, cfg config.Config) map[string]*embedded.Listener {
	listeners := map[string]*embedded.Listener{}
	for _, address := range []string{cfg.HTTP, cfg.Peer, cfg.Listen} {
		listeners[address] = embedded.NewListener(netip.MustParseAddrPort(address))
	}
	network := &nodetest.Network{
		Gossip: netip.MustParseAddrPort(cfg.Gossip), Peer: cfg.Peer, ListenGossip: gossip.Isolated,
		Dial:   func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("the node is alone") },
		Listen: func(address string) (net.Listener, error) { return listeners[address], nil },
	}
	ready, ended := make(chan struct{}), make(chan error, 1)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		ended <- nodetest.Run(ctx, cfg, io.Discard, slog.New(slog.DiscardHandler), nodetest.Hooks{
			Integrations: integrations.Served(), Disk: memfs.New(), DiskFree: func() int64 { return 1 << 40 }, Network: network, OnEmbeddedReady: func() { close(ready) },
		})
	}()
	select {
	case <-ready:
	case err := <-ended:
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		testkit.NoError(t, <-ended)
	})
	return listeners
}

// pass lets time pass in the bubble.
func pass(d time.Duration) { <-time.After(d) }

// with returns a client whose requests have one more header.
func (c *client) with(name, value string) *client {
	other := *c
	other.header = c.header.Clone()
	other.header.Set(name, value)
	return &other
}

// withKey returns a client that has a new key.
func (c *client) withKey(name string, grant *waystationv1.Grant) *client {
	key := testkit.Must(c.native.CreateKey(c.admin, &waystationv1.CreateKeyRequest{Name: name, Grant: grant}))
	return c.with("Authorization", "Bearer "+key.GetSecret())
}

// through returns a client of a second Service, like that of another node. Its calls use the connection, which may inject faults.
func (c *client) through(conn grpc.ClientConnInterface) (*client, *sqs.Service) {
	api := waystationv1.NewWaystationClient(conn)
	service := sqs.New(sqs.Config{API: api, Node: api, Logger: slog.New(slog.DiscardHandler)})
	c.t.Cleanup(service.Close)
	other := *c
	other.post = func(ctx context.Context, header http.Header, body []byte) []byte {
		request := awswire.NewJSON(strings.TrimPrefix(header.Get("X-Amz-Target"), "AmazonSQS."), body)
		out, err := service.Do(ctx, &sqs.Call{Request: request, Endpoint: endpoint})
		if e, ok := errors.AsType[*awswire.Error](err); ok {
			return e.Answer(awswire.JSON, http.Header{}, "")
		}
		return request.AppendAnswer(nil, out, "")
	}
	return &other, service
}

type (
	args  = map[string]any
	texts = map[string]string
)

// answer is a decoded JSON object.
type answer map[string]any

// at returns the value at a path such as "Attributes/SenderId" in its printed form, or "".
func (a answer) at(path string) string {
	var v any = map[string]any(a)
	for name := range strings.SplitSeq(path, "/") {
		object, _ := v.(map[string]any)
		if v = object[name]; v == nil {
			return ""
		}
	}
	return fmt.Sprint(v)
}

func (a answer) list(name string) (out []answer) {
	items, _ := a[name].([]any)
	for _, item := range items {
		out = append(out, item.(map[string]any))
	}
	return out
}

// column joins the values at a path with spaces.
func column(list []answer, path string) string {
	var values []string
	for _, a := range list {
		values = append(values, a.at(path))
	}
	return strings.Join(values, " ")
}

// want takes pairs of a path and the value that is expected there.
func (c *client) want(a answer, pairs ...string) {
	c.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if got := a.at(pair[0]); got != pair[1] {
			c.t.Fatalf("%s is %.200q, want %.200q, in %.300v", pair[0], got, pair[1], a)
		}
	}
}

func (c *client) try(ctx context.Context, action string, in args) (out answer) {
	header := c.header.Clone()
	header.Set("X-Amz-Target", "AmazonSQS."+action)
	header.Set("Content-Type", "application/x-amz-json-1.0")
	testkit.NoError(c.t, json.Unmarshal(c.post(ctx, header, testkit.Must(json.Marshal(in))), &out))
	return out
}

func (c *client) do(action string, in args) answer {
	c.t.Helper()
	out := c.try(c.t.Context(), action, in)
	if out["__type"] != nil {
		c.t.Fatalf("%s %.100v: %v", action, in, out)
	}
	return out
}

// refused checks that the error's type or message has each of the parts.
func (c *client) refused(action string, in args, parts ...string) {
	c.t.Helper()
	out := c.try(c.t.Context(), action, in)
	for _, part := range parts {
		if !strings.Contains(out.at("__type")+" "+out.at("message"), part) {
			c.t.Errorf("%s %.100v: got %.300v, want an error with %q", action, in, out, part)
		}
	}
}

func arn(queue string) string { return "arn:aws:sqs:us-east-1:000000000000:" + queue }

func redrive(queue string, receives int) string {
	return fmt.Sprintf(`{"deadLetterTargetArn": %q, "maxReceiveCount": %d}`, arn(queue), receives)
}

// create takes pairs of an attribute and its value, and returns the queue's URL. A FIFO queue deduplicates by content.
func (c *client) create(name string, pairs ...string) string {
	c.t.Helper()
	attributes := texts{}
	if strings.HasSuffix(name, ".fifo") {
		attributes = texts{"FifoQueue": "true", "ContentBasedDeduplication": "true"}
	}
	for pair := range slices.Chunk(pairs, 2) {
		attributes[pair[0]] = pair[1]
	}
	return c.do("CreateQueue", args{"QueueName": name, "Attributes": attributes}).at("QueueUrl")
}

// batch returns a request that sends the bodies. In a FIFO queue, a body's first letter is its message group.
func batch(url string, bodies ...string) args {
	var entries []args
	for i, body := range bodies {
		if entries = append(entries, args{"Id": fmt.Sprint(i), "MessageBody": body}); strings.HasSuffix(url, ".fifo") {
			entries[i]["MessageGroupId"] = body[:1]
		}
	}
	return args{"QueueUrl": url, "Entries": entries}
}

func (c *client) send(url string, bodies ...string) []answer {
	c.t.Helper()
	out := c.do("SendMessageBatch", batch(url, bodies...))
	c.want(out, "Failed", "")
	return out.list("Successful")
}

// receive takes pairs of a parameter and its value, and checks the bodies that arrive.
func (c *client) receive(url, bodies string, pairs ...any) []answer {
	c.t.Helper()
	in := args{"QueueUrl": url, "MaxNumberOfMessages": 10, "AttributeNames": []string{"All"}, "MessageAttributeNames": []string{"All"}}
	for pair := range slices.Chunk(pairs, 2) {
		in[pair[0].(string)] = pair[1]
	}
	list := c.do("ReceiveMessage", in).list("Messages")
	if got := column(list, "Body"); got != bodies {
		c.t.Fatalf("received %.200q, want %.200q", got, bodies)
	}
	return list
}

func about(url string, message answer) args {
	return args{"QueueUrl": url, "ReceiptHandle": message.at("ReceiptHandle")}
}

func hide(url string, message answer, seconds int) args {
	return args{"QueueUrl": url, "ReceiptHandle": message.at("ReceiptHandle"), "VisibilityTimeout": seconds}
}

func (c *client) attributes(url string) answer {
	c.t.Helper()
	return c.do("GetQueueAttributes", args{"QueueUrl": url, "AttributeNames": []string{"All"}})["Attributes"].(map[string]any)
}

func (c *client) counts(url, visible, inFlight, delayed string) {
	c.t.Helper()
	c.want(c.attributes(url), "ApproximateNumberOfMessages", visible, "ApproximateNumberOfMessagesNotVisible", inFlight, "ApproximateNumberOfMessagesDelayed", delayed)
}

// prefix returns the beginning of the names of a queue's repositories.
func (c *client) prefix(queue string) string {
	g := testkit.Must(c.native.ResolveGroup(c.t.Context(), &waystationv1.ResolveGroupRequest{Name: queue}))
	return strings.TrimSuffix(g.GetGroup().GetSettings().GetRepos()[0], "*")
}

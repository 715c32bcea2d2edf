package drive

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// rawClient calls the gRPC API directly, for requests that the client library rightly does not
// offer: reusing a position, or settling under an old lease token. It uses one node at a time, and
// fails over to the next node after an error.
type rawClient struct {
	conns   []*grpc.ClientConn
	apis    []waystationv1.WaystationClient // one per connection
	current atomic.Uint32
}

func dialRaw(targets string, c *Credentials) (*rawClient, error) {
	params := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 500 * time.Millisecond},
		MinConnectTimeout: time.Second,
	}
	d := &rawClient{}
	for target := range strings.SplitSeq(targets, ",") {
		// Do not wait for a node that is down, because other nodes can answer. A killed node is
		// back within seconds.
		target = strings.TrimSpace(target)
		conn, err := grpc.NewClient("passthrough:///"+target, append(c.KeyOptions(), grpc.WithTransportCredentials(c.Transport(target)),
			grpc.WithConnectParams(params), grpc.WithDefaultCallOptions(grpc.WaitForReady(false)))...)
		if err != nil {
			d.close()
			return nil, fmt.Errorf("dial %s: %w", target, err)
		}
		d.conns = append(d.conns, conn)
		d.apis = append(d.apis, waystationv1.NewWaystationClient(conn))
	}
	return d, nil
}

// api returns the current node's API, and the value to pass to failOver if the node does not
// answer.
func (d *rawClient) api() (waystationv1.WaystationClient, uint32) {
	at := d.current.Load()
	return d.apis[int(at)%len(d.apis)], at
}

// failOver switches to the next node, unless another goroutine already did.
func (d *rawClient) failOver(at uint32) { d.current.CompareAndSwap(at, at+1) }

// retry repeats a call on the next node while the answer is UNAVAILABLE, for at most setUpTimeout.
func (d *rawClient) retry(ctx context.Context, what string, call func(context.Context, waystationv1.WaystationClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	for {
		api, at := d.api()
		err := call(ctx, api)
		if err == nil {
			return nil
		}
		d.failOver(at)
		if status.Code(err) != codes.Unavailable || !sleep(ctx, connectRetryDelay) {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

func (d *rawClient) createNamespace(ctx context.Context, name string) error {
	return d.retry(ctx, "create namespace "+name, func(ctx context.Context, api waystationv1.WaystationClient) error {
		_, err := api.CreateNamespace(ctx, &waystationv1.CreateNamespaceRequest{Name: name})
		return err
	})
}

// createGroup creates a group in a namespace. An empty name of the namespace means the key's.
func (d *rawClient) createGroup(ctx context.Context, space, name string, settings *waystationv1.GroupSettings) error {
	if space != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, namespace.MetadataKey, space)
	}
	return d.retry(ctx, "create group", func(ctx context.Context, api waystationv1.WaystationClient) error {
		_, err := api.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: name, Settings: settings})
		return err
	})
}

const describeTimeout = 3 * time.Second

// describe calls DescribeCluster on one node. After an error, the next call uses another node.
func (d *rawClient) describe(ctx context.Context) (*waystationv1.DescribeClusterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	api, at := d.api()
	cluster, err := api.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		d.failOver(at)
		return nil, fmt.Errorf("describe cluster: %w", err)
	}
	return cluster, nil
}

// deleteAttemptTimeout is how long one node may take to answer.
const deleteAttemptTimeout = 2 * time.Second

// deleteGroup deletes a consumer group if it exists. It retries until ctx ends.
func (d *rawClient) deleteGroup(ctx context.Context, name string) error {
	for {
		api, at := d.api()
		try, cancel := context.WithTimeout(ctx, deleteAttemptTimeout)
		_, err := api.DeleteGroup(try, &waystationv1.DeleteGroupRequest{Name: name})
		cancel()
		if err == nil || status.Code(err) == codes.NotFound || status.Code(err) == codes.PermissionDenied { // such a key has not created it either
			return nil
		}
		d.failOver(at)
		if !sleep(ctx, connectRetryDelay) {
			return fmt.Errorf("delete group: %w", err)
		}
	}
}

func (d *rawClient) close() {
	for _, c := range d.conns {
		_ = c.Close()
	}
}

// rawStream is a PublishStream whose results arrive on a channel. The channel is closed when the
// stream ends.
type rawStream struct {
	stream  grpc.BidiStreamingClient[waystationv1.PublishStreamRequest, waystationv1.PublishStreamResponse]
	results chan []*waystationv1.PublishResult
	cancel  context.CancelFunc
	// failOver switches the rawClient to the next node.
	failOver func()
}

func (d *rawClient) publishStream(ctx context.Context) (*rawStream, error) {
	ctx, cancel := context.WithCancel(ctx)
	api, at := d.api()
	stream, err := api.PublishStream(ctx)
	if err != nil {
		cancel()
		d.failOver(at)
		return nil, fmt.Errorf("open stream: %w", err)
	}
	s := &rawStream{stream: stream, results: make(chan []*waystationv1.PublishResult), cancel: cancel, failOver: func() { d.failOver(at) }}
	go s.receive(ctx)
	return s, nil
}

func (s *rawStream) receive(ctx context.Context) {
	defer close(s.results)
	for {
		resp, err := s.stream.Recv()
		if err != nil {
			return
		}
		select {
		case s.results <- resp.GetResults():
		case <-ctx.Done():
			return
		}
	}
}

// send reports whether the frame was sent.
func (s *rawStream) send(packets []*waystationv1.CodePacket) bool {
	return s.stream.Send(&waystationv1.PublishStreamRequest{Packets: packets}) == nil
}

// exchange sends a frame and waits for one result per packet. It returns fewer results if the stream ends early.
func (s *rawStream) exchange(packets ...*waystationv1.CodePacket) (results []*waystationv1.PublishResult) {
	for open := s.send(packets); open && len(results) < len(packets); {
		var some []*waystationv1.PublishResult
		some, open = <-s.results
		results = append(results, some...)
	}
	return results
}

// close ends the stream and waits for its goroutine.
func (s *rawStream) close() {
	s.cancel()
	for range s.results { //nolint:revive // until it is closed
	}
}

// predictEpoch returns the epoch that the next client of a producer name will get. The clients do not reveal their epochs.
func (d *rawClient) predictEpoch(ctx context.Context, producer string) (uint64, error) {
	api, at := d.api()
	try, cancel := context.WithTimeout(ctx, connectTimeout/2)
	defer cancel()
	opened, err := api.OpenProducer(try, &waystationv1.OpenProducerRequest{Producer: producer})
	if err != nil {
		d.failOver(at)
		return 0, err
	}
	if opened.GetLastEpoch() == 1 { // the next epoch depends on the clock
		return d.predictEpoch(ctx, producer)
	}
	return max(opened.GetEpoch(), opened.GetLastEpoch()) + 1, nil
}

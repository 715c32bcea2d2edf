package fakenode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/client"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Hang makes the node leave all calls unanswered. Use it only in a synctest bubble.
func (n *Node) Hang(t *testing.T) {
	n.BeforeCalls(func(context.Context, string) { <-t.Context().Done() })
}

// WorkLog records the messages that a worker has sent to a Node.
type WorkLog struct {
	mu          sync.Mutex
	open        *waystationv1.WorkOpen
	settlements []*waystationv1.Settlement
}

// Read returns the worker's first message and its settlements.
func (l *WorkLog) Read() (*waystationv1.WorkOpen, []*waystationv1.Settlement) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open, slices.Clone(l.settlements)
}

// Deliver makes the node send each worker one packet from each given repository. The node accepts all settlements.
func (n *Node) Deliver(repos ...string) *WorkLog {
	sent := &WorkLog{}
	n.ServeStream("Work", func(stream grpc.ServerStream) error {
		for {
			in, out := &waystationv1.WorkRequest{}, &waystationv1.WorkResponse{}
			if err := stream.RecvMsg(in); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			sent.mu.Lock()
			if in.GetOpen() != nil {
				sent.open, out.Ready = in.GetOpen(), true
				for _, repo := range repos {
					out.Deliveries = append(out.Deliveries, &waystationv1.Delivery{
						Packet: &waystationv1.CodePacket{RepoId: repo, Content: []byte(repo)}, Sequence: 1, Attempt: 1, LeaseToken: 1, LeaseMs: 3_600_000,
					})
				}
			}
			sent.settlements = append(sent.settlements, in.GetSettlements()...)
			sent.mu.Unlock()
			for _, s := range in.GetSettlements() {
				out.Settlements = append(out.Settlements, &waystationv1.SettlementResult{RepoId: s.GetRepoId(), Sequence: s.GetSequence()})
			}
			if err := stream.SendMsg(out); err != nil {
				return err
			}
		}
	})
	return sent
}

// AnswerPackets makes the node refuse each published packet with the given error. If the error is nil, the node accepts each packet.
func (n *Node) AnswerPackets(refusal *waystationv1.Error) {
	n.AnswerPacketsWith(func(_ *waystationv1.CodePacket, r *waystationv1.PublishResult) {
		if refusal != nil {
			r.Receipt, r.Error = nil, refusal
		}
	})
}

// AnswerPacketsWith makes the node accept each published packet. The callback may modify each result before it is sent.
func (n *Node) AnswerPacketsWith(change func(*waystationv1.CodePacket, *waystationv1.PublishResult)) {
	n.ServeStream("PublishStream", func(stream grpc.ServerStream) error {
		for index := uint64(0); ; {
			in, out := &waystationv1.PublishStreamRequest{}, &waystationv1.PublishStreamResponse{}
			if err := stream.RecvMsg(in); err != nil {
				return err
			}
			for _, p := range in.GetPackets() {
				result := &waystationv1.PublishResult{Index: index, Receipt: &waystationv1.Receipt{RepoId: p.GetRepoId(), PacketId: p.GetPacketId(), Sequence: index + 1}}
				index++
				change(p, result)
				out.Results = append(out.Results, result)
			}
			if err := stream.SendMsg(out); err != nil {
				return err
			}
		}
	})
}

// WithMetrics fakes a cluster of three nodes, one of which is down. The returned function sets the metrics text. If that is empty, scrapes fail.
func WithMetrics(t *testing.T) (c *client.Client, set func(leader, metrics string)) {
	t.Helper()
	var text atomic.Value
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if text.Load() == "" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, text.Load())
	}))
	t.Cleanup(s.Close)
	n := Start(t)
	c, err := client.Dial(t.Context(), n.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, func(leader, metrics string) {
		text.Store(metrics)
		at := fmt.Sprintf("addresses{http:%q}", s.Listener.Addr())
		n.Script(0, fmt.Sprintf(`DescribeCluster nodes{state:"down" %s} nodes{%s} nodes{%s} partitions{leader:%q}`, at, at, at, leader))
	}
}

// Metrics of the group g", whose name needs escaping.
const (
	MetricDepth = `waystation_queue_depth{group="g\"",namespace="default",priority="high"} 1
waystation_queue_depth{group="g\"",namespace="default",priority="low"} 2
waystation_actors_demand_repositories{group="g\"2",namespace="default"} 100
`
	MetricDemand = `waystation_actors_demand_repositories{group="g\"",namespace="default"} 1
waystation_actors_delayed_partitions{group="g\"",namespace="default"} 0
`
	MetricDelayed = `waystation_actors_delayed_partitions{group="g\"",namespace="default"} 1
waystation_actors_next_ready_timestamp_seconds{group="g\"",namespace="default"} 9e+09
`
)

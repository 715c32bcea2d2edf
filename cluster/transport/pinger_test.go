package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
)

const testRest = 8 * time.Second

// restingNodes are three nodes whose connections have just begun a rest. The test can cut the connections that node 1 has dialled.
type restingNodes struct {
	a, b, c  *testNode
	toB, toC slowLink
	sent     atomic.Int32 // the pings and pongs of node 1
}

func withRestingNodes(t *testing.T, test func(t *testing.T, r *restingNodes)) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		r := &restingNodes{toB: slowLink{rate: 1 << 50}, toC: slowLink{rate: 1 << 50}}
		r.b, r.c = w.piped(2, nil), w.piped(3, nil)
		r.a = w.piped(1, func(c *Config) {
			dial, links := c.Dial, map[string]*slowLink{"pipe2": &r.toB, "pipe3": &r.toC}
			c.Headroom = func() int64 { return int64(r.sent.Add(1)) }
			c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return slowConn{conn, links[address]}, err
			}
		})
		for _, n := range w.nodes {
			for other := range w.nodes {
				n.Connect(nodeID(other))
				n.AllowRest(nodeID(other), testRest)
			}
		}
		elapse(4100 * time.Millisecond)
		r.sent.Store(0)
		test(t, r)
	})
}

func TestRestingConnectionStaysOpenAndMeasured(t *testing.T) {
	withRestingNodes(t, func(t *testing.T, r *restingNodes) {
		for range 10 * testRest / time.Second {
			elapse(time.Second)
			s := r.a.status(2)
			_, headroom := r.a.Headroom(nodeID(2))
			testkit.Prints(t, "connected, measured, headroom, silence", "true true true 0s", s.Connected, s.Measured, headroom, s.SinceHeard)
		}
		testkit.Equal(t, "a ping and a pong for each rest and peer", r.sent.Load(), 10*2*2)
		testkit.Equal(t, "broken connections", r.a.metric("disconnects_total"), 0)
	})
}

// In each case, the link to node 3 is cut during a rest. Node 2 can relay, although its links rest too.
func TestCutOfARestingLinkIsNoticed(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*restingNodes)
		after time.Duration
	}{
		"after the rest":       {func(*restingNodes) {}, testRest + time.Second},
		"by a message":         {func(r *restingNodes) { r.a.Send(7, []*pb.Message{appendMessage(1, 3, 1, 1)}) }, 1600 * time.Millisecond},
		"by a call":            {func(r *restingNodes) { r.a.MarkUsed(nodeID(3)) }, 1600 * time.Millisecond},
		"once it may not rest": {func(r *restingNodes) { r.a.AllowRest(nodeID(3), 0) }, 1600 * time.Millisecond},
		"by the peer's new connection": {func(r *restingNodes) {
			r.c.peer(nodeID(1)).pinger.Load().conn.Close()
		}, 1700 * time.Millisecond},
	} {
		withRestingNodes(t, func(t *testing.T, r *restingNodes) {
			r.toC.cut.Store(true)
			c.event(r)
			elapse(c.after)
			s := r.a.status(3)
			testkit.Equal(t, name+": connected, relay", testkit.Values(s.Connected, s.Via), testkit.Values(true, nodeID(2)))
		})
	}
}

func TestNodeThatIsCutOffNoticesItOnAllLinks(t *testing.T) {
	withRestingNodes(t, func(t *testing.T, r *restingNodes) {
		r.a.AllowRest(nodeID(2), 0)
		elapse(0)
		r.toB.cut.Store(true)
		r.toC.cut.Store(true)
		elapse(2 * time.Second)
		testkit.Equal(t, "silence of the resting link", r.a.status(3).SinceHeard, 1400*time.Millisecond)
		elapse(600 * time.Millisecond)
		testkit.Prints(t, "connected", "false false", r.a.status(2).Connected, r.a.status(3).Connected)
	})
}

func TestExitEndsARest(t *testing.T) {
	withRestingNodes(t, func(t *testing.T, r *restingNodes) {
		r.c.stop()
		elapse(time.Second)
		s := r.a.status(3)
		testkit.Prints(t, "connected, silence", "false 1.4s", s.Connected, s.SinceHeard)
	})
}

func TestLinkInUseDoesNotRest(t *testing.T) {
	withRestingNodes(t, func(t *testing.T, r *restingNodes) {
		for range 15 {
			r.a.MarkUsed(nodeID(2))
			elapse(200 * time.Millisecond)
		}
		testkit.Equal(t, "pings in use", r.sent.Load() >= 6, true)
		elapse(time.Second)
		r.sent.Store(0)
		elapse(3 * time.Second)
		testkit.Equal(t, "pings afterwards", r.sent.Load(), 0)
	})
}

package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func fourReceivers(c *Config) { c.Receivers = 4 }

// sendToGroups sends the appends after the indexes in [from, to) to groups 0 to 5.
func sendToGroups(n *testNode, from, to uint64) {
	for index := from; index < to; index++ {
		for g := range storage.RaftGroupID(6) {
			n.Send(g, appendOf(index, 1))
		}
	}
}

func TestGroupsShareTheReceiversAndKeepTheirOrder(t *testing.T) {
	for name, c := range map[string]struct{ receivers, maxDials, dials int }{
		"a peer that announces none, as 0.5.0": {0, 0, 1},
		"four":                                 {4, 0, 4},
		"only one more connection opens":       {4, 2, 4},
		"more than the groups need":            {1000, 0, 6},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *testNetwork) {
				link := &slowLink{rate: 1 << 30}
				link.maxDials.Store(int32(c.maxDials))
				a, b := farPair(w, link, fourReceivers, func(cfg *Config) { cfg.Receivers = c.receivers })
				testkit.Equal(t, "dials before the first append", link.dials.Load(), 1)
				for index := range uint64(10) {
					sendToGroups(a, 5*index, 5*index+5)
					elapse(time.Duration(index*index) * 200 * time.Millisecond) // idle connections stay open
				}
				testkit.Prints(t, "logs, drops", "map[0:50 1:50 2:50 3:50 4:50 5:50] 0", logsOf(t, b), a.dropped())
				testkit.Equal(t, "dials", int(link.dials.Load()), c.dials)
			})
		})
	}
}

func TestBusyReceiverDelaysOnlyItsGroups(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		busy := make(chan struct{})
		a, b := farPair(w, &slowLink{rate: 1 << 30}, nil, func(c *Config) {
			receive := c.Receive
			c.Receivers, c.Receive = 4, func(g storage.RaftGroupID, messages []*pb.Message) {
				if g == 1 {
					<-busy
				}
				receive(g, messages)
			}
		})
		sendToGroups(a, 0, 3)
		elapse(100 * time.Millisecond)
		testkit.Prints(t, "meanwhile", "map[0:3 2:3 3:3 4:3]", logsOf(t, b))
		close(busy)
		elapse(100 * time.Millisecond)
		testkit.Prints(t, "afterwards", "map[0:3 1:3 2:3 3:3 4:3 5:3]", logsOf(t, b))
	})
}

func TestReceiversShareOneLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, _ := farPair(w, &slowLink{rate: 1 << 20}, func(c *Config) { c.QueuedBytes = 1 << 20 }, fourReceivers)
		sendToGroups(a, 0, 100)
		testkit.Prints(t, "bounded, raft knows", "true true", a.metric("queued_bytes") <= 1<<20, a.told() > 0)
	})
}

// Heartbeats still arrive in this case, so no election would end the stall.
func TestSilentConnectionOfAReceiverIsReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		var dials atomic.Int32
		second := &slowLink{rate: 1 << 30}
		a, b := farPair(w, &slowLink{rate: 1 << 30}, func(c *Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if dials.Add(1) == 2 {
					conn = slowConn{conn, second}
				}
				return conn, err
			}
		}, fourReceivers)
		a.Send(1, appendOf(0, 1))
		elapse(time.Second)
		second.cut.Store(true)
		elapse(7 * time.Second)
		a.Send(1, appendOf(1, 1))
		elapse(time.Second)
		testkit.Prints(t, "logs, dials, breaks of the raft connection", "map[1:2] 3 0", logsOf(t, b), dials.Load(), a.metric("disconnects_total"))
	})
}

func TestNarrowLinkIsNoticedOnAReceiversConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, _ := farPair(w, &slowLink{rate: 1 << 20}, nil, fourReceivers)
		for index := range uint64(200) {
			a.Send(1, appendOf(index, 1))
		}
		elapse(6 * time.Second)
		testkit.Prints(t, "far, drops", "true 0", a.Window(1, 2) > 0, a.dropped())
	})
}

package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// piped starts node i without sockets, for a synctest bubble. Its connections are pipes to other such nodes.
func (w *testNetwork) piped(i int, change func(*Config)) *testNode {
	synctest.Wait()
	return w.start(i, func(c *Config) {
		c.Listener = newGRPCListener(&net.UnixAddr{Name: fmt.Sprint("pipe", i)}, 16)
		c.Keepalive, c.Timeout, c.HelloTimeout = 400*time.Millisecond, 2*time.Second, 4*time.Second
		c.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
			here, there := net.Pipe()
			if w.nodes[int(address[4]-'0')].cfg.Listener.(*grpcListener).conns.push(there) != nil {
				return nil, syscall.ECONNREFUSED
			}
			return here, nil
		}
		if change != nil {
			change(c)
		}
	})
}

func inBubble(t *testing.T, test func(t *testing.T, w *testNetwork)) {
	testkit.Bubble(t, func(t *testing.T) { test(t, newWorld(t)) })
}

func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (n *testNode) send(messages ...*pb.Message) {
	n.Send(7, messages)
	synctest.Wait()
}

func TestPeerFromConnectToGone(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		var gone, open, frames atomic.Int32
		a := w.piped(1, func(c *Config) { c.OnExit = func(identity.NodeID) { gone.Add(1) } })
		b := w.piped(2, func(c *Config) {
			c.Headroom = func() int64 { return -5 }
			c.Wall = func() int64 { return time.Now().Add(time.Hour).UnixNano() }
			c.BeginBatch = func() func() { open.Add(1); frames.Add(1); return func() { open.Add(-1) } }
		})
		a.Connect(nodeID(2))
		elapse(10100 * time.Millisecond) // pings alone keep the connection
		s := a.status(2)
		testkit.Prints(t, "idle", "true <nil> true 1h0m0s 100ms", s.Connected, s.Err, s.Measured, s.Offset, s.SinceHeard)
		testkit.Prints(t, "headroom", "-5 true", testkit.Values(a.Headroom(nodeID(2)))...)
		a.send(heartbeat(1, 2), heartbeat(3, 2))
		testkit.Prints(t, "before a flush", "2 20", a.queued(2), a.metric("queued_bytes"))
		a.Flush()
		synctest.Wait()
		testkit.Prints(t, "sent", "1 2 52", a.metric("frames_sent_total"), a.metric("messages_sent_total"), a.metric("sent_bytes_total"))
		testkit.Prints(t, "received", "1 1 52 1", b.metric("frames_received_total"), b.metric("messages_received_total"), b.metric("received_bytes_total"), b.metric("messages_dropped_total"))
		testkit.Prints(t, "brackets, open ones, heard", "1 0 0s", frames.Load(), open.Load(), b.status(1).SinceHeard)
		testkit.Prints(t, "connections", "1 1 1", a.metric("connects_total"), a.metric("connected_peers"), b.metric("connected_peers"))

		elapse(350 * time.Millisecond)
		a.send(appendMessage(1, 2, 1, 10))
		testkit.Prints(t, "a due ping goes with a frame", "0s", a.status(2).SinceHeard)
		b.stop()
		for _, c := range []struct {
			wait time.Duration
			want string
		}{{20 * time.Second, "true true"}, {time.Second, "false false"}} {
			elapse(c.wait)
			_, room := a.Headroom(nodeID(2))
			_, clock := a.Clock(nodeID(2))
			testkit.Prints(t, "headroom and clock are known", c.want, room, clock)
		}
		a.send(appendMessage(1, 2, 1, 10), heartbeat(1, 2))
		s = a.status(2)
		testkit.Prints(t, "down", "false true 1 1 1", s.Connected, errors.Is(s.Err, syscall.ECONNREFUSED), a.dropped(), a.queued(2), a.told())
		testkit.Prints(t, "gone, disconnects, peers", "1 1 0", gone.Load(), a.metric("disconnects_total"), a.metric("connected_peers"))
	})
}

func TestGoneNeedsARefusalAfterAConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		gone := 0
		a := w.piped(1, func(c *Config) { c.OnExit = func(identity.NodeID) { gone++ } })
		p := newPeer(a.Transport, nodeID(2))
		p.outbox.push(itemOf(appendMessage(1, 2, 1, 1), 1))
		var got []int
		for _, err := range []error{syscall.ECONNREFUSED, syscall.ECONNREFUSED, nil, io.EOF, os.ErrDeadlineExceeded, syscall.ECONNREFUSED, syscall.ECONNREFUSED, nil} {
			if err == nil {
				p.markConnected("there", direct)
			} else {
				p.markFailed(err)
			}
			got = append(got, gone)
		}
		testkit.Prints(t, "gone, unreachable, status", "[0 0 0 0 0 1 1 1] 1 <nil> -1ns", got, a.told(), p.status().Err, p.status().SinceHeard)
	})
}

func TestBackoffGrowsAndEndsEarly(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		tries := make(chan time.Time, 100)
		var slow, reachable atomic.Bool
		a := w.piped(1, func(c *Config) {
			c.Cluster, c.BackoffMin, c.BackoffMax = meta.ClusterID{}, time.Second, 16*time.Second
			c.Address = func(identity.NodeID) (string, bool) {
				if slow.Swap(false) {
					time.Sleep(2 * stableConnTime)
				}
				tries <- time.Now()
				return "pipe2", reachable.Load()
			}
		})
		b := w.piped(2, nil)
		next := func(want time.Duration) {
			t.Helper()
			from := time.Now()
			if d := (<-tries).Sub(from); d < want/2 || d > want*3/2 {
				t.Errorf("next try after %v, want about %v", d, want)
			}
			synctest.Wait()
		}
		a.peer(nodeID(2))
		synctest.Wait()
		a.SetCluster(testCluster)
		for _, seconds := range []int{0, 2, 4, 8, 16, 16, 16, 16} {
			next(time.Duration(seconds) * time.Second)
		}
		a.Connect(nodeID(2))
		next(0)
		slow.Store(true)
		<-tries
		next(time.Second)
		reachable.Store(true)
		b.Connect(nodeID(1))
		next(0)
	})
}

func TestTablesAreBounded(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a := w.piped(1, func(c *Config) { c.MaxPeers, c.PendingConns, c.MessageBytes = 2, 2, 10 })
		for i := range 5 {
			a.Connect(nodeID(i))
		}
		_, known := a.Headroom(nodeID(2))
		testkit.Prints(t, "peers", "2 2 3 false", len(a.Peers()), a.Peers()[0].Node[15], a.Peers()[1].Node[15], known)
		a.send(heartbeat(1, 2), message(pb.MsgHeartbeat, 1, 2, 200))
		testkit.Prints(t, "messages of 10 and 11 bytes", "10 1", a.metric("queued_bytes"), a.dropped())
		for i := range maxForgotten + 1 {
			a.Forget(identity.NodeID{1, byte(i), byte(i >> 8)})
		}
		for i := range storage.ReplicaID(maxRoutes + 1) {
			a.routes.learn(0, i, nodeID(2))
		}
		testkit.Prints(t, "former nodes, routes", "1 1", len(a.forgotten), len(a.routes.to))
		var silent []net.Conn
		for range 3 {
			c, _ := a.cfg.Dial(t.Context(), "", "pipe1")
			silent = append(silent, c)
		}
		begin := time.Now()
		for i, want := range []string{"0s", "4s", "4s"} {
			io.ReadAll(silent[i])
			testkit.Prints(t, "a silent connection is closed after", want, time.Since(begin))
		}
	})
}

func TestHelloAndLives(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		acked := strings.Repeat("a", MaxAcked)
		a := w.piped(1, func(c *Config) { c.Feature, c.Format, c.Acked = 6, 7, func(identity.NodeID) string { return acked } })
		want := Hello{
			Version: 1, Oldest: 1, Cluster: testCluster, Node: nodeID(1), Boot: 1, Life: 101, Name: "node", Feature: 6, Format: 7,
			Wall: time.Now().UnixNano(), Dialled: nodeID(2), Kind: ConnSnapshot, Acked: acked, SnapshotTurns: true,
		}
		testkit.Prints(t, "hello is complete", "true", a.ownHello(ConnSnapshot, nodeID(2), true) == want)
		acked += "a"
		want.Acked, want.Dialled = "", identity.NodeID{}
		testkit.Prints(t, "answer omits a list that is too long", "true", a.ownHello(ConnSnapshot, nodeID(2), false) == want)

		l := incarnationTable{limit: 1, byNode: map[identity.NodeID]incarnation{}}
		for _, c := range []struct {
			boot, life uint64
			want       string
		}{
			{2, 1, "true false true"}, {2, 1, "true false true"}, {2, 9, "false false false"}, {1, 1, "false false false"}, {3, 1, "true true true"}, {2, 1, "false false false"},
		} {
			h := Hello{Node: nodeID(2), Boot: c.boot, Life: c.life}
			err := l.check(h)
			fresh, ok := l.record(h)
			testkit.Prints(t, fmt.Sprint("checked, fresh, admitted ", c), c.want, err == nil, fresh, ok)
		}

		var conns []net.Conn
		admit := func(from int, boot uint64, kind ConnKind) error {
			h := a.helloFrom(from)
			h.Boot, h.Kind = boot, kind
			conn, _ := net.Pipe()
			conns = append(conns, conn)
			in, err := a.admit(h, conn)
			if err == nil {
				t.Cleanup(func() { a.removeInbound(in) })
			}
			return err
		}
		isOpen := func(i int) bool { return conns[i].SetDeadline(time.Time{}) == nil }
		testkit.Prints(t, "admitted", "<nil> <nil> <nil> <nil>", admit(2, 1, ConnSnapshot), admit(3, 1, ConnSnapshot), admit(3, 1, ConnRaft), admit(2, 2, ConnRaft))
		testkit.Prints(t, "a new life closes the old one's connections", "false true true true", isOpen(0), isOpen(1), isOpen(2), isOpen(3))
		begin := time.Now()
		testkit.Prints(t, "an earlier connection does not end", "true 2s false", errors.Is(admit(3, 1, ConnRaft), ErrBusy), time.Since(begin), isOpen(2))
		h := a.helloFrom(4)
		testkit.Prints(t, "a dialled node", "true <nil>", errors.Is(a.acceptHelloReply(h, nodeID(5)), ErrWrongNode), a.acceptHelloReply(h, nodeID(4)))
		h.Life++
		testkit.Prints(t, "its copy", "true 2", errors.Is(a.acceptHelloReply(h, nodeID(4)), ErrCopied), a.metric("refused_total"))
	})
}

func TestGRPCConnectionHasNoDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a := w.piped(1, func(c *Config) { c.GRPCBacklog = 1 })
		dial := func() net.Conn {
			c, _ := a.cfg.Dial(t.Context(), "", "pipe1")
			io.WriteString(c, http2Preface)
			synctest.Wait()
			return c
		}
		isOpen := func(c net.Conn) bool { return c.SetDeadline(time.Time{}) == nil }
		client := dial()
		server, _ := a.GRPCListener().Accept()
		waiting, surplus := dial(), dial()
		testkit.Prints(t, "open in and beyond the backlog", "true false", isOpen(waiting), isOpen(surplus))
		elapse(time.Minute)
		a.stop()
		testkit.Prints(t, "open after Stop", "true false", isOpen(client), isOpen(waiting))
		go func() { io.WriteString(client, "x"); client.Close() }()
		got, err := io.ReadAll(iotest.OneByteReader(server))
		testkit.Prints(t, "read", "true <nil>", string(got) == http2Preface+"x", err)
	})
}

// A frame that has begun may take WriteTimeout, the next one must begin within Timeout.
func TestSlowFrameIsReceived(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a := w.piped(1, func(c *Config) { c.MessageBytes = 10 })
		here, there := net.Pipe()
		frame := encode(t, []*pb.Message{heartbeat(2, 1)})
		go func() {
			there.Write(frame[:headerSize])
			time.Sleep(4 * time.Second)
			there.Write(frame[headerSize:])
		}()
		begin := time.Now()
		a.serveRaft(here, Hello{Node: nodeID(2)})
		testkit.Prints(t, "received, damaged, closed after", "1 0 6s", a.metric("messages_received_total"), a.metric("damaged_frames_total"), time.Since(begin))
	})
}

func TestMostMessagesInAFrame(t *testing.T) {
	c := DefaultConfig()
	o, m := newOutbox(&c), message(pb.MsgApp, 1, 2, 1)
	o.push(itemOf(heartbeat(1, 2), 1))
	for range maxMessages {
		o.push(itemOf(m, 1))
	}
	items, more := o.take(nil, 1<<20)
	_, fits := decode(encode(t, slices.Repeat([]*pb.Message{m}, maxMessages)))
	_, beyond := decode(encode(t, slices.Repeat([]*pb.Message{m}, maxMessages+1)))
	testkit.Prints(t, "taken, more, decoded", "8192 true <nil> true", len(items), more, fits, errors.Is(beyond, errFrame))
}

func TestSnapshotsShareTheRateAndAreCounted(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a := w.piped(1, func(c *Config) { c.SnapshotBytesPerSecond, c.QueuedSnapshots = chunkBytes/4, 2 })
		b := w.piped(2, func(c *Config) {
			c.ReceiveSnapshot = func(_ identity.NodeID, _ storage.RaftGroupID, _ *pb.Message, body io.Reader) error {
				n, err := io.Copy(io.Discard, body)
				if n == 1 {
					return errors.New(strings.Repeat("no", maxText))
				}
				return err
			}
		})
		begin := time.Now()
		first := sendSnap(a, 2, bytesOf(make([]byte, 2*chunkBytes)))
		synctest.Wait()
		second, third := sendSnap(a, 2, bytesOf([]byte{1})), sendSnap(a, 2, bytesOf(nil))
		testkit.Prints(t, "beyond the queue", "true", errors.Is(<-sendSnap(a, 2, nil), ErrBusy))
		testkit.Prints(t, "results", "<nil> true <nil>", <-first, errors.Is(<-second, ErrSnapshot), <-third)
		testkit.Prints(t, "sender", "7.9s 2 1 262145", time.Since(begin), a.metric("snapshots_sent_total"), a.metric("snapshots_failed_total"), a.metric("snapshot_sent_bytes_total"))
		testkit.Prints(t, "receiver", "2 1", b.metric("snapshots_received_total"), b.metric("snapshots_failed_total"))
	})
}

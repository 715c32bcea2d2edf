package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// slowLink slows the connections that a node dials in a synctest bubble. The rate limit applies to each connection separately.
type slowLink struct {
	roundTrip time.Duration
	rate      int // bytes per second
	dials     atomic.Int32
	cut       atomic.Bool
	maxDials  atomic.Int32 // 0 means no limit
}

type slowConn struct {
	net.Conn
	link *slowLink
}

func (l *slowLink) use(c *Config) {
	dial := c.Dial
	c.Entries = entriesOfTerm(1)
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if n, limit := l.dials.Add(1), l.maxDials.Load(); limit > 0 && n > limit {
			return nil, errors.New("too many open files")
		}
		conn, err := dial(ctx, network, address)
		return slowConn{conn, l}, err
	}
}

func (c slowConn) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, 16<<10) {
		time.Sleep(time.Duration(len(part)) * time.Second / time.Duration(c.link.rate))
		if c.link.cut.Load() && c.SetWriteDeadline(time.Time{}) == nil { // discard the data; SetWriteDeadline only checks that the connection is open
			continue
		}
		if _, err := c.Conn.Write(part); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(c.link.roundTrip)
	return n, err
}

const testEntryBytes = 64 << 10

var testPayload = make([]byte, testEntryBytes)

// entriesOfTerm returns a Config.Entries function whose entries all have the given term.
func entriesOfTerm(term uint64) func(storage.RaftGroupID, uint64, uint64, uint64) ([]*pb.Entry, error) {
	return func(_ storage.RaftGroupID, lo, hi, maxBytes uint64) (entries []*pb.Entry, _ error) {
		for i := lo; i < min(hi, lo+maxBytes/testEntryBytes); i++ {
			entries = append(entries, &pb.Entry{Term: &term, Index: ptr(i), Data: testPayload})
		}
		return entries, nil
	}
}

// appendOf returns an append message with the n entries that follow the given index.
func appendOf(index, n uint64) []*pb.Message {
	m := message(pb.MsgApp, 1, 2, index)
	m.LogTerm, m.Entries = ptr(uint64(1)), testkit.Must(entriesOfTerm(1)(0, index+1, index+1+n, n*testEntryBytes))
	return []*pb.Message{m}
}

// logsOf returns the last index that each group has received. It fails the test if an entry is missing or repeated.
func logsOf(t *testing.T, n *testNode) map[storage.RaftGroupID]uint64 {
	last := map[storage.RaftGroupID]uint64{}
	for _, r := range n.await("nothing", func([]receivedMessage) bool { return true }) {
		for _, e := range r.m.GetEntries() {
			if last[r.group]++; e.GetIndex() != last[r.group] || e.GetTerm() != 1 || len(e.GetData()) != testEntryBytes {
				t.Fatalf("group %d gets entry %d of term %d in place of %d", r.group, e.GetIndex(), e.GetTerm(), last[r.group])
			}
		}
	}
	return last
}

func farPair(w *testNetwork, link *slowLink, changeA, changeB func(*Config)) (a, b *testNode) {
	b = w.piped(2, changeB)
	a = w.piped(1, func(c *Config) {
		if link.use(c); changeA != nil {
			changeA(c)
		}
	})
	a.Connect(nodeID(2))
	elapse(time.Second)
	return a, b
}

func TestNarrowLinkCarriesEverythingInBoundedMemory(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, b := farPair(w, &slowLink{roundTrip: 80 * time.Millisecond, rate: 1 << 20}, nil, nil)
		testkit.Prints(t, "the window is open", "true", a.Window(1, 2) > 16<<20)
		a.Send(1, appendOf(0, 128)) // this message takes 8 s to transmit
		for index := range uint64(100) {
			a.Send(1, appendOf(128+index, 1))
			a.Send(2, appendOf(2*index, 2))
		}
		a.Send(3, appendOf(0, 1))
		elapse(time.Second)
		testkit.Prints(t, "memory is bounded, the window is closed", "true true", a.metric("queued_bytes") < 9<<20, a.Window(1, 2) == minWindow)

		a.send(message(pb.MsgVote, 1, 2, 0))
		a.Send(0, appendOf(0, 1))
		elapse(200 * time.Millisecond)
		testkit.Prints(t, "a vote and meta's append go first", "2 map[0:1]", b.metric("messages_received_total"), logsOf(t, b))
		elapse(9 * time.Second)
		testkit.Prints(t, "the quiet partition has had its turn", "1", logsOf(t, b)[3])
		elapse(20 * time.Second)
		testkit.Prints(t, "logs, breaks, drops", "map[0:1 1:228 2:200 3:1] 0 0", logsOf(t, b), a.metric("disconnects_total"), a.dropped())
	})
}

func TestMemoryForAFarPeerDoesNotGrowWithThePartitions(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, _ := farPair(w, &slowLink{roundTrip: 80 * time.Millisecond, rate: 1 << 20}, nil, nil)
		for index := range uint64(16) { // send 1 GiB in total
			for g := range storage.RaftGroupID(1024) {
				a.Send(g+1, appendOf(index, 1))
			}
		}
		elapse(time.Second)
		testkit.Prints(t, "bounded, drops", "true 0", a.metric("queued_bytes") < 9<<20, a.dropped())
	})
}

func TestNearPeerIsFarWhileItsLinkIsCrowded(t *testing.T) {
	for afterPing := time.Duration(0); afterPing < 500*time.Millisecond; afterPing += 100 * time.Millisecond {
		inBubble(t, func(t *testing.T, w *testNetwork) {
			link := &slowLink{rate: 1 << 20}
			a, b := farPair(w, link, nil, nil)
			testkit.Prints(t, "window, connections", "0 1", a.Window(1, 2), link.dials.Load())
			elapse(afterPing)
			for index := range uint64(200) {
				a.Send(1, appendOf(index, 1))
			}
			elapse(6 * time.Second)
			testkit.Prints(t, "far, connections", "true 2", a.Window(1, 2) > 0, link.dials.Load())
			elapse(time.Minute)
			testkit.Prints(t, "messages, window, breaks", "true 0 0", b.metric("messages_received_total") > 50, a.Window(1, 2), a.metric("disconnects_total"))
		})
	}
}

func TestRepeatedProbeCrossesTheLinkOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, b := farPair(w, &slowLink{roundTrip: 150 * time.Millisecond, rate: 1 << 20}, nil, nil)
		for range 4 {
			a.Send(1, appendOf(0, 4))
			elapse(150 * time.Millisecond)
		}
		elapse(time.Second)
		testkit.Prints(t, "within a second", "1", b.metric("messages_received_total"))
		a.Send(1, appendOf(0, 4))
		elapse(time.Second)
		testkit.Prints(t, "later, because the replica may have dropped it", "2", b.metric("messages_received_total"))
	})
}

func TestOverwrittenEntriesAreNotSent(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		link := &slowLink{roundTrip: 80 * time.Millisecond, rate: 8 << 20}
		a, b := farPair(w, link, func(c *Config) { c.Entries = entriesOfTerm(2) }, nil)
		for index := range uint64(200) {
			a.Send(1, appendOf(index, 1))
		}
		elapse(5 * time.Second)
		testkit.Prints(t, "some are missing, raft knows", "true true", logsOf(t, b)[1] < 200, a.told() > 0)
	})
}

func TestQueueOfACutLinkIsDropped(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		link := &slowLink{roundTrip: 80 * time.Millisecond, rate: 1 << 20}
		a, b := farPair(w, link, nil, nil)
		link.cut.Store(true)
		for index := range uint64(200) {
			a.Send(1, appendOf(index, 1))
		}
		elapse(4 * time.Second)
		testkit.Prints(t, "queued, raft knows", "0 true", a.metric("queued_bytes"), a.told() > 0)
		link.cut.Store(false)
		elapse(10 * time.Second)
		a.Send(1, appendOf(0, 2))
		elapse(time.Second)
		testkit.Prints(t, "after the cut", "map[1:2]", logsOf(t, b))
	})
}

// A distant peer's separate connection for appends cannot be opened. The appends must then use the raft connection. Otherwise only
// heartbeats would arrive, so the leader could neither commit nor be replaced.
func TestAppendsUseTheRaftConnectionWhileNoOtherOpens(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		link := &slowLink{roundTrip: 80 * time.Millisecond, rate: 1 << 20}
		link.maxDials.Store(1)
		a, b := farPair(w, link, nil, nil)
		for index := range uint64(20) {
			a.Send(1, appendOf(index, 1))
			elapse(time.Second)
		}
		testkit.Prints(t, "with one connection", "map[1:20]", logsOf(t, b))

		link.maxDials.Store(0)
		elapse(10 * time.Second)
		a.Send(1, appendOf(20, 128)) // on the raft connection, this message would delay the pings for 8 s
		elapse(10 * time.Second)
		testkit.Prints(t, "with two: logs, breaks", "map[1:148] 0", logsOf(t, b), a.metric("disconnects_total"))
	})
}

func TestSnapshotsToAFarPeerShareAConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		var mu sync.Mutex
		var sizes []int64
		link := &slowLink{roundTrip: 80 * time.Millisecond, rate: 32 << 10} // at this rate, a chunk takes longer than Config.Timeout
		a, b := farPair(w, link, nil, func(c *Config) {
			c.ReceiveSnapshot = func(_ identity.NodeID, _ storage.RaftGroupID, _ *pb.Message, r io.Reader) error {
				n, err := io.Copy(io.Discard, r)
				mu.Lock()
				defer mu.Unlock()
				sizes = append(sizes, n)
				return err
			}
		})
		before := link.dials.Load()
		first, second := sendSnap(a, 2, bytesOf(make([]byte, 200_000))), sendSnap(a, 2, bytesOf(nil))
		testkit.NoError(t, errors.Join(<-first, <-second))
		testkit.NoError(t, <-sendSnap(a, 2, bytesOf(make([]byte, 7))))
		testkit.Prints(t, "sizes, connections", "[200000 0 7] 1", sizes, link.dials.Load()-before)
		began := time.Now()
		testkit.NoError(t, <-sendSnap(w.piped(3, nil), 2, bytesOf(nil)))
		testkit.Prints(t, "another sender's wait for the idle series", "0s", time.Since(began))
		elapse(5 * time.Second)
		testkit.Prints(t, "received, failed", "4 0", b.metric("snapshots_received_total"), b.metric("snapshots_failed_total"))
	})
}

func TestSnapshotFollowsWithoutWaitingForTheResult(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		result := make(chan error)
		a, _ := farPair(w, &slowLink{roundTrip: 80 * time.Millisecond, rate: 1 << 20}, nil, func(c *Config) {
			c.ReceiveSnapshot = func(_ identity.NodeID, _ storage.RaftGroupID, _ *pb.Message, r io.Reader) error {
				_, err := io.Copy(io.Discard, r)
				return errors.Join(err, <-result)
			}
		})
		var opened atomic.Bool
		first, second := sendSnap(a, 2, bytesOf(nil)), make(chan error, 1)
		a.SendSnapshot(5, message(pb.MsgSnap, 1, 2, 0), func() (*pb.Snapshot, error) {
			opened.Store(true)
			return nil, nil
		}, bytesOf(nil), func(err error) { second <- err })
		elapse(time.Second)
		testkit.Prints(t, "the second is opened", "true", opened.Load())
		result <- errors.New("no space")
		testkit.Prints(t, "the first is refused, the second may be repeated", "true true", errors.Is(<-first, ErrSnapshot), errors.Is(<-second, replica.ErrBusy))
		elapse(time.Second)
		third := sendSnap(a, 2, bytesOf(nil))
		result <- nil
		testkit.NoError(t, <-third)
	})
}

// pausingConn delays reads to simulate a busy CPU.
type pausingConn struct {
	net.Conn
	pause *atomic.Int64
}

func (c pausingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n == pingBodySize {
		time.Sleep(time.Duration(c.pause.Load()))
	}
	return n, err
}

func TestBusyCPUIsNoDistance(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		var pause atomic.Int64
		w.piped(2, nil)
		a := w.piped(1, func(c *Config) {
			dial := c.Dial
			c.Entries = entriesOfTerm(1)
			c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return pausingConn{conn, &pause}, err
			}
		})
		const ms = time.Millisecond
		for _, phase := range []struct {
			what         string
			pause, lasts time.Duration
			want         string
		}{
			{"a slow start", 7 * ms, 100 * ms, "7ms true"},
			{"the next pongs", 0, time.Second, "0s false"},
			{"a busy CPU", 20 * ms, 30 * time.Second, "0s false"},
			{"a slightly longer route", 20 * ms, time.Minute, "20ms true"},
			{"a much longer route", 150 * ms, 5 * time.Second, "150ms true"},
		} {
			pause.Store(int64(phase.pause))
			a.Connect(nodeID(2))
			elapse(phase.lasts)
			testkit.Prints(t, phase.what, phase.want, a.status(2).RoundTrip, a.Window(1, 2) > 0)
		}
	})
}

func TestIdleSeriesDoesNotDelayStop(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, _ := farPair(w, &slowLink{roundTrip: 80 * time.Millisecond, rate: 1 << 20}, nil, nil)
		testkit.NoError(t, <-sendSnap(a, 2, bytesOf(nil)))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		testkit.NoError(t, a.Stop(ctx))
	})
}

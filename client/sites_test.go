package client

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
)

// links simulates the network between a scripted client and its nodes, by delaying the client's messages.
type links struct {
	mu     sync.Mutex
	delays map[string]time.Duration
}

const (
	farAway = 80 * time.Millisecond
	severed = -1 // the delay of a link that delivers nothing and reports no error
)

func (l *links) set(addr string, delay time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delays[addr] = delay
}

func (l *links) delay(addr string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.delays[addr]
}

// withLinks is like withScript, but adds a network delay for each node.
func withLinks(t *testing.T, targets string, delays map[string]time.Duration, test func(*testing.T, *scriptedClient, *links), opts ...Option) {
	t.Helper()
	l := &links{delays: delays}
	withScript(t, targets, func(t *testing.T, s *scriptedClient) { test(t, s, l) }, append(opts, func(c *config) {
		connect := c.dialer
		c.dialer = func(ctx context.Context, addr string) (net.Conn, error) {
			if err := cross(ctx, time.Now().Add(l.delay(addr)), func() time.Duration { return l.delay(addr) }); err != nil {
				return nil, err
			}
			conn, err := connect(ctx, addr)
			if err != nil {
				return nil, err
			}
			return newDelayedConn(conn, func() time.Duration { return l.delay(addr) }), nil
		}
	})...)
}

// cross blocks until the arrival time has passed and the link is not severed.
func cross(ctx context.Context, arrival time.Time, delay func() time.Duration) error {
	err := sleep(ctx, time.Until(arrival))
	for err == nil && delay() == severed {
		err = sleep(ctx, 10*time.Millisecond)
	}
	return err
}

type delayedConn struct {
	net.Conn
	delay  func() time.Duration
	queue  chan delayedWrite
	ctx    context.Context
	cancel context.CancelFunc
}

type delayedWrite struct {
	at   time.Time
	data []byte
}

func newDelayedConn(conn net.Conn, delay func() time.Duration) net.Conn {
	c := &delayedConn{Conn: conn, delay: delay, queue: make(chan delayedWrite, 1<<10)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	go func() {
		for {
			select {
			case w := <-c.queue:
				if cross(c.ctx, w.at, delay) == nil {
					_, _ = conn.Write(w.data)
				}
			case <-c.ctx.Done():
				return
			}
		}
	}()
	return c
}

func (c *delayedConn) Write(b []byte) (int, error) {
	c.queue <- delayedWrite{time.Now().Add(c.delay()), slices.Clone(b)}
	return len(b), nil
}

func (c *delayedConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// nextWithin returns the first new call, which must arrive at addr before limit has passed.
func (s *scriptedClient) nextWithin(addr string, limit time.Duration) *scriptedRPC {
	s.t.Helper()
	for end := time.Now().Add(limit); !time.Now().After(end); elapse(5 * time.Millisecond) {
		if calls := s.calls.take(); len(calls) > 0 {
			testkit.Equal(s.t, "node", calls[0].addr, addr)
			return calls[0]
		}
	}
	s.t.Fatalf("no call at %s within %v", addr, limit)
	return nil
}

// nodesOfCalls makes n calls, one after another, and returns the nodes that received the calls.
func (s *scriptedClient) nodesOfCalls(n int) string {
	var nodes []string
	for range n {
		go s.Groups(s.t.Context())
		for before := len(nodes); len(nodes) == before; elapse(5 * time.Millisecond) {
			for _, r := range s.calls.take() {
				nodes = append(nodes, r.addr)
				r.send()
			}
		}
	}
	slices.Sort(nodes)
	return strings.Join(slices.Compact(nodes), ",")
}

func TestCallsAreSpreadOverTheNearNodes(t *testing.T) {
	for _, c := range []struct {
		a, b, c time.Duration
		want    string
	}{
		{0, time.Millisecond, 2 * time.Millisecond, "a:1,b:1,c:1"},
		{farAway, 20 * time.Millisecond, 0, "c:1"},
		{severed, 0, 0, "b:1,c:1"},
		{farAway, farAway + 10*time.Millisecond, severed, "a:1,b:1"},
	} {
		withLinks(t, "a:1,b:1,c:1", map[string]time.Duration{"a:1": c.a, "b:1": c.b, "c:1": c.c}, func(t *testing.T, s *scriptedClient, _ *links) {
			testkit.Equal(t, "nodes", s.nodesOfCalls(6), c.want)
		}, WithConnections(3))
	}
}

func TestFirstRequestDoesNotWaitForAFarOrDeadAddress(t *testing.T) {
	for _, delay := range []time.Duration{farAway, severed} {
		for _, use := range []func(*scriptedClient){
			func(s *scriptedClient) { s.publish("r") },
			func(s *scriptedClient) { go s.Groups(s.t.Context()) },
			func(s *scriptedClient) { go s.Work(s.t.Context(), "g", succeed) },
		} {
			withLinks(t, "a:1,b:1", map[string]time.Duration{"a:1": delay}, func(_ *testing.T, s *scriptedClient, _ *links) {
				use(s)
				s.nextWithin("b:1", 50*time.Millisecond)
			})
		}
	}
}

func TestCallLeavesASiteThatIsCutOffAndLaterCallsReturn(t *testing.T) {
	withLinks(t, "a:1,b:1,c:1", map[string]time.Duration{"c:1": farAway}, func(t *testing.T, s *scriptedClient, l *links) {
		s.nodesOfCalls(1)
		elapse(time.Minute)
		l.set("a:1", severed)
		l.set("b:1", severed)
		go s.Groups(t.Context())
		s.nextWithin("c:1", 1600*time.Millisecond).send()
		testkit.Equal(t, "during the cut", s.nodesOfCalls(3), "c:1")
		l.set("b:1", 0)
		elapse(10 * time.Second)
		testkit.Equal(t, "after the cut", s.nodesOfCalls(3), "b:1")
	})
}

func TestCallLeavesANearNodeThatIsUnavailable(t *testing.T) {
	withLinks(t, "a:1,b:1", map[string]time.Duration{"b:1": farAway}, func(t *testing.T, s *scriptedClient, _ *links) {
		s.nodesOfCalls(1)
		elapse(time.Second)
		go s.Groups(t.Context())
		s.next("a:1", 0).end(codes.ResourceExhausted)
		s.nextWithin("a:1", time.Second).refuse(time.Millisecond)
		s.nextWithin("b:1", time.Second).send()
	})
}

func TestPacketsLeaveASilentNodeWithinOneAndAHalfSeconds(t *testing.T) {
	withLinks(t, "a:1,b:1", map[string]time.Duration{"b:1": 20 * time.Millisecond}, func(t *testing.T, s *scriptedClient, l *links) {
		s.publish("r")
		s.next("a:1", 0).packets("r 1.1")
		l.set("a:1", severed)
		r := s.nextWithin("b:1", 1500*time.Millisecond)
		elapse(500 * time.Millisecond)
		r.packets("r 1.1")
	})
}

func TestWorkerStaysThroughADelayOrItsOwnOutage(t *testing.T) {
	withLinks(t, "a:1,b:1", map[string]time.Duration{"a:1": 150 * time.Millisecond, "b:1": 150 * time.Millisecond}, func(t *testing.T, s *scriptedClient, l *links) {
		go s.Work(t.Context(), "g", succeed)
		r := s.nextWithin("a:1", time.Second)
		for range 20 { // each interruption is long enough for two TCP retransmissions
			l.set("a:1", severed)
			elapse(1200 * time.Millisecond)
			l.set("a:1", 150*time.Millisecond)
			elapse(1700 * time.Millisecond)
		}
		l.set("a:1", severed)
		l.set("b:1", severed)
		elapse(5 * time.Second)
		s.calls.expect(t, "new streams")
		testkit.Equal(t, "the stream is over", r.over(), false)
	})
}

// The client's own link is congested, so all nodes answer equally late. The worker must not switch nodes.
func TestWorkerStaysWhileItsOwnLinkIsCongested(t *testing.T) {
	withLinks(t, "a:1,b:1", map[string]time.Duration{}, func(t *testing.T, s *scriptedClient, l *links) {
		go s.Work(t.Context(), "g", succeed)
		r := s.nextWithin("a:1", time.Second)
		elapse(time.Second)
		l.set("a:1", 1900*time.Millisecond)
		l.set("b:1", 1900*time.Millisecond)
		for range 30 {
			r.send()
			elapse(2300 * time.Millisecond)
		}
		s.calls.expect(t, "new streams")
	})
}

func TestDiscoveredNodeIsPreferredOnlyInTheSameCluster(t *testing.T) {
	for cluster, want := range map[string]string{"ours": "b:1", "other": "a:1"} {
		withLinks(t, "a:1", map[string]time.Duration{"a:1": farAway}, func(t *testing.T, s *scriptedClient, _ *links) {
			s.describe.Store(true)
			s.startDiscovery()
			const nodes = `cluster_id:"ours" nodes{addresses{grpc:"b:1"}}`
			s.nextWithin("a:1", time.Second).send(nodes)
			s.nextWithin("a:1", discoveryInterval+time.Second).send(nodes)
			s.next("b:1", 0).send(`cluster_id:"` + cluster + `"`)
			testkit.Equal(t, cluster, s.nodesOfCalls(2), want)
		})
	}
}

func TestDefaultCreditGrowsWithTheDistanceToTheLeader(t *testing.T) {
	for _, c := range []struct {
		roundTrip time.Duration
		option    WorkOption
		want      uint32
	}{
		{20 * time.Millisecond, WithConcurrency(8), 32},
		{150 * time.Millisecond, WithConcurrency(8), 960},
		{150 * time.Millisecond, WithCredit(32), 32},
	} {
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
			w := s.worker(c.option)
			w.send(`deliveries{packet{repo_id:"r"} sequence:1 lease_token:1 lease_ms:30000}`)
			w.started.one(t).finish(nil)
			elapse(c.roundTrip)
			w.send(`settlements{repo_id:"r" sequence:1}`)
			elapse(maxScanInterval)
			w.says(`settlements{repo_id:"r" sequence:1 lease_token:1 outcome:DONE}`)
			testkit.Equal(t, "credit", w.credit, c.want)
		})
	}
}

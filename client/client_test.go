package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/hashtable"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestErrorsNameTheFailedCall(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c, ctx, p, q := offlineClient(t, "a:1"), t.Context(), &Packet{RepoID: "r"}, DeadLetterQuery{Group: "g"}
		c.Close()
		for _, x := range []struct {
			results []any
			want    string
		}{
			{testkit.Values(c.Publish(ctx, p)), `publish to "r"`},
			{testkit.Values(c.PublishAsync(ctx, p, nil)), `publish to "r"`},
			{testkit.Values(c.PublishBatch(ctx, []*Packet{p})), `publish to "r"`},
			{testkit.Values(c.Publish(ctx, &Packet{RepoID: "o\u0308"})), "publish to \"o\u0308\""},
			{testkit.Values(c.Call(ctx, p, "g")), "call r"},
			{testkit.Values(c.Result(ctx, "r", 1, "g")), "result of a packet in r"},
			{testkit.Values(c.Lookup(ctx, "r", 1)), "lookup packet in r"},
			{testkit.Values(c.ReadPackets(ctx, "r", 1, 1)), "read packets of r"},
			{testkit.Values(c.Repository(ctx, "r")), "get repository r"},
			{testkit.Values(c.Unpark(ctx, "r")), "unpark repository r"},
			{testkit.Values(c.Cluster(ctx)), "describe cluster"},
			{testkit.Values(c.DrainNode(ctx, "n")), "drain node n"},
			{testkit.Values(c.RemoveNode(ctx, "n")), "remove node n"},
			{testkit.Values(c.Workers(ctx, "g")), "list workers"},
			{testkit.Values(c.Groups(ctx)), "list groups"},
			{testkit.Values(c.Group(ctx, "g")), "list groups"},
			{testkit.Values(c.CreateGroup(ctx, "g", GroupSettings{})), `create group "g"`},
			{testkit.Values(c.UpdateGroup(ctx, "g", GroupSettings{})), `update group "g"`},
			{testkit.Values(c.DeleteGroup(ctx, "g")), `delete group "g"`},
			{testkit.Values(c.DeadLetters(ctx, q)), "list dead letters of g"},
			{testkit.Values(c.RedriveDeadLetter(ctx, "g", "r", 1)), "redrive dead letters of g"},
			{testkit.Values(c.DiscardDeadLetter(ctx, "g", "r", 1)), "discard dead letters of g"},
		} {
			err, _ := x.results[len(x.results)-1].(error)
			testkit.Equal(t, x.want, testkit.Values(fmt.Sprint(err), errors.Is(err, ErrClosed)), testkit.Values(x.want+": client is closed", true))
		}
	})
}

// The code of a refusal could claim that nothing was done, which may be false for an earlier try.
func TestTimedOutCallQuotesItsLastFailure(t *testing.T) {
	for name, x := range map[string]struct {
		timeout time.Duration
		tries   []int64 // the delay before each, in ms
	}{
		"during a delay":      {50 * time.Millisecond, []int64{0}},
		"during a try":        {time.Second, []int64{0}},
		"between three tries": {350 * time.Millisecond, []int64{0, 100, 200}},
	} {
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(x.timeout, cancel)
			out := background(func() []any { return testkit.Values(s.ResolveRepository(ctx, "o\u0308")) })
			for _, ms := range x.tries {
				s.next("a:1", millis(ms)).end(codes.ResourceExhausted)
			}
			elapse(time.Second)
			err := lastError(out)
			testkit.Equal(t, name, testkit.Values(fmt.Sprint(err), errors.Is(err, context.Canceled), ErrorCode(err)), testkit.Values("context canceled; last failure: RESOURCE_EXHAUSTED: m", true, ""))
		})
	}
}

func TestRefusalDoesNotHideAnEarlierUnknownOutcome(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		out := background(func() []any { return testkit.Values(s.Cancel(t.Context(), "r", 1)) })
		s.next("a:1", 0).end(codes.Unknown)
		s.next("a:1", millis(100)).end(codes.ResourceExhausted)
		s.next("a:1", millis(200)).end(codes.ResourceExhausted)
		elapse(time.Second)
		testkit.Equal(t, "code", ErrorCode(lastError(out)), CodeUnknown)
	})
}

func TestRepeatedCallBacksOffBetweenItsRounds(t *testing.T) {
	withScript(t, "a:1", func(_ *testing.T, s *scriptedClient) {
		go s.ResolveRepository(s.t.Context(), "o\u0308")
		for _, ms := range []int64{0, 100, 200, 100, 100, 200, 200, 100} {
			s.next("a:1", millis(ms)).end(codes.Unavailable)
		}
		s.next("a:1", 200*time.Millisecond).refuse(5 * time.Second)
		s.next("a:1", 5*time.Second)
	})
}

func TestRepeatedCallEndsWithItsContext(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		calls := 0
		err := offlineClient(t, "a:1").invokeUntil(ctx, func(context.Context, waystationv1.WaystationClient) error {
			calls++
			cancel(io.EOF)
			return nil
		}, func() bool { return calls > 1 })
		testkit.Equal(t, "error and calls", testkit.Values(err, calls), testkit.Values(io.EOF, 1))
	})
}

func TestCloseWakesCallersThatWaitForTheWindow(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := offlineClient(t, "a:1", WithWindow(1))
		testkit.Equal(t, "room", c.window.acquire(t.Context(), 1), nil)
		out := background(func() []any { return testkit.Values(c.Publish(t.Context(), &Packet{RepoID: "r"})) })
		c.Close()
		err := lastError(out)
		testkit.Equal(t, "closed, and full", []bool{errors.Is(err, ErrClosed), errors.Is(err, ErrWindowFull)}, []bool{true, false})
	})
}

// This test runs outside a bubble, which changes GOMAXPROCS under the race detector.
func TestPublishersFollowTheConnectionsUpToHalfTheCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(6))
	for connections, want := range map[int][]string{2: {"a:1"}, 3: {"a:1", "b:1"}, 4: {"a:1", "b:1"}, 9: {"a:1", "b:1", "a:1"}} {
		c := dialNodes(t, "a:1,b:1", nil, WithConnections(connections))
		var first []string
		for i, p := range c.publishers {
			first = append(first, p.nextTarget(time.Now()).addr)
			testkit.Equal(t, "has its own connections", p.conns == c.connSets[i], true)
		}
		testkit.Equal(t, fmt.Sprint("first targets with connections: ", connections), first, want)
	}
}

func TestEveryPublisherIsFlushedUpdatedAndClosed(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.cfg.producer, s.producer = "p", "p"
		second := newPublisher(s.Client, s.connSets[0], 1)
		s.publishers = append(s.publishers, second)
		repo := "r"
		for i := 0; hashtable.HashString(repo)%2 == 0; i++ {
			repo = fmt.Sprint(i)
		}
		s.publish(repo, repo)
		r := s.next("a:1", 0).packets(repo+" 1.1", repo+" 1.2")
		r.send(routesOf("x", "a", 1, 1), refusalFor(0, CodeInvalidArgument, 0), gapFor(1))
		testkit.Equal(t, "has the routes", second.leaderMap != nil, true)
		s.next("a:1", 0).send(`epoch:2`)
		r.packets(repo + " 2.1").send(refusalFor(2, CodeResourceExhausted, 9000))
		mentions(t, timesOut(t, time.Second, func(ctx context.Context) []any { return testkit.Values(s.Flush(ctx)) }).Error(), "the last refusal was for")
		release := make(chan struct{})
		testkit.Equal(t, "publish", s.PublishAsync(t.Context(), &Packet{RepoID: repo}, func(Receipt, error) { <-release }), nil)
		closed := background(func() []any { return testkit.Values(s.Close()) })
		closed.expect(t, "Close returned before the callback")
		close(release)
		closed.expect(t, "Close", nil)
	})
}

func TestInvalidTargetKeepsItsCause(t *testing.T) {
	_, err := Dial(t.Context(), "a:1,no port")
	_, ok := errors.AsType[*net.AddrError](err)
	testkit.Equal(t, "error", testkit.Values(ok, fmt.Sprint(err)), testkit.Values(true, `dial a:1,no port: target "no port": address no port: missing port in address`))
}

func TestCallAlsoTriesDiscoveredNodesThreeTimes(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		s.connSets[0].addTarget("b:1")
		out := background(func() []any { return testkit.Values(s.Groups(t.Context())) })
		for i, ms := range []int64{0, 100, 200, 400, 800, 1600} {
			s.next([]string{"a:1", "b:1"}[i%2], millis(ms)).end(codes.ResourceExhausted)
		}
		testkit.Equal(t, "code", ErrorCode(lastError(out)), CodeResourceExhausted)
	})
}

package api

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/quota"
)

// wantAtLimit requires a refusal with a delay and a text, and returns its details.
func wantAtLimit(t *testing.T, err error, text string) *waystationv1.Error {
	t.Helper()
	for _, d := range status.Convert(err).Details() {
		if e, ok := d.(*waystationv1.Error); ok && status.Code(err) == codes.ResourceExhausted && strings.Contains(e.GetMessage(), text) && e.GetRetryAfterMs() > 0 {
			return e
		}
	}
	t.Fatalf("got %v, want a refusal with %q", err, text)
	return nil
}

func limitedPublish(ctx context.Context, c waystationv1.WaystationClient) error {
	_, err := c.Publish(ctx, &waystationv1.PublishRequest{Packet: code("a", nil)})
	return err
}

// limitedStream opens a stream, and returns the function that ends it.
func limitedStream(ctx context.Context, t *testing.T, c waystationv1.WaystationClient) (end func(), _ error) {
	ctx, cancel := context.WithCancel(ctx)
	s, err := c.PublishStream(ctx)
	testkit.NoError(t, err)
	_ = s.Send(&waystationv1.PublishStreamRequest{Packets: pacedPackets(0, 1, 0)}) // Recv has the error
	_, err = s.Recv()
	return func() { cancel(); synctest.Wait() }, err
}

func TestConnectionsAreLimited(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Connections: 2})
		one, other := f.key("one", "publish", quota.Limits{Connections: 1}), f.key("other", "publish", quota.Limits{})
		first, firstConn := f.dial()
		var together sync.WaitGroup
		for range 10 { // calls that begin together share the connection's slot
			together.Go(func() { testkit.Equal(t, "first calls", limitedPublish(one.ctx, first), nil) })
		}
		together.Wait()
		second, _ := f.dial()
		third, _ := f.dial()
		wantAtLimit(t, limitedPublish(one.ctx, second), "the key one is at its limit of 1 connections")
		testkit.NoError(t, limitedPublish(other.ctx, second))
		testkit.NoError(t, limitedPublish(other.ctx, first))
		late := f.key("late", "publish", quota.Limits{Connections: 1})
		wantAtLimit(t, limitedPublish(late.ctx, third), "the namespace default is at its limit of 2 connections")
		testkit.NoError(t, firstConn.Close())
		synctest.Wait()
		testkit.NoError(t, limitedPublish(late.ctx, third)) // the refusal has not kept the key's slot
	})
}

func TestRequestsAreLimited(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Requests: 1})
		key := f.key("k", "publish", quota.Limits{})
		c, _ := f.dial()
		for range 3 { // calls return their slots, however they end
			testkit.NoError(t, limitedPublish(key.ctx, c))
			testkit.Equal(t, "a bad request", status.Code(testkit.ErrorOf(c.Publish(key.ctx, &waystationv1.PublishRequest{}))), codes.InvalidArgument)
			end, err := limitedStream(key.ctx, t, c)
			testkit.NoError(t, err)
			wantAtLimit(t, limitedPublish(key.ctx, c), "limit of 1 requests and streams in progress")
			end()
		}
	})
}

func TestSettlementsGetInWhenOtherCallsHaveUsedEverythingUp(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Connections: 1, Requests: 1})
		sender, key := f.key("sender", "publish", quota.Limits{}), f.key("worker", "work", quota.Limits{})
		first, _ := f.dial()
		second, _ := f.dial()
		end, err := limitedStream(sender.ctx, t, first)
		testkit.NoError(t, err)
		defer end()
		for _, c := range []waystationv1.WaystationClient{first, second} {
			wantAtLimit(t, testkit.ErrorOf(c.Pull(key.ctx, &waystationv1.PullRequest{Group: "g"})), "limit of 1")
			testkit.Must(c.Settle(key.ctx, &waystationv1.SettleRequest{Group: "g"}))
			wantAtLimit(t, limitedPublish(sender.ctx, c), "limit of 1")
		}
	})
}

func TestRefusedSlotCarriesTheLimitAndAComputedDelay(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Packets: 100, Requests: 1})
		key := f.key("k", "publish", quota.Limits{Connections: 1})
		wantRefusal := func(c waystationv1.WaystationClient, want ...string) {
			t.Helper()
			var trailer metadata.MD
			_, err := c.Publish(key.ctx, &waystationv1.PublishRequest{Packet: code("a", nil)}, grpc.Trailer(&trailer))
			testkit.Equal(t, "delay, in 100 ms", wantAtLimit(t, err, "at its limit of 1").GetRetryAfterMs()/100, 12)
			testkit.Equal(t, "trailer", limitFields(trailer.Get), want)
		}
		first, firstConn := f.dial()
		end, err := limitedStream(key.ctx, t, first)
		testkit.NoError(t, err)
		<-time.After(1200 * time.Millisecond)
		end()
		testkit.NoError(t, firstConn.Close())
		synctest.Wait()

		second, _ := f.dial()
		third, _ := f.dial()
		end, err = limitedStream(key.ctx, t, second)
		testkit.NoError(t, err)
		defer end()
		wantRefusal(third, "key connections", "1", "0", "2")
		wantRefusal(second, "namespace requests", "1", "0", "2")
	})
}

func limitFields(get func(name string) []string) (values []string) {
	for _, name := range []string{"Resource", "Limit", "Remaining", "Reset"} {
		values = append(values, get("RateLimit-"+name)...)
	}
	return values
}

func TestRevokedKeyReturnsItsSlots(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Connections: 1, Requests: 1})
		greedy, other := f.key("greedy", "publish", quota.Limits{}), f.key("other", "publish", quota.Limits{})
		first, firstConn := f.dial()
		second, _ := f.dial()
		testkit.NoError(t, limitedPublish(greedy.ctx, first))
		ctx, stuck, err := f.admit(t.Context(), greedy, "Publish")
		testkit.NoError(t, err)
		greedy.revoke()
		synctest.Wait()
		end, err := limitedStream(other.ctx, t, second)
		testkit.NoError(t, err)
		defer end()
		stuck.Finish(ctx, nil) // neither this nor the connection's end returns a slot again
		testkit.NoError(t, firstConn.Close())
		synctest.Wait()
		third, _ := f.dial()
		wantAtLimit(t, limitedPublish(other.ctx, second), "1 requests")
		wantAtLimit(t, limitedPublish(other.ctx, third), "1 connections")
	})
}

// limitedChanges begins n calls of a rule at the same moment, and returns a function that waits for them and
// returns how many were admitted.
func limitedChanges(f *limitedFixture, key limitedKey, rule string, n int) (wait func() int64) {
	var admitted atomic.Int64
	var running sync.WaitGroup
	for range n {
		running.Go(func() {
			ctx, caller, err := f.admit(f.t.Context(), key, rule)
			if caller.Finish(ctx, nil); err == nil {
				admitted.Add(1)
			}
		})
	}
	synctest.Wait()
	return func() int64 { running.Wait(); return admitted.Load() }
}

func TestChangesAreLimitedInRate(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{})
		admin, begin := f.key("admin", "admin", quota.Limits{}), time.Now()
		testkit.Equal(t, "without limits", limitedChanges(f, admin, "CreateGroup", 200)(), 200)
		f.gate.Put("limits", quota.Limits{Groups: 5}.Proto(false))
		wait := limitedChanges(f, admin, "CreateGroup", 200)
		_, _, err := f.admit(t.Context(), admin, "DeleteGroup")
		wantAtLimit(t, GRPCError(err), "20 changes a second")
		testkit.Equal(t, "the burst, and two seconds' worth", []any{wait(), time.Since(begin)}, []any{int64(140), 2 * time.Second})
	})
}

func TestRedrivesCountForTheRate(t *testing.T) {
	for name, x := range map[string]struct {
		limits  quota.Limits
		discard bool
		limit   uint32
		calls   int
		each    uint64 // the number of dead letters that each call handles
		takes   time.Duration
	}{
		"no rate":         {quota.Limits{}, false, 0, 1, 5, 0},
		"many pages":      {quota.Limits{Packets: 1}, false, 0, 3, 5, 13 * time.Second},
		"many calls":      {quota.Limits{Packets: 1}, false, 1, 5, 1, 3 * time.Second},
		"discards do not": {quota.Limits{Packets: 1}, true, 0, 1, 5, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				f := newLimitedFixture(t, x.limits)
				key, begin := f.key("k", "admin", quota.Limits{}), time.Now()
				c, _ := f.dial()
				for range x.calls {
					if x.discard {
						testkit.Equal(t, "discarded", testkit.Must(c.DiscardDeadLetters(key.ctx, &waystationv1.DiscardDeadLettersRequest{All: true})).GetDiscarded(), x.each)
					} else {
						testkit.Equal(t, "redriven", testkit.Must(c.RedriveDeadLetters(key.ctx, &waystationv1.RedriveDeadLettersRequest{Limit: x.limit})).GetRedriven(), x.each)
					}
				}
				testkit.Equal(t, "time", time.Since(begin).Round(time.Millisecond), x.takes)
			})
		})
	}
}

func TestSlowRedriveWithALimitReturnsACursor(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Packets: 1})
		ctx, caller, err := f.admit(t.Context(), f.key("k", "admin", quota.Limits{}), "RedriveDeadLetters")
		testkit.NoError(t, err)
		defer caller.Finish(ctx, nil)
		caller.Share().Reserve(10, 0, 0) // a debt of nine seconds
		resp, err := f.calls.RedriveDeadLetters(ctx, &waystationv1.RedriveDeadLettersRequest{Group: "g", Limit: 100})
		testkit.NoError(t, err)
		testkit.Equal(t, "redriven, and a cursor", []any{resp.GetRedriven(), resp.GetCursor() != ""}, []any{uint64(2), true})
	})
}

func TestAdminGetsInWhenAKeyHasUsedEverythingUp(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{Packets: 1, Connections: 1, Requests: 41})
		greedy, admin := f.key("greedy", "publish", quota.Limits{}), f.key("admin", "admin", quota.Limits{})
		c, _ := f.dial()
		end, err := limitedStream(greedy.ctx, t, c)
		testkit.NoError(t, err)
		defer end()
		for range 100 {
			limitedChanges(f, greedy, "OpenProducer", 1)()
		}
		defer limitedChanges(f, greedy, "OpenProducer", 40)()
		wantAtLimit(t, limitedPublish(greedy.ctx, c), "41 requests")

		deleteGroup := func() error {
			c, _ := f.dial()
			if _, err := c.DescribeCluster(admin.ctx, &waystationv1.DescribeClusterRequest{}); err != nil {
				return err
			}
			_, err := c.DeleteGroup(admin.ctx, &waystationv1.DeleteGroupRequest{Name: "ci"})
			return err
		}
		begin := time.Now()
		for range 16 {
			testkit.NoError(t, deleteGroup())
		}
		testkit.Equal(t, "the administrator's wait", time.Since(begin), 0)
		wantAtLimit(t, deleteGroup(), "16 connections") // nor can an administrator fill the port
	})
}

func TestWrongKeysSlowNobodyElseDown(t *testing.T) {
	const perSecond, seconds, nodes = 10_000, 1, 3
	testkit.Bubble(t, func(t *testing.T) {
		f := newLimitedFixture(t, quota.Limits{})
		good := f.key("good", "publish", quota.Limits{})
		c, _ := f.dial()
		var running sync.WaitGroup
		var delayed atomic.Int64
		for range 100 * seconds {
			for range perSecond / 100 {
				running.Go(func() {
					begin := time.Now()
					ctx, caller, err := f.admit(t.Context(), limitedKey{text: apikey.New()}, "Publish")
					testkit.Equal(t, "a wrong key", HTTPStatus(ErrorOf(Finish(ctx, caller, f.calls.rules["Publish"], err))), http.StatusUnauthorized)
					if time.Since(begin) >= time.Second {
						delayed.Add(1)
					}
				})
			}
			<-time.After(10 * time.Millisecond)
			begin := time.Now() // all these calls count as from one address
			testkit.Equal(t, "a valid key", []any{limitedPublish(good.ctx, c), time.Since(begin)}, []any{nil, time.Duration(0)})
		}
		running.Wait()
		// All nodes together may ask ten times a second. Subtract two: no pause precedes the first question, and the last comes after the flood.
		if n := f.gate.Questions(); (n-2)*nodes > 10*seconds || n == 0 || delayed.Load() < 500 {
			t.Errorf("%d questions by one of %d nodes in %d s, and %d delayed refusals", n, nodes, seconds, delayed.Load())
		}
	})
}

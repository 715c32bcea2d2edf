package api

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// loggedSession logs the calls that change a session, and the settings that it was opened with.
type loggedSession struct {
	*fakeSession
	cfg   delivery.SessionConfig
	calls []string
	err   error
}

// oneSession is a Delivery that opens the same session for every worker.
type oneSession struct {
	Delivery
	session *loggedSession
}

func (d oneSession) Open(_ context.Context, cfg delivery.SessionConfig) (Session, error) {
	d.session.cfg = cfg
	return d.session.asSession(), nil
}

func (s *loggedSession) asSession() Session { return sessionCalls{s.fakeSession, s} }

type sessionCalls struct {
	*fakeSession
	log *loggedSession
}

func (s sessionCalls) note(call ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.calls = append(s.log.calls, fmt.Sprint(call...))
}

func (s sessionCalls) Err() error         { return s.log.err }
func (s sessionCalls) SetCredit(n uint32) { s.note("credit ", n) }
func (s sessionCalls) Drain()             { s.note("drain") }
func (s sessionCalls) Release()           { s.note("release") }
func (s sessionCalls) Close()             { s.note("close") }

func (s sessionCalls) Return(list []delivery.LeaseRef) {
	s.note("return ", len(list))
	s.fakeSession.Return(list)
}

func (s sessionCalls) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	s.note("settle ", len(list))
	s.fakeSession.Settle(list, done)
}

func (s sessionCalls) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	s.note("renew ", len(list))
	s.fakeSession.Renew(list, done)
}

// takeCalls returns the calls since the last time.
func (s *loggedSession) takeCalls() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := strings.Join(s.calls, ", ")
	s.calls = nil
	return text
}

// pipedWorker is a worker's stream in a bubble.
type pipedWorker struct {
	*pipedStream
	*loggedSession
	api *Calls
	log strings.Builder
}

const largeOpen = `{"open":{"group":"g","worker":"w","large_messages":true}}`

func newPipedWorker(t *testing.T, first string) *pipedWorker {
	w := &pipedWorker{api: NewCalls(nil, nil, nil, NewHealth(nil), wire.DefaultLimits())}
	w.api.SetLogger(slog.New(slog.NewTextHandler(&w.log, nil)))
	w.connect(t, first)
	return w
}

func (w *pipedWorker) connect(t *testing.T, first string) {
	w.loggedSession = &loggedSession{fakeSession: newFakeSession()}
	w.api.delivery = oneSession{session: w.loggedSession}
	g := NewGRPC(w.api, 0)
	w.pipedStream = startStream(t, g, g.work)
	w.request(first)
	w.takeSent() // Ready
}

func (w *pipedWorker) request(text string) { w.send(&waystationv1.WorkRequest{}, text) }

// responses describes the messages since the last call.
func (w *pipedWorker) responses() (list []string) {
	for _, data := range w.takeSent() {
		r := &waystationv1.WorkResponse{}
		testkit.NoError(w.t, proto.Unmarshal(data, r))
		var parts []string
		r.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			if f.IsList() {
				v = protoreflect.ValueOf(int64(v.List().Len()))
			}
			parts = append(parts, fmt.Sprint(f.Name(), "=", v))
			return true
		})
		slices.Sort(parts)
		list = append(list, strings.Join(parts, " "))
	}
	return list
}

func deliveryWithContent(size int) delivery.Delivery {
	d := aDelivery()
	d.Packet = wire.AppendPacket(nil, &wire.PacketFields{RepoID: "r", Content: make([]byte, size)})
	return d
}

func TestEveryFieldOfOpenReachesTheSession(t *testing.T) {
	for open, want := range map[string]delivery.SessionConfig{
		`"group":"g","worker":"w","name":"n","lease_ms":1,"max_batch":2,"credit":3,"variant":"v","weight":4,"version":"1.5","metadata":{"a":"b"},"heartbeat_ms":6`: {
			Group: "g", Worker: "w", Name: "n", LeaseMs: 1, MaxBatch: 2, Credit: 3, Variant: "v", Weight: 4, Version: "1.5",
			Description: &delivery.WorkerDescription{Name: "n", Version: "1.5", Weight: 4, Metadata: map[string]string{"a": "b"}, HeartbeatMs: 6},
		},
		`"existing_group":true`:                      {},
		`"reports_started":true`:                     {},
		`"large_leases":true`:                        {LargeLeases: true},
		`"extra_packets":true`:                       {},
		`"large_messages":true`:                      {},
		`"extra_packets":true,"large_messages":true`: {ExtraPackets: true},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			want.HidesStarts = open != `"reports_started":true`
			want.Description = cmp.Or(want.Description, &delivery.WorkerDescription{})
			got := newPipedWorker(t, `{"open":{`+open+`}}`).cfg
			testkit.Equal(t, open+": revoked leases are reported", got.OnRevoked != nil, true)
			got.OnRevoked, got.Handouts, got.Description.Drain, got.Description.Liveness = nil, nil, nil, nil // not compared, because each stream creates its own values
			testkit.Equal(t, open, got, want)
		})
	}
}

// A credit of 0 is a heartbeat, which only a request without any other content causes.
func TestWorkRequestsBecomeSessionCalls(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, `{"open":{"large_messages":true},"credit":5,"renewals":[{}]}`)
		testkit.Equal(t, "first request", w.takeCalls(), "renew 1")
		for _, x := range []struct {
			request, calls string
			responses      []string
		}{
			{`{}`, "credit 0", nil},
			{`{"credit":1}`, "credit 1", nil},
			{`{"settlements":[{},{}]}`, "settle 2", []string{"settlements=2"}},
			{`{"renewals":[{}],"credit":7}`, "renew 1, credit 7", []string{"renewals=1"}},
			{`{"renewals":[{}]}`, "renew 1", []string{"renewals=1"}},
			{`{"returns":[{},{}]}`, "return 2, renew 2", []string{"returned=2"}},
			{`{"returns":[{}],"credit":2}`, "credit 2, return 1, renew 1", []string{"returned=1"}},
			{`{"drain":true}`, "drain", nil},
		} {
			w.request(x.request)
			testkit.Equal(t, x.request, w.callsDuring(returnCheckDelay), x.calls)
			testkit.Equal(t, x.request, w.responses(), x.responses)
			testkit.Equal(t, "unread answers", w.api.unread.count.Load(), 0)
		}
	})
}

// A worker that did not drain, or whose stream broke, may still be running its packets.
func TestOnlyADrainedWorkerThatLeavesReleasesItsPackets(t *testing.T) {
	for _, x := range []struct {
		request string
		end     func(*pipedWorker)
		calls   string
		fails   bool
	}{
		{`{"drain":true}`, (*pipedWorker).closeSend, "release, close", false},
		{`{}`, (*pipedWorker).closeSend, "close", false},
		{`{"drain":true}`, func(w *pipedWorker) { w.request(largeOpen) }, "close", true},
		{`{"drain":true}`, func(w *pipedWorker) { w.cancel() }, "close", true},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			w := newPipedWorker(t, largeOpen)
			w.request(x.request)
			w.takeCalls()
			x.end(w)
			synctest.Wait()
			testkit.Equal(t, x.request, []any{w.takeCalls(), w.ended, w.pipedStream.err != nil}, []any{x.calls, true, x.fails})
		})
	}
}

func TestDrainOfTheNodeDrainsTheSessionOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		w.put(aDelivery())
		w.responses()
		w.api.health.Drain()
		testkit.Equal(t, "responses", w.responses(), []string{"draining=true"})
		testkit.Equal(t, "calls, ended", []any{w.takeCalls(), w.ended}, []any{"drain", false})
	})
}

func TestWorkerThatClosedItsSideGetsOnlyAnswers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		w.onSettle = func(list []delivery.Settlement, done func([]delivery.SettleReply)) {
			time.AfterFunc(time.Second, func() { done(settleAll(list)) })
		}
		w.request(`{"settlements":[{}]}`)
		w.closeSend()
		w.put(aDelivery())
		time.Sleep(time.Second)
		testkit.Equal(t, "responses", w.responses(), []string{"settlements=1"})
		testkit.Equal(t, "ended", w.ended, true)
	})
}

func TestDeliveriesAreSplitIntoMessagesThatClientsReceive(t *testing.T) {
	half, large := deliveryWithContent(maxMessageBytes/2), deliveryWithContent(maxMessageBytes)
	for name, x := range map[string]struct {
		waiting []delivery.Delivery
		request string
		want    []string
	}{
		"two halves":            {[]delivery.Delivery{half, half, aDelivery()}, `{"renewals":[{}]}`, []string{"deliveries=1 renewals=1 returnable=true", "deliveries=2 returnable=true"}},
		"large with a renewal":  {[]delivery.Delivery{large}, `{"renewals":[{}]}`, []string{"renewals=1 returnable=true", "deliveries=1 returnable=true"}},
		"large with an outcome": {[]delivery.Delivery{large}, `{"settlements":[{}]}`, []string{"returnable=true settlements=1", "deliveries=1 returnable=true"}},
		"large with a return":   {[]delivery.Delivery{large}, `{"returns":[{}]}`, []string{"deliveries=1 returnable=true returned=1"}},
		"more than one take":    {slices.Repeat([]delivery.Delivery{aDelivery()}, 1025), `{"renewals":[{}]}`, []string{"deliveries=1024 renewals=1 returnable=true", "deliveries=1 returnable=true"}},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			w := newPipedWorker(t, largeOpen)
			w.waiting = x.waiting // without a signal, so that they leave with the answer
			w.request(x.request)
			w.callsDuring(returnCheckDelay)
			testkit.Equal(t, name, w.responses(), x.want)
		})
	}
}

func TestStreamThatBreaksAtALargeMessageIsLogged(t *testing.T) {
	large := deliveryWithContent(maxMessageBytes)
	for name, x := range map[string]struct {
		sent   []delivery.Delivery
		logged bool
	}{
		"large":             {[]delivery.Delivery{large}, true},
		"small":             {[]delivery.Delivery{aDelivery()}, false},
		"small after large": {[]delivery.Delivery{large, aDelivery()}, false},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			w := newPipedWorker(t, largeOpen)
			w.put(x.sent...)
			synctest.Wait()
			w.cancel()
			synctest.Wait()
			testkit.Equal(t, name, strings.Contains(w.log.String(), `max_receive_message_length)" namespace=default group=g worker=w`), x.logged)
		})
	}
}

func TestOnlyAWorkerWithoutLargeMessagesIsProbed(t *testing.T) {
	for first, want := range map[string]int{largeOpen: 2, `{"open":{}}`: 1} {
		testkit.Bubble(t, func(t *testing.T) {
			w := newPipedWorker(t, first)
			large := deliveryWithContent(4 << 20)
			large.ExpiresMs = time.Now().UnixMilli() + 2000
			w.put(aDelivery(), large)
			testkit.Equal(t, "messages at once", len(w.responses()), want)
			time.Sleep(1100 * time.Millisecond) // only the probe's timer wakes the stream
			testkit.Equal(t, "messages after half a lease", len(w.responses()), 2-want)
		})
	}
}

func TestWorkerWhoseStreamsReplaceEachOtherGetsItsOwnID(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		for range 2 {
			testkit.Equal(t, "worker", w.cfg.Worker, "w")
			w.loggedSession.err = w.Err()
			close(w.done)
			synctest.Wait()
			w.connect(t, largeOpen)
		}
		testkit.Equal(t, "own id, name, anonymous", []any{w.cfg.Worker != "w", w.cfg.Name, w.cfg.Anonymous}, []any{true, "w", true})
		time.Sleep(conflictDuration)
		w.connect(t, largeOpen)
		testkit.Equal(t, "worker an hour later", w.cfg.Worker, "w")
	})
}

func TestEndedSessionDeliversNothingMore(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		w := newPipedWorker(t, largeOpen)
		w.waiting, w.loggedSession.err = []delivery.Delivery{aDelivery()}, stale
		close(w.done)
		testkit.Equal(t, "responses", w.responses(), nil)
		testkit.Equal(t, "status", status.Code(w.pipedStream.err), codes.FailedPrecondition)
	})
}

func TestWaitOutlastsTheReadersOfStreams(t *testing.T) {
	for _, method := range []string{"Work", "PublishStream"} {
		testkit.Bubble(t, func(t *testing.T) {
			c := NewCalls(nil, &fakeDelivery{session: newFakeSession()}, nil, NewHealth(nil), wire.DefaultLimits())
			g := NewGRPC(c, 0)
			s := startStream(t, g, map[string]grpc.StreamHandler{"Work": g.work, "PublishStream": g.publishStream}[method])
			if method == "Work" {
				s.send(&waystationv1.WorkRequest{}, largeOpen)
			}
			s.cancel()
			synctest.Wait()
			begin := time.Now()
			g.Wait()
			testkit.Equal(t, method, []any{s.ended, s.err != nil, time.Since(begin)}, []any{true, true, time.Millisecond})
		})
	}
}

func TestIdleWorkStreamDoesNotPoll(t *testing.T) {
	for _, draining := range []bool{false, true} {
		testkit.Bubble(t, func(t *testing.T) {
			session, rounds := newFakeSession(), 0
			session.pending.Store(draining) // a stream that drains never becomes ready
			session.held, session.onHeld = 1, func() { rounds++ }
			g := NewGRPC(NewCalls(nil, &fakeDelivery{session: session}, nil, NewHealth(nil), wire.DefaultLimits()), 0)
			startStream(t, g, g.work).send(&waystationv1.WorkRequest{}, largeOpen)
			if draining {
				g.calls.health.Drain()
				synctest.Wait()
			}
			before := rounds
			time.Sleep(time.Second)
			synctest.Wait()
			testkit.Equal(t, "rounds", rounds, before)
		})
	}
}

// reportingSession gets its last pending delivery just after the first Take.
type reportingSession struct{ *fakeSession }

func (s reportingSession) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	dst = s.fakeSession.Take(limit, dst)
	if s.pending.Swap(false) {
		s.put(aDelivery())
	}
	return dst
}

func TestReadyFollowsADeliveryThatArrivesDuringATake(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		g, session := NewGRPC(NewCalls(nil, nil, nil, NewHealth(nil), wire.DefaultLimits()), 0), reportingSession{newFakeSession()}
		session.pending.Store(true)
		w := &pipedWorker{pipedStream: startStream(t, g, func(_ any, stream grpc.ServerStream) error {
			w := newWorkStream(g.calls, grpcWork{stream})
			w.session = session
			return w.sendLoop()
		})}
		testkit.Equal(t, "responses", w.responses(), []string{"deliveries=1 returnable=true", "ready=true"})
		session.put(deliveryWithContent(maxMessageBytes)) // its warning needs no logger to be set
		testkit.Equal(t, "responses", w.responses(), []string{"deliveries=1 returnable=true"})
	})
}

func TestCreditOfTheFirstRequest(t *testing.T) {
	for first, want := range map[string]uint32{`{"open":{"credit":4}}`: 4, `{"open":{},"credit":3}`: 3, `{"open":{"credit":4},"credit":2}`: 2} {
		testkit.Bubble(t, func(t *testing.T) { testkit.Equal(t, first, newPipedWorker(t, first).cfg.Credit, want) })
	}
}

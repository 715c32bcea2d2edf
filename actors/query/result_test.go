package query

import (
	"context"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestResultShowsEachState(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	ask := func(seq repository.Seq) (*waystationv1.PacketResult, error) {
		return h.Result(t.Context(), ResultQuery{Repo: "r", Seq: seq, ID: "5", OrSequence: true})
	}
	for _, want := range []*waystationv1.PacketResult{
		{Sequence: 2, State: ResultDone}, {Sequence: 3, State: ResultDead, Reason: "rejected", Attempts: 1, LastError: "no"}, {Sequence: 4, State: ResultPending},
	} {
		testkit.Equal(t, "result", testkit.Must(ask(repository.Seq(want.Sequence))), want)
	}

	p.barrier = func(done func(error)) { done(refuse.NotLeader) }
	stored := testkit.Must(ask(1))
	testkit.Equal(t, "stored, and then cached", []any{string(stored.Result), testkit.Must(ask(1)) == stored}, []any{"result", true})
	testkit.Equal(t, "any other answer needs a barrier", actorstest.RefusalIn(testkit.ErrorOf(ask(2))), refuse.NotLeader)
}

func TestWaitForAResultEndsAtOnceWithItsCause(t *testing.T) {
	settle := func(s repository.Settle) func(*stubPartition) { return func(p *stubPartition) { p.settle(s) } }
	for name, c := range map[string]struct {
		want  string
		after time.Duration
		event func(*stubPartition)
	}{
		"done": {"done", 0, func(p *stubPartition) {
			p.settle(repository.Settle{Through: 1})
			p.settle(repository.Settle{Through: 2})
		}},
		"earlier packet":  {"pending", time.Second, settle(repository.Settle{Through: 1})},
		"expired":         {"dead", 0, func(p *stubPartition) { p.laterMs = 1e7; p.apply(func(e *repository.EntryBuilder) { e.AddExpire(9) }) }},
		"end of the term": {refuse.CodeUnavailable, 0, func(p *stubPartition) { p.follows = true; p.state.EndWatches() }},
	} {
		for _, beforeWatch := range []bool{false, true} {
			testkit.Bubble(t, func(t *testing.T) {
				h, p, _ := newStubHandler(1)
				p.publish(2, 10, 1e6)
				if beforeWatch {
					p.beforeWatch = func() { p.beforeWatch = nil; c.event(p) }
				}
				began, got := time.Now(), make(chan string)
				go func() {
					if x, err := h.Result(t.Context(), ResultQuery{Repo: "r", Seq: 2, WaitMs: 1000}); err != nil {
						got <- actorstest.CodeOf(err)
					} else {
						got <- x.State
					}
				}()
				if synctest.Wait(); !beforeWatch {
					c.event(p)
				}
				testkit.Equal(t, name+": answer, time, watches", []any{<-got, time.Since(began), p.state.Watches()}, []any{c.want, c.after, 0})
			})
		}
	}
}

func TestResultChecksItsQuery(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	for q, want := range map[ResultQuery]string{
		{Repo: "r", Seq: 1, WaitMs: 60_000}:                   "OK",
		{Repo: "r", Seq: 1, WaitMs: 60_001}:                   "INVALID_ARGUMENT wait_ms",
		{Repo: "r", Seq: 1, Group: "missing", WaitMs: 60_000}: "INVALID_ARGUMENT group",
	} {
		testkit.Equal(t, fmt.Sprintf("%+v", q), actorstest.CodeOf(testkit.ErrorOf(h.Result(t.Context(), q))), want)
	}
}

func TestResultWaitsBrieflyForAGroupThatMayAppear(t *testing.T) {
	missing := &refuse.Refusal{Code: refuse.CodeNotFound}
	for name, c := range map[string]struct {
		err     error
		appears time.Duration
		waitMs  uint32
		want    string
		after   time.Duration
	}{
		"exists":               {missing, 0, 9000, "pending", 9 * time.Second},
		"is created":           {missing, time.Second, 9000, "pending", 9 * time.Second},
		"is loaded":            {refuse.Loading, time.Second, 9000, "pending", 9 * time.Second},
		"never appears":        {missing, time.Hour, 9000, refuse.CodeNotFound, 5 * time.Second},
		"a shorter wait":       {missing, time.Hour, 99, refuse.CodeNotFound, 100 * time.Millisecond},
		"no wait":              {missing, time.Hour, 0, refuse.CodeNotFound, 0},
		"an invalid name":      {refuse.Invalid("group", ""), time.Hour, 9000, "INVALID_ARGUMENT group", 0},
		"an error of any kind": {io.EOF, time.Hour, 9000, "EOF", 0},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			h, p, _ := newStubHandler(1)
			p.publish(1, 10, 0)
			began := time.Now()
			h.delivery = stubDelivery{groupErr: func() error { return map[bool]error{true: c.err}[time.Since(began) < c.appears] }}
			x, err := h.Result(t.Context(), ResultQuery{Repo: "r", Seq: 1, WaitMs: c.waitMs})
			got := actorstest.CodeOf(err)
			if err == nil {
				got = x.State
			}
			testkit.Equal(t, name, []any{got, time.Since(began)}, []any{c.want, c.after})
		})
	}
}

func TestEveryWaitEndsWithTheNodeOrItsContext(t *testing.T) {
	for _, groupErr := range []error{nil, refuse.Loading} {
		for _, want := range []error{refuse.Stopping, context.Canceled} {
			testkit.Bubble(t, func(t *testing.T) {
				h, p, _ := newStubHandler(1)
				p.publish(1, 10, 0)
				d := stubDelivery{groupErr: func() error { return groupErr }, stopping: make(chan struct{})}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				time.AfterFunc(time.Second, map[error]func(){refuse.Stopping: func() { close(d.stopping) }, context.Canceled: cancel}[want])
				h.delivery = d
				began := time.Now()
				err := testkit.ErrorOf(h.Result(ctx, ResultQuery{Repo: "r", Seq: 1, WaitMs: 9000}))
				testkit.Equal(t, "error, time, watches", []any{err, time.Since(began), p.state.Watches()}, []any{want, time.Second, 0})
			})
		}
	}
}

func TestResultThatIsCommittedBeforeTheBarrierIsFound(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.barrier = func(done func(error)) {
		p.addEveryState()
		done(nil)
	}
	testkit.Equal(t, "result", string(testkit.Must(h.Result(t.Context(), ResultQuery{Repo: "r", Seq: 1})).Result), "result")
}

func TestResultExpiresByTheLaterClock(t *testing.T) {
	for name, advance := range map[string]func(*Handler, *stubPartition, int64){
		"the node's clock": func(h *Handler, _ *stubPartition, ms int64) { h.cfg.NowMs = func() int64 { return ms } },
		"a later entry":    func(_ *Handler, p *stubPartition, ms int64) { p.laterMs = ms; p.publish(1, 10, 0) },
	} {
		h, p, _ := newStubHandler(1)
		p.addEveryState()
		q := ResultQuery{Repo: "r", Seq: 1, AllowEmpty: true}
		advance(h, p, wire.UnixMs(testkit.Must(h.Result(t.Context(), q)).ExpiresAt))
		testkit.Equal(t, name, testkit.Must(h.Result(t.Context(), q)), &waystationv1.PacketResult{Sequence: 1, State: ResultDone})
		testkit.Equal(t, name+": in a lookup", testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: 1})).Groups, []*waystationv1.PacketState{{Group: "g", State: "done"}})
	}
}

func TestWaitWatchesThePacketsOwnPriority(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, p, _ := newStubHandler(1)
		p.publishTo("r", repository.PublishPacket{Raw: []byte("x"), Priority: repository.PriorityLow})
		time.AfterFunc(time.Second, func() { p.settle(repository.Settle{Through: 1}) })
		began := time.Now()
		x := testkit.Must(h.Result(t.Context(), ResultQuery{Repo: "r", Seq: 1, WaitMs: 9000}))
		testkit.Equal(t, "state, time", []any{x.State, time.Since(began)}, []any{ResultDone, time.Second})
	})
}

func TestBelowLevel20OnlyProofIsDone(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, p, _ := newStubHandler(1)
		cfg := repository.DefaultConfig()
		cfg.Version, cfg.FeatureLevel = cfg.Version+1, feature.KnownOutcomes-1
		p.apply(func(e *repository.EntryBuilder) { e.AddConfigure(&cfg) })
		p.publish(2, 10, 0)
		p.apply(func(e *repository.EntryBuilder) {
			e.AddGrant(&repository.Grant{Group: 1, Repo: []byte("r"), Session: []byte("w"), MaxPackets: 2, MaxBytes: 99})
		})
		both := repository.Settle{Group: 1, Repo: []byte("r"), Token: repository.Token(p.index), Through: 2}
		time.AfterFunc(time.Second, func() { p.apply(func(e *repository.EntryBuilder) { e.AddSettle(&both) }) })
		ask := func(seq repository.Seq) (*waystationv1.PacketResult, error) {
			return h.Result(t.Context(), ResultQuery{Repo: "r", Seq: seq, WaitMs: 9000})
		}
		testkit.Equal(t, "seen waiting", testkit.Must(ask(1)).State, ResultDone)
		testkit.Equal(t, "asked later", IsUnrecorded(testkit.ErrorOf(ask(1))), true)
		testkit.Equal(t, "the last of its lease", testkit.Must(ask(2)).State, ResultDone)
	})
}

package query

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/bubble"
)

func TestResultShowsEachState(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	ask := func(seq repository.Seq, allowEmpty bool) (*PacketResult, error) {
		return h.Result(t.Context(), ResultQuery{Repo: "r", Seq: seq, ID: "5", OrSequence: true, AllowEmpty: allowEmpty})
	}
	for _, want := range []PacketResult{
		{Seq: 2, State: ResultDone}, {Seq: 3, State: ResultDead, Reason: "rejected", Attempts: 1, LastError: "no"}, {Seq: 4, State: ResultPending},
	} {
		actorstest.Equal(t, "result", *actorstest.Must(ask(want.Seq, want.State == ResultDone)), want)
	}
	actorstest.Equal(t, "done without a result", actorstest.CodeOf(actorstest.ErrOf(ask(2, false))), "NOT_FOUND sequence")

	p.barrier = func(done func(error)) { done(refuse.NotLeader) }
	stored := actorstest.Must(ask(1, false))
	actorstest.Equal(t, "stored, and then cached", []any{string(stored.Result), actorstest.Must(ask(1, false)) == stored}, []any{"result", true})
	actorstest.Equal(t, "any other answer needs a barrier", actorstest.RefusalIn(actorstest.ErrOf(ask(2, true))), refuse.NotLeader)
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
			bubble.Test(t, func(t *testing.T) {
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
						got <- string(x.State)
					}
				}()
				if synctest.Wait(); !beforeWatch {
					c.event(p)
				}
				actorstest.Equal(t, name+": answer, time, watches", []any{<-got, time.Since(began), p.state.Watches()}, []any{c.want, c.after, 0})
			})
		}
	}
}

package api

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/messages/codec"
)

const (
	// smallAnswer is what an answer may have without being counted, in bytes.
	smallAnswer = 64 << 10
	// jsonCopies is how often a packet is in memory while it becomes JSON.
	jsonCopies = 4
	// answerPoll is the time between two looks whether there is room for an answer.
	answerPoll = 10 * time.Millisecond
	// answerWait is how long one is waited for, with a turn that others may want.
	answerWait = time.Second
	// collectEvery is how often memory is looked for that connections held which broke.
	collectEvery = 10 * time.Second
)

// answers bounds what packets take that somebody asked to see: a few at a time are read, and what is on its way to
// clients, which may read slowly or not at all, holds no more than a budget; so do packets of calls that wait for their
// group. Deliveries are bounded by workers' credit.
type answers struct {
	turns     *Turns
	budget    *budget
	overloads overloadCounter
	collected atomic.Int64 // when, in Unix nanoseconds
}

// BoundAnswers has packets that are asked for, and not yet read by their clients, take about so many bytes at most. It
// is to be called before the first call; without it there is no bound.
func (c *Calls) BoundAnswers(bytes int64, reads int) {
	c.answers = &answers{turns: NewTurns(reads), budget: newBudget(bytes), overloads: c.overloads}
}

// read reads an answer in turn, and waits until there is room for copies of it. The room is given back by give, and at
// the latest when the memory is.
func (a *answers) read(ctx context.Context, copies int, call func() (*codec.Raw, error)) (raw *codec.Raw, give func(), err error) {
	if a == nil {
		raw, err = call()
		return raw, func() {}, err
	}
	turn, err := a.turns.Take(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer turn.Give()
	if raw, err = call(); err != nil {
		return nil, nil, err
	}
	n := min(int64(len(raw.Bytes)*copies), a.budget.limit/8*7) // small ones that nobody reads must not keep it away
	if n < smallAnswer {
		return raw, func() {}, nil
	}
	for end := time.Now().Add(answerWait); !a.budget.take(n); {
		if time.Now().After(end) {
			return nil, nil, a.full(n)
		}
		select {
		case <-time.After(answerPoll):
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	held := &heldAnswer{room: &answerRoom{budget: a.budget, bytes: n}}
	runtime.AddCleanup(held, (*answerRoom).give, held.room)
	return raw, held.give, nil
}

// hold has n bytes of a request counted that waits for something, until they are given back.
func (a *answers) hold(n int64) (give func(), err error) {
	if a == nil || n < smallAnswer {
		return func() {}, nil
	}
	if !a.budget.take(n) {
		return nil, a.full(n)
	}
	return func() { a.budget.give(n) }, nil
}

// full refuses n bytes, and has memory looked for that connections held which broke.
func (a *answers) full(n int64) error {
	now := time.Now().UnixNano()
	if last := a.collected.Load(); now-last > int64(collectEvery) && a.collected.CompareAndSwap(last, now) {
		go runtime.GC()
	}
	return a.overloads.refuse(refuse.ReasonAnswerMemory, "clients that wait for packets or results", a.budget, n)
}

// heldAnswer lives as long as somebody may still give its room back: a connection that breaks forgets to.
type heldAnswer struct{ room *answerRoom }

func (h *heldAnswer) give() { h.room.give() }

// answerRoom is a part of the budget that is given back once.
type answerRoom struct {
	budget *budget
	bytes  int64
	given  atomic.Bool
}

func (r *answerRoom) give() {
	if !r.given.Swap(true) {
		r.budget.give(r.bytes)
	}
}

// sent reads an answer for gRPC, which gives the room back once the client has it.
func (a *answers) sent(ctx context.Context, call func() (*codec.Raw, error)) (any, error) {
	raw, give, err := a.read(ctx, 1, call)
	if err != nil {
		return nil, err
	}
	raw.Release = give
	return raw, nil
}

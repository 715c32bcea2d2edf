package query

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// ResultState is what became of a packet in a group.
type ResultState string

// The states.
const (
	ResultPending ResultState = "pending"
	ResultDone    ResultState = "done"
	ResultDead    ResultState = "dead"
)

// ResultQuery names a packet of a group, as PacketName does.
type ResultQuery struct {
	Repo, Group string
	Seq         repository.Seq
	ID          string
	OrNumber    bool
	WaitMs      uint32 // for the result; 0: not at all
	// Empty has a packet that is done, and of which nothing is kept, answered so, and
	// not as NOT_FOUND.
	Empty bool
}

// PacketResult is what became of a packet in a group.
type PacketResult struct {
	Seq       repository.Seq
	State     ResultState
	Kept      bool // there is a result
	Result    []byte
	ExpiresMs int64 // log time at which it ends
	Reason    string
	Attempts  uint32
	LastError string
}

// maxGroupWait is how long who waits for a result waits for its group: its first
// worker may be about to make it.
const maxGroupWait = 5 * time.Second

// groupPollInterval is how often the group is looked for meanwhile, in memory.
const groupPollInterval = 50 * time.Millisecond

// Result returns what a worker of a group left with a packet. It blocks for a quorum
// round unless the result is there already, and for as long as the query says while the
// packet is not settled: then the state is pending. The result must not be changed.
func (h *Handler) Result(ctx context.Context, q ResultQuery) (*PacketResult, error) {
	wait := time.Duration(q.WaitMs) * time.Millisecond
	if err := (&PacketName{Seq: q.Seq, ID: q.ID}).check(); err != nil {
		return nil, err
	}
	switch {
	case wait > h.cfg.MaxWait:
		return nil, refuse.Invalid("wait_ms", "must be at most 60,000")
	}
	if err := refuse.CheckRepository(q.Repo); err != nil {
		return nil, err
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	g, err := h.awaitGroup(ctx, q.Group, min(wait, maxGroupWait))
	if err != nil {
		return nil, err
	}
	p := h.partitionOf(q.Repo)
	if q.Seq == 0 && q.OrNumber {
		if q.Seq, err = h.resolveName(ctx, p, q.Repo, q.ID); err != nil {
			return nil, err
		}
	}
	a := &resultCall{h: h, p: p, group: g, q: &q}
	return a.run(ctx, timer.C)
}

// awaitGroup returns a group that is there, or comes or becomes active within patience.
func (h *Handler) awaitGroup(ctx context.Context, name string, patience time.Duration) (repository.GroupID, error) {
	for begun := time.Now(); ; {
		g, err := h.delivery.GroupID(name)
		r, ok := err.(*refuse.Refusal) //nolint:errorlint // what known returns
		if err == nil || !ok || r.Code != refuse.CodeNotFound && r.Code != refuse.CodeUnavailable || time.Since(begun) >= patience {
			return g, err
		}
		select {
		case <-time.After(groupPollInterval):
		case <-h.delivery.Stopping():
			return 0, refuse.Stopping
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// resultCall is one call of Result.
type resultCall struct {
	h     *Handler
	p     Partition
	group repository.GroupID
	q     *ResultQuery
}

// run looks, and waits for the packet's lane where there is nothing to see yet. What
// applied state says to be settled is, so only the rest asks a majority.
func (a *resultCall) run(ctx context.Context, over <-chan time.Time) (*PacketResult, error) {
	if x, _, err := a.check(); err == nil && x != nil && x.Kept {
		return x, nil
	}
	if err := awaitBarrier(ctx, a.p); err != nil {
		return nil, err
	}
	for first := true; ; first = false {
		x, at, err := a.check()
		if err != nil {
			return nil, err
		}
		if x.State != ResultPending {
			return a.settledResult(x, first)
		}
		if a.q.WaitMs == 0 {
			return x, nil
		}
		w, err := a.p.Watch(a.group, a.q.Repo, at.Rank, at.Seq)
		if err != nil {
			return nil, err
		}
		// What was settled before the watch began is seen now.
		if x, _, err = a.check(); err == nil && x.State == ResultPending {
			err = a.wait(ctx, w, over)
		}
		a.p.Unwatch(w)
		switch {
		case err == errWaitOver: //nolint:errorlint // sleep's own
			return x, nil
		case err != nil:
			return nil, err
		}
	}
}

// settledResult is the answer about a packet that is: NOT_FOUND if it was done before the
// call and nothing is kept of it.
func (a *resultCall) settledResult(x *PacketResult, first bool) (*PacketResult, error) {
	if x.State == ResultDone && !x.Kept && first && !a.q.Empty {
		return nil, &refuse.Refusal{
			Code: refuse.CodeNotFound, Field: "sequence",
			Message: "the packet is done, and no result of it is kept: the worker left none, or its time to live has passed",
		}
	}
	return x, nil
}

var errWaitOver = &refuse.Refusal{Code: refuse.CodeUnavailable, Message: "the wait is over"}

func (a *resultCall) wait(ctx context.Context, w *applied.Watch, over <-chan time.Time) error {
	select {
	case <-w.Done:
		if _, leads := a.p.Leading(); !leads {
			return refuse.NotLeader
		}
		return nil
	case <-over:
		return errWaitOver
	case <-a.h.delivery.Stopping():
		return refuse.Stopping
	case <-ctx.Done():
		return ctx.Err()
	}
}

// check says how the packet stands, and where to wait for it while it is pending.
func (a *resultCall) check() (x *PacketResult, at repository.Standing, err error) {
	var kept repository.Result
	found, seq, now := false, a.q.Seq, a.h.cfg.NowMs()
	err = a.p.View(func(m *repository.Machine) error {
		if seq == 0 {
			if seq, err = sequenceOfID(m, a.q.Repo, a.q.ID, now); err != nil {
				return err
			}
		}
		if x = a.h.results.get(a.cacheKey(seq), max(now, m.LogTime())); x != nil {
			return nil
		}
		if kept, found, err = m.ResultOf(a.group, nocopy.Bytes(a.q.Repo), seq, now); err != nil || found {
			return err
		}
		at, err = m.Standing(a.group, nocopy.Bytes(a.q.Repo), seq)
		return err
	})
	switch {
	case err != nil:
		return nil, at, refuse.OrInternal(err)
	case x != nil:
		return x, at, nil
	case found:
		if x, err = a.h.decodeResult(&kept); err == nil {
			a.h.results.put(a.cacheKey(seq), x)
		}
		return x, at, err
	}
	x, err = resultWithoutData(&at)
	return x, at, err
}

func (a *resultCall) cacheKey(seq repository.Seq) resultKey { return resultKey{a.group, a.q.Repo, seq} }

func (h *Handler) decodeResult(kept *repository.Result) (*PacketResult, error) {
	data, err := h.decompressor.Decompress(kept)
	if err != nil {
		return nil, refuse.OrInternal(err)
	}
	return &PacketResult{Seq: kept.Seq, State: ResultDone, Kept: true, Result: data, ExpiresMs: kept.UntilMs}, nil
}

// resultWithoutData is the answer about a packet of which no result is kept.
func resultWithoutData(at *repository.Standing) (*PacketResult, error) {
	switch at.State {
	case repository.StateWaiting:
		return &PacketResult{Seq: at.Seq, State: ResultPending}, nil
	case repository.StateDone:
		return &PacketResult{Seq: at.Seq, State: ResultDone}, nil
	case repository.StateDead:
		return &PacketResult{
			Seq: at.Seq, State: ResultDead, Reason: at.Dead.Reason.String(), Attempts: at.Dead.Attempts, LastError: at.Dead.Error(),
		}, nil
	}
	return nil, &refuse.Refusal{Code: refuse.CodeNotFound, Field: "sequence", Message: "the repository has no packet of this number"}
}

// sequenceOfID is the number of the packet that had an id.
func sequenceOfID(m *repository.Machine, repo, id string, now int64) (repository.Seq, error) {
	seq, _, ok, err := m.FindID(nocopy.Bytes(repo), nocopy.Bytes(id), now)
	if err == nil && !ok {
		err = &refuse.Refusal{Code: refuse.CodeNotFound, Field: "packet_id", Message: "no packet of this repository had this id within the dedup window"}
	}
	return seq, err
}

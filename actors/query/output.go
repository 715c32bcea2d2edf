package query

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// outputPageBytes limits the output in one response, so that a slow reader holds little memory.
const outputPageBytes = 64 << 10

// OutputQuery extends a ResultQuery, which identifies a packet and a group, by the reader's position in the packet's output.
type OutputQuery struct {
	ResultQuery
	Run    repository.Token // the lease token of the attempt being read; 0 if the reader has no output yet
	Offset uint64
}

// HasNews reports whether a response contains anything that the reader has not received yet.
func (q *OutputQuery) HasNews(x *waystationv1.ReadOutputResponse) bool {
	return x.GetRun() != uint64(q.Run) || len(x.GetData()) > 0 || x.GetOutcome() != nil
}

// ReadOutput returns the next part of a packet's live output. If nothing is new, it waits up to q.WaitMs. The fields for the
// repository and the group are left empty in the response and in its outcome. The caller must not modify the outcome.
//
// A run is the output of one attempt. A reader that is already following a run needs no read barrier. Any output beyond the
// reader's position is safe to return, because a run only grows and a later run has a higher token. A barrier is needed only
// where an outdated state would give a wrong answer: for the first response, the outcome, a refusal, and "nothing new".
func (h *Handler) ReadOutput(ctx context.Context, q OutputQuery) (*waystationv1.ReadOutputResponse, error) {
	if q.Run == 0 && q.Offset != 0 {
		return nil, refuse.Invalid("offset", "is given without a run: send both as they were in the last response")
	}
	over := time.NewTimer(time.Duration(q.WaitMs) * time.Millisecond)
	defer over.Stop()
	result, err := h.newResultCall(ctx, &q.ResultQuery)
	if err != nil {
		return nil, err
	}
	a := &outputCall{resultCall: result, reader: &q}
	if _, leads := a.p.Leading(); !leads || q.Run == 0 || q.WaitMs == 0 || !a.isFollowing() {
		if err := awaitBarrier(ctx, a.p); err != nil {
			return nil, err
		}
	}
	return a.run(ctx, over.C)
}

// outputCall holds the state of one call of ReadOutput.
type outputCall struct {
	*resultCall
	reader *OutputQuery

	// These fields hold the results of the last read.
	at   repository.PacketStatus
	gone bool // true if neither the reader's run nor a later run is stored
}

// isFollowing reports whether the packet is unsettled, and this node has all the output that the reader has already received.
func (a *outputCall) isFollowing() bool {
	x, err := a.read()
	return err == nil && x.Outcome == nil && !a.gone
}

// run reads the output. If nothing is new, it waits for a change.
func (a *outputCall) run(ctx context.Context, over <-chan time.Time) (*waystationv1.ReadOutputResponse, error) {
	for {
		x, err := a.read()
		if err != nil {
			return nil, err
		}
		a.q.Seq = repository.Seq(x.Sequence) // use the sequence from now on, because the id may expire when the packet is settled
		if a.reader.HasNews(x) || a.q.WaitMs == 0 {
			return x, nil
		}
		w, err := a.p.WatchOutput(a.group, a.q.Repo, a.at.Priority, a.at.Seq)
		if err != nil {
			return nil, err
		}
		// Read again, in case something changed before the watch began.
		if x, err = a.read(); err == nil && !a.reader.HasNews(x) && x.Sequence == uint64(a.q.Seq) {
			err = a.wait(ctx, w, over)
		}
		a.p.Unwatch(w)
		switch {
		case err == errWaitOver: //nolint:errorlint // wait does not wrap it
			return x, nil
		case err != nil:
			return nil, err
		}
	}
}

// read returns the output after the reader's position. It reads the packet's state first, so that the output of a
// finished packet is complete.
func (a *outputCall) read() (*waystationv1.ReadOutputResponse, error) {
	state, at, err := a.check()
	if err != nil {
		return nil, err
	}
	var out repository.Output
	q := a.reader
	err = a.p.View(func(m *repository.View) (err error) {
		out, err = m.Output(a.group, nocopy.Bytes(q.Repo), repository.Seq(state.Sequence), q.Run, q.Offset, outputPageBytes, a.h.cfg.NowMs())
		return err
	})
	if err != nil {
		return nil, refuse.OrInternal(err)
	}
	a.at, a.gone = at, out.Run == 0 && q.Run != 0
	x := &waystationv1.ReadOutputResponse{Sequence: state.Sequence, Run: uint64(out.Run), Attempt: out.Attempt, Data: out.Data, Offset: out.Offset}
	switch {
	case a.gone: // the output was erased or has expired, so the reader may have missed its end
		x.Run, x.Offset, x.Truncated = uint64(q.Run), q.Offset, state.State != ResultPending
	case out.Run < q.Run:
		return nil, refuse.Invalid("run", "is not a run of this packet: start again without a run and an offset")
	case out.Run == q.Run && q.Offset > out.Size:
		return nil, refuse.Invalid("offset", fmt.Sprintf("is beyond the run's %d bytes: send it as it was in the last response", out.Size))
	case out.Offset < out.Size:
		return x, nil
	default:
		x.Truncated = out.Truncated
	}
	if state.State != ResultPending {
		x.Outcome = state
	}
	return x, nil
}

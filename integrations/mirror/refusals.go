package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// Refusals stops a batch as soon as the target refuses one of its packets for now. The mirror then returns the rest to the
// source. Otherwise a few repositories that are full on the target would use up the mirror's credit, and block all others.
// The zero value is ready to use.
type Refusals struct {
	batches sync.Map // from a repository to the *context.CancelCauseFunc of its batch
}

// maxClientDelay limits the back-off of the target's client. A packet must not return from the source before that back-off has
// ended, or it would occupy a handler while it waits.
const maxClientDelay = 250 * time.Millisecond

// Options returns the options with which the target's client must be dialled. With them, the client never gives up on the target.
func (r *Refusals) Options() []client.Option {
	return []client.Option{client.WithRetry(client.RetryPolicy{Max: maxClientDelay}), client.WithObserver(client.Observer{OnRefused: r.stopBatch})}
}

func (r *Refusals) stopBatch(repo string, err *client.Error, _ time.Time) {
	if cancel, ok := r.batches.Load(repo); ok {
		delay := max(err.RetryAfter*3/2, maxClientDelay) // the client adds jitter to the node's delay
		(*cancel.(*context.CancelCauseFunc))(client.Uncharged(client.RetryAfter(err, delay)))
	}
}

// watch returns a context that a refusal in repo cancels. The cause then has the settlement for the refused packet. r may be nil.
func (r *Refusals) watch(ctx context.Context, repo string) (_ context.Context, stop func()) {
	if r == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	r.batches.Store(repo, &cancel)
	return ctx, func() {
		r.batches.CompareAndDelete(repo, &cancel)
		cancel(nil)
	}
}

package admin

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/node/internal/access"
)

// metaViews provides views of meta that are current enough to answer "not found". The node's own view may lack an object that another node
// has just created. So the node first catches up: it asks meta's leader for the number of the latest operation, and waits until that
// operation is applied locally. After at most two failed attempts, the result is refusalBehind. There is no other error. metaViews is safe
// for concurrent use.
type metaViews struct {
	store  *meta.Store
	rounds *access.Rounds
}

const (
	// catchUpTimeout limits one attempt to catch up with meta's leader, and catchUpPause is the minimum time between two attempts.
	catchUpTimeout = time.Second
	catchUpPause   = 5 * time.Millisecond
)

var refusalBehind = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: 200 * time.Millisecond,
	Message: "this node may not know the cluster's latest changes, because it is behind or the meta group has no leader that it can reach; " +
		"send again, or use another node",
}

// newMetaViews takes two callbacks. The first asks meta's leader, once, for its latest operation. The second adds network delay to a timeout.
func newMetaViews(store *meta.Store, lastOperation func(context.Context) (uint64, error), allow func(time.Duration) time.Duration) *metaViews {
	round := func() error {
		ctx, cancel := context.WithTimeout(context.Background(), allow(catchUpTimeout))
		defer cancel()
		last, err := lastOperation(ctx)
		for ; err != nil; last, err = lastOperation(ctx) {
			if !cadence.Sleep(ctx, broadcastRetryDelay) { // meta may be electing a leader
				return err
			}
		}
		applied := func(v *meta.View) bool { return v.LastOperation() >= last }
		if store.Await(ctx, applied); !applied(store.View()) {
			return ctx.Err()
		}
		return nil
	}
	return &metaViews{store, access.NewRounds(round, func() time.Duration { return catchUpPause })}
}

// current returns a view that includes all changes that were acknowledged before the call.
func (m *metaViews) current(ctx context.Context) (*meta.View, error) {
	if m.rounds.Wait(ctx) != nil {
		return nil, refusalBehind
	}
	return m.store.View(), nil
}

// viewTest reports whether a view contains the object that a request names.
type viewTest func(*meta.View) bool

// toFind returns this node's view of meta if it has the wanted object. Otherwise it first catches up with meta's leader.
func (m *metaViews) toFind(ctx context.Context, has viewTest) (*meta.View, error) {
	if v := m.store.View(); has(v) {
		return v, nil
	}
	return m.current(ctx)
}

// newestToFind catches up with meta's leader, and returns the view. If it cannot catch up, it returns an older view that has the wanted
// object. Administrative calls use newestToFind. Otherwise they could act on a deleted object whose name has been reused.
func (m *metaViews) newestToFind(ctx context.Context, has viewTest) (*meta.View, error) {
	_, err := m.current(ctx)
	if v := m.store.View(); err == nil || has(v) {
		return v, nil
	}
	return nil, err
}

var refusalCatchingUp = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: 200 * time.Millisecond,
	Message: "this node has just started and does not know the cluster's groups and nodes yet; send again",
}

package overview

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// shared is a cache in which concurrent callers share one computation of a value. Callers must not change the value. The
// zero value is ready for use.
type shared[K comparable, V any] struct {
	mu    sync.Mutex
	byKey map[K]*sharedValue[V]
}

type sharedValue[V any] struct {
	value V
	done  chan struct{}
	until time.Time // when the value expires; zero during the computation; guarded by shared.mu
}

// get returns the cached value, or calls the given function on the first caller's goroutine. The function returns the value and how long to cache it.
// The function needs its own timeout: its context is not canceled with the first caller's context, because other callers also wait for the value.
func (s *shared[K, V]) get(ctx context.Context, key K, compute func(context.Context) (V, time.Duration)) (value V, err error) {
	s.mu.Lock()
	now := time.Now()
	maps.DeleteFunc(s.byKey, func(_ K, v *sharedValue[V]) bool { return !v.until.IsZero() && !now.Before(v.until) })
	v, known := s.byKey[key]
	if !known {
		if s.byKey == nil {
			s.byKey = map[K]*sharedValue[V]{}
		}
		v = &sharedValue[V]{done: make(chan struct{})}
		s.byKey[key] = v
	}
	s.mu.Unlock()
	if known {
		if !cadence.Receive(ctx, v.done) {
			return value, ctx.Err()
		}
		return v.value, nil
	}
	var keep time.Duration
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		v.until = time.Now().Add(keep)
		close(v.done)
	}()
	v.value, keep = compute(context.WithoutCancel(ctx))
	return v.value, nil
}

// Package parallel runs one function for many items at once, and waits for all of them.
package parallel

import (
	"context"
	"sync"
	"sync/atomic"
)

// Each calls f concurrently for each item, and returns the results in the order of the items.
func Each[T, R any](items []T, f func(T) R) []R {
	return Times(len(items), func(i int) R { return f(items[i]) })
}

// Times calls f concurrently for each number from 0 to n-1, and returns the results in order.
func Times[R any](n int, f func(int) R) []R {
	results := make([]R, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { results[i] = f(i) })
	}
	calls.Wait()
	return results
}

// Pool calls a function for each number from 0 to n-1, on the given number of goroutines. It stops at the first error.
func Pool(ctx context.Context, n, goroutines int, do func(ctx context.Context, i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var taken atomic.Int64
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() {
			for i := int(taken.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(taken.Add(1)) - 1 {
				if err := do(ctx, i); err != nil {
					fail(err)
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

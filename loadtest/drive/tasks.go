package drive

import (
	"context"
	"fmt"
	"sync"
)

// spawn runs do in a goroutine. An error from do ends the test.
func (r *testRun) spawn(wg *sync.WaitGroup, do func() error) {
	wg.Go(func() {
		if err := do(); err != nil {
			r.fail(err)
		}
	})
}

// start runs each task in a goroutine. The returned function cancels the tasks and waits for them.
func (r *testRun) start(ctx context.Context, tasks ...func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for _, task := range tasks {
		r.spawn(&all, func() error { return task(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// atEnd runs a function when the test's context ends.
func (r *testRun) atEnd(ctx context.Context, do func()) {
	r.background.Go(func() {
		<-ctx.Done()
		do()
	})
}

// unlessStopped returns the error of a task, or nil if its context has ended.
func unlessStopped(ctx context.Context, what string, err error) error {
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

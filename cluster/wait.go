package cluster

import (
	"context"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage/raftlog"
)

// woken blocks until it receives from wakeup. It returns false once ctx has ended.
func woken(ctx context.Context, wakeup <-chan struct{}) bool {
	return ctx.Err() == nil && cadence.Receive(ctx, wakeup)
}

func (e *Engine) isRunning() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.started && e.ctx.Err() == nil
}

// await calls start and waits until start's callback is called. It returns ErrStopped if the engine
// is not running, or stops or fails meanwhile.
func (e *Engine) await(start func(done func())) error {
	if !e.isRunning() {
		return ErrStopped
	}
	done := make(chan struct{})
	start(func() { close(done) })
	if !cadence.Receive(e.working, done) {
		return ErrStopped
	}
	return nil
}

// writeSynced passes the given function to the log writer, which calls it to fill a batch. writeSynced then waits until that batch is synced.
func (e *Engine) writeSynced(stage func(*raftlog.LogBatch)) error {
	return e.await(func(done func()) { e.writer.enqueueSynced(stage, done) })
}

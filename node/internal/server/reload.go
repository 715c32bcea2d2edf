package server

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/node/config"
)

// reloadInterval is how often certificates and --admin-key-file are read again. Reading them, instead of
// watching them, also works where a folder of links is swapped, as with Kubernetes.
const reloadInterval = 2 * time.Second

// reloaded is the content of files that may change while the node runs. Content that is not valid is
// ignored, so a mistake cannot stop a running node.
type reloaded[T any] struct {
	what    string // for the log
	load    func() (*T, error)
	same    func(a, b *T) bool
	changed func(*T) // may be nil
	logger  *slog.Logger

	current          atomic.Pointer[T]
	seen, lastLogged string                              // errors
	refused          atomic.Pointer[config.SettingError] // why the files could not be loaded at the last poll, or nil
}

// start reads the files for the first time.
func (r *reloaded[T]) start() error {
	first, err := r.load()
	if err == nil {
		r.set(first)
	}
	return err
}

func (r *reloaded[T]) set(content *T) {
	if r.current.Store(content); r.changed != nil {
		r.changed(content)
	}
}

// poll reads the files again. Several files are not replaced at the same instant, so an error is logged only
// if it occurs twice in a row, and then once.
func (r *reloaded[T]) poll() {
	next, err := r.load()
	refused, _ := errors.AsType[*config.SettingError](err)
	r.refused.Store(refused)
	switch {
	case err == nil && r.same(next, r.current.Load()):
		r.seen, r.lastLogged = "", ""
	case err == nil:
		r.set(next)
		r.seen, r.lastLogged = "", ""
		r.logger.Info("files read again", slog.String("what", r.what))
	case err.Error() != r.seen:
		r.seen = err.Error()
	case r.seen != r.lastLogged:
		r.lastLogged = r.seen
		r.logger.Error("keeping the previous content: fix the files", slog.String("what", r.what), slog.Any("err", err))
	}
}

// watchFiles calls all poll functions periodically, and whenever a reload is requested, until ctx ends. A read may hang, as on a network
// disk. So each function has a goroutine of its own, for which nothing waits.
func watchFiles(ctx context.Context, polls []func(), reload <-chan struct{}, logger *slog.Logger) {
	var ticks <-chan time.Time
	if len(polls) > 0 {
		ticks = time.Tick(reloadInterval)
	}
	wakeups := make([]chan struct{}, len(polls))
	for i, poll := range polls {
		wakeups[i] = make(chan struct{}, 1)
		go func() {
			for cadence.Receive(ctx, wakeups[i]) {
				poll()
			}
		}()
	}
	for {
		select {
		case <-ticks:
		case <-reload:
			logger.Info("SIGHUP: reading certificates and key files again; changed settings need a restart")
		case <-ctx.Done():
			return
		}
		for _, wakeup := range wakeups {
			cadence.Wake(wakeup)
		}
	}
}

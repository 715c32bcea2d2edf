package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/filter"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// statefulMemory is how long the list of stateful repositories is used before the source is asked again.
const statefulMemory = time.Second

var errStateful = errors.New("a stateful group takes this repository, and a mirror copies neither states nor waiting timers and sends: " +
	"see docs/operate/two-clusters.md, or start the mirror with --packets-only, and redrive")

var errTimersWait = errors.New("mirror: timers wait in the source, and the target lacks them: see `timer list`. " +
	"Run the mirror again once they have fired, or set them in the target and cancel them here")

// heldWatcher asks the source for what a mirror cannot copy. It is safe for concurrent use.
type heldWatcher struct {
	source waystationv1.WaystationClient

	mu         sync.Mutex
	stateful   []*waystationv1.StatefulRepos
	askedAt    time.Time
	timersWait bool // in the last answer to isQuiet
}

func (h *heldWatcher) ask(ctx context.Context, waiting bool) (*waystationv1.GetHeldResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	return h.source.GetHeld(ctx, &waystationv1.GetHeldRequest{Waiting: waiting})
}

// refresh updates the stateful repositories if they are outdated. The caller holds h.mu.
func (h *heldWatcher) refresh(ctx context.Context) error {
	if time.Since(h.askedAt) < statefulMemory {
		return nil
	}
	began := time.Now()
	held, err := h.ask(ctx, false)
	if err != nil {
		return fmt.Errorf("look for stateful groups in the source, whose nodes need release 0.7.0: %w", err)
	}
	h.stateful, h.askedAt = held.GetStateful(), began
	return nil
}

// isStateful implements Config.IsStateful. An unordered packet has no state.
func (h *heldWatcher) isStateful(ctx context.Context, repo string) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	err := h.refresh(ctx)
	takes := func(x *waystationv1.StatefulRepos) bool { return (&filter.Filter{Repos: x.GetRepos()}).TakesRepo(repo) }
	return slices.ContainsFunc(h.stateful, takes) && !wire.IsUnorderedRepo(repo), err
}

// isQuiet reports whether no send waits in the source. Timers may wait for a year, so they only make the exit an error.
func (h *heldWatcher) isQuiet(ctx context.Context) bool {
	held, err := h.ask(ctx, true)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil && !held.GetSendsWait() {
		h.timersWait = held.GetTimersWait()
	}
	return err == nil && !held.GetSendsWait()
}

func (h *heldWatcher) exitError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.timersWait {
		return errTimersWait
	}
	return nil
}

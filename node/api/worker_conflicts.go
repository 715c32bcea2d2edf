package api

import (
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
)

// Clients that send no WorkOpen.name may use one string in several processes, as they do for a name. Each stream then ends the
// one before, whose client opens another: all packets that either holds are delivered to both, for ever. A stream that is only
// opened again ends one that is broken already, whose client does not come back. So where two streams under one worker are
// ended by others within conflictInterval, each further one counts as a worker of its own.
const (
	conflictInterval  = 10 * time.Second
	conflictDuration  = time.Hour // since such a stream was opened last
	maxTrackedWorkers = 1024
)

// workerConflicts knows the workers that several processes claim to be. The zero value is ready.
type workerConflicts struct {
	mu      sync.Mutex
	workers map[workerKey]*conflictState
}

type workerKey struct{ group, worker string }

type conflictState struct {
	lastReplaced time.Time // when a stream was ended by another one last
	until        time.Time // it is contested until then
}

// noteStreamEnd notes why a stream under a worker noteStreamEnd.
func (c *workerConflicts) noteStreamEnd(w workerKey, cause error, now time.Time) {
	var r *refuse.Refusal
	if w.worker == "" || !errors.As(cause, &r) || r.Code != refuse.CodeUnavailable || r.Field != "worker" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.workers[w]
	if x == nil {
		if c.workers == nil || len(c.workers) >= maxTrackedWorkers {
			c.workers = map[workerKey]*conflictState{}
		}
		c.workers[w] = &conflictState{lastReplaced: now}
		return
	}
	if now.Sub(x.lastReplaced) < conflictInterval {
		x.until = now.Add(conflictDuration)
	}
	x.lastReplaced = now
}

// makeUnique gives a stream that says no makeUnique a worker of its own if others claim to be the same.
func (c *workerConflicts) makeUnique(cfg *delivery.SessionConfig, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.workers[workerKey{cfg.Group, cfg.Worker}]
	if cfg.Name != "" || x == nil || !now.Before(x.until) {
		return
	}
	x.until = now.Add(conflictDuration)
	cfg.Name, cfg.Worker, cfg.Anonymous = cfg.Worker, rand.Text(), true
	cfg.Self.Name = cfg.Name
}

package api

import (
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// A client that sends no WorkOpen.name may use the same WorkOpen.worker in several processes, as if
// it were a name. Each new stream then replaces the previous one, whose client reconnects, and the
// held packets are delivered to both processes forever.
//
// An ordinary reconnect differs: it replaces a stream that is already broken, and no second client
// reconnects. So if a worker's stream is replaced twice within conflictInterval, the worker is in
// conflict, and each further stream counts as a separate worker.
const (
	conflictInterval  = 10 * time.Second
	conflictDuration  = time.Hour // counted from the last such stream
	maxTrackedWorkers = 1024
)

// workerConflicts tracks the worker ids that several processes use. The zero value is ready to use.
type workerConflicts struct {
	mu      sync.Mutex
	workers map[workerKey]*conflictState
}

// workerKey identifies a worker by its group's stored name and its id.
type workerKey struct{ group, worker string }

type conflictState struct {
	lastReplaced time.Time // when a stream last replaced another
	until        time.Time // the end of the conflict
}

// noteStreamEnd records that a worker's stream ended, if the cause is that another stream replaced
// it.
func (c *workerConflicts) noteStreamEnd(w workerKey, cause error, now time.Time) {
	if r, ok := errors.AsType[*refuse.Refusal](cause); w.worker == "" || !ok || r.Code != refuse.CodeUnavailable || r.Field != "worker" {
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

// makeUnique gives a stream without a name a random worker id, if its own id is in conflict.
func (c *workerConflicts) makeUnique(ns namespace.ID, cfg *delivery.SessionConfig, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.workers[workerKey{ns.Qualify(cfg.Group), cfg.Worker}]
	if cfg.Name != "" || x == nil || !now.Before(x.until) {
		return
	}
	x.until = now.Add(conflictDuration)
	cfg.Name, cfg.Worker, cfg.Anonymous = cfg.Worker, rand.Text(), true
	cfg.Description.Name = cfg.Name
}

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
// ended by others within takenWithin, each further one counts as a worker of its own.
const (
	takenWithin   = 10 * time.Second
	contestedFor  = time.Hour // since such a stream was opened last
	mostContested = 1024
)

// contested knows the workers that several processes claim to be. The zero value is ready.
type contested struct {
	mu      sync.Mutex
	workers map[workerName]*claim
}

type workerName struct{ group, worker string }

type claim struct {
	taken time.Time // when a stream was ended by another one last
	until time.Time // it is contested until then
}

// ended notes why a stream under a worker ended.
func (c *contested) ended(w workerName, why error, now time.Time) {
	var r *refuse.Refusal
	if w.worker == "" || !errors.As(why, &r) || r.Code != refuse.CodeUnavailable || r.Field != "worker" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.workers[w]
	if x == nil {
		if c.workers == nil || len(c.workers) >= mostContested {
			c.workers = map[workerName]*claim{}
		}
		c.workers[w] = &claim{taken: now}
		return
	}
	if now.Sub(x.taken) < takenWithin {
		x.until = now.Add(contestedFor)
	}
	x.taken = now
}

// name gives a stream that says no name a worker of its own if others claim to be the same.
func (c *contested) name(cfg *delivery.SessionConfig, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.workers[workerName{cfg.Group, cfg.Worker}]
	if cfg.Name != "" || x == nil || !now.Before(x.until) {
		return
	}
	x.until = now.Add(contestedFor)
	cfg.Name, cfg.Worker, cfg.Anonymous = cfg.Worker, rand.Text(), true
	cfg.Self.Name = cfg.Name
}

package fleet

import (
	"context"
	"slices"
	"sync"

	"github.com/waystation/waystation/internal/cadence"
)

// direction is the traffic from one node to another.
type direction struct{ from, to int }

// trafficGate records which directions are blocked.
type trafficGate struct {
	mu      sync.Mutex
	blocked map[direction]bool
	changed chan struct{} // closed at each change
}

func newTrafficGate() *trafficGate {
	return &trafficGate{blocked: map[direction]bool{}, changed: make(chan struct{})}
}

// setBlocked blocks or unblocks directions.
func (g *trafficGate) setBlocked(shut bool, ways ...direction) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range ways {
		g.blocked[w] = shut
	}
	close(g.changed)
	g.changed = make(chan struct{})
}

// isOpen reports whether all the directions are open. The channel is closed at the next change.
func (g *trafficGate) isOpen(ways ...direction) (bool, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !slices.ContainsFunc(ways, func(w direction) bool { return g.blocked[w] }), g.changed
}

// waitOpen waits until a direction is open. It returns false if ctx ends first.
func (g *trafficGate) waitOpen(ctx context.Context, w direction) bool {
	for {
		open, changed := g.isOpen(w)
		if open || !cadence.Receive(ctx, changed) {
			return open
		}
	}
}

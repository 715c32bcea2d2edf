package fleet

import "sync"

// direction is from one node to another.
type direction struct{ from, to int }

// trafficGate says between which nodes something passes, in each direction.
type trafficGate struct {
	mu      sync.Mutex
	blocked map[direction]bool
	changed chan struct{} // closed at each change
	quit    chan struct{}
}

func newTrafficGate() *trafficGate {
	return &trafficGate{blocked: map[direction]bool{}, changed: make(chan struct{}), quit: make(chan struct{})}
}

// setBlocked shuts or opens ways.
func (g *trafficGate) setBlocked(shut bool, ways ...direction) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range ways {
		if shut {
			g.blocked[w] = true
		} else {
			delete(g.blocked, w)
		}
	}
	close(g.changed)
	g.changed = make(chan struct{})
}

// isOpen says whether all of the ways are, and what tells of a change.
func (g *trafficGate) isOpen(ways ...direction) (bool, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range ways {
		if g.blocked[w] {
			return false, g.changed
		}
	}
	return true, g.changed
}

// waitOpen waits until a way is open; false when the network ends.
func (g *trafficGate) waitOpen(w direction) bool {
	for {
		open, changed := g.isOpen(w)
		if open {
			return true
		}
		select {
		case <-changed:
		case <-g.quit:
			return false
		}
	}
}

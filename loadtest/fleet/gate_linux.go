package fleet

import "sync"

// trafficGate records which directions are blocked. It is safe for concurrent use.
type trafficGate struct {
	mu      sync.Mutex
	blocked map[direction]bool
}

// setBlocked blocks or unblocks the directions that a cut of a node affects.
func (g *trafficGate) setBlocked(shut bool, node int, others []int, cut CutDirection) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, other := range others {
		if cut != Outbound {
			g.blocked[direction{other, node}] = shut
		}
		if cut != Inbound {
			g.blocked[direction{node, other}] = shut
		}
	}
}

func (g *trafficGate) isOpen(w direction) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.blocked[w]
}

package cluster

import "sync/atomic"

// Probe asks the loops that every entry passes for a sign of life. It does not block. The returned function names a loop that has not
// answered yet, or returns "" once all have. The log writer is not asked, because the ticker ends the process if a write hangs.
func (e *Engine) Probe() (silent func() string) {
	var drivers atomic.Int32
	ticks := e.ticker.count.Load()
	for _, d := range e.drivers {
		d.call(func() { drivers.Add(1) })
	}
	busy := map[*applier]uint64{} // idle apply loops are not woken, because there may be hundreds
	for _, g := range e.allGroups() {
		if edges := g.applier.passEdges.Load(); edges%2 == 1 {
			busy[g.applier] = edges
		}
	}
	return func() string {
		for a, edges := range busy {
			if a.passEdges.Load() == edges {
				return "a loop that applies entries"
			}
		}
		switch {
		case int(drivers.Load()) < len(e.drivers):
			return "the raft loop"
		case e.ticker.count.Load() == ticks:
			return "the raft clock"
		}
		return ""
	}
}

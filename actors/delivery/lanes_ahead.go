package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// aheadLanes are read ahead at a time: the partition's entries wait for it.
const aheadLanes = 16

// readAhead has lanes of a page, which sessions are about to take, in memory by then.
func (k *keeper) readAhead(g repository.GroupID, lanes []repository.LaneEvent) {
	for some := range slices.Chunk(lanes, aheadLanes) {
		_ = k.p.View(func(m *repository.Machine) error { // without a state there is nothing to read
			m.ReadAhead(g, some)
			return nil
		})
	}
}

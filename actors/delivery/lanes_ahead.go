package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// prefetchLaneBatch are read ahead at a time: the partition's entries wait for it.
const prefetchLaneBatch = 16

// prefetchLanes has lanes of a page, which sessions are about to take, in memory by then.
func (pl *partitionLeader) prefetchLanes(g repository.GroupID, lanes []repository.LaneEvent) {
	for some := range slices.Chunk(lanes, prefetchLaneBatch) {
		_ = pl.p.View(func(m *repository.Machine) error { // without a state there is nothing to read
			m.ReadAhead(g, some)
			return nil
		})
	}
}

package member

import (
	"time"

	"github.com/waystation/waystation/cluster/meta"
)

// One node leads all groups while that is little work for it: what all partitions
// propose at a moment then shares frames and syncs on each node, and whoever publishes
// talks to one (docs/adr/0031). It is also the one that draws the map, as it leads meta,
// so that it knows by its own cores when leaderships are to be spread.
const (
	// busyCPUShare is the part of its cores that is too much for one node, if it lasts. It is
	// below a half, as Go counts two cores where a container may use one.
	busyCPUShare = 0.45
	busyFor      = 2 * time.Second
	// idleCPUShare is so little, of a node that leads its share, that one of three could lead
	// everything and be far from busy.
	idleCPUShare = 0.1
	idleFor      = time.Minute
)

// cpuLoad is what drawing the map takes from this node's cores, look by look.
type cpuLoad struct {
	spread      bool
	beyondSince time.Time     // the cores were beyond the limit since then; zero: they are not
	sampledAt   time.Time     // of the last look; zero: there was none
	cpuTime     time.Duration // CPU time until then
}

// wantsSingleLeader says whether one node is to lead everything. used is the CPU time of this
// process so far, 0 if that is not known.
func (s *cpuLoad) wantsSingleLeader(v *meta.View, now time.Time, used time.Duration, cores int) bool {
	if used == 0 {
		return false
	}
	if s.sampledAt.IsZero() {
		*s = cpuLoad{spread: !v.LedByOne(), sampledAt: now, cpuTime: used}
		return !s.spread
	}
	if now.Sub(s.sampledAt) < placementInterval/2 {
		return !s.spread
	}
	share := float64(used-s.cpuTime) / float64(now.Sub(s.sampledAt)) / float64(cores)
	beyond, lasting := share > busyCPUShare, busyFor
	if s.spread {
		beyond, lasting = share < idleCPUShare, idleFor
	}
	if beyond && s.beyondSince.IsZero() {
		s.beyondSince = s.sampledAt
	}
	s.sampledAt, s.cpuTime = now, used
	switch {
	case !beyond:
		s.beyondSince = time.Time{}
	case now.Sub(s.beyondSince) >= lasting:
		s.spread, s.beyondSince = !s.spread, time.Time{}
	}
	return !s.spread
}

package delivery

import (
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
)

// liveLeaders lists the delivery state of the live partitions. The slice must not be changed.
func (d *Service) liveLeaders() []*partitionLeader { return d.leaders.Live(d.layout()) }

func (d *Service) leaderOf(repo string) *partitionLeader {
	return d.leaders.Get(d.hash(nocopy.Bytes(repo)))
}

// isLive reports whether an id from another node names a live partition. Either node may not know the latest split yet.
func (d *Service) isLive(id uint32) bool {
	l := d.layout()
	return id < uint32(l.End()) && l.IsLive(repository.PartitionID(id))
}

// retire releases the state of a partition that has been split, once its last term has ended. The children load the
// leases from their own state, as any new leader does.
func (pl *partitionLeader) retire() {
	pl.mu.Lock()
	ended := pl.loopEnded
	pl.mu.Unlock()
	if ended != nil {
		<-ended
	}
	pl.mu.Lock()
	leases := slices.Collect(maps.Values(pl.leases))
	pl.mu.Unlock()
	for _, l := range leases {
		l.end(nil) // no settlement is pending, because the lease is suspended
	}
	pl.service.leaders.Store(pl.id, nil)
}

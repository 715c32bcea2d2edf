package delivery

import (
	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
)

// LeaderStarted implements actors.PartitionListener. It starts loading the partition's leases.
func (d *Service) LeaderStarted(p *actors.Partition, term uint64) {
	d.leaders.Get(p.ID()).beginTerm(term)
}

// LanesReady implements actors.PartitionListener. It keeps only the repository names of events.
func (d *Service) LanesReady(p *actors.Partition, events []repository.LaneEvent) {
	pl := d.leaders.Get(p.ID())
	pl.addLanes(events)
	if f := pl.afterLanes; f != nil {
		pl.afterLanes = nil
		f()
	}
}

// OfferEarlyGrants implements actors.PartitionListener. If workers are waiting, it grants the packets of idle
// lanes in the entry that publishes them, which saves one round trip.
func (d *Service) OfferEarlyGrants(p *actors.Partition, term uint64, arrivals []actors.Arrival, grant actors.GrantFunc) {
	pl := d.leaders.Get(p.ID())
	windows := pl.earlyWindows(term, arrivals)
	if len(windows) == 0 {
		return
	}
	cb := d.newBatch()
	for _, w := range windows {
		pl.grantEarly(cb, w, pl.arrivalsOf(w, arrivals))
	}
	clear(windows)
	clear(pl.arrivalBuf[:cap(pl.arrivalBuf)])
	for i, op := range cb.grants {
		cb.grants[i] = nil
		grant(&op.cmd, op.onDone)
	}
	cb.grants = cb.grants[:0]
	cb.submit()
}

// LeaderStopped implements actors.PartitionListener. It suspends the partition's leases.
func (d *Service) LeaderStopped(p *actors.Partition, term uint64) {
	d.leaders.Get(p.ID()).endTerm(term)
}

// Retired implements actors.PartitionListener. It drops the partition's suspended leases.
func (d *Service) Retired(p *actors.Partition) {
	d.spawn(d.leaders.Get(p.ID()).retire)
}

package actors

import (
	"sync"

	"github.com/waystation/waystation/actors/repository"
)

// Deletion identifies unprocessed work that was deleted because time went by.
type Deletion struct {
	// Owner is a group's stored name, or a namespace's prefix if the work belonged to no group that still exists.
	Owner string
	What  repository.Deleted
}

// unloggedDeletions sums up the deletions between two log lines, because a sweep may delete a million packets in many entries.
type unloggedDeletions struct {
	mu     sync.Mutex
	counts map[Deletion]uint64
}

// CountDeleted adds to waystation_deleted_by_time_total, and to the next result of TakeDeletions. It does not block.
func (r *Relay) CountDeleted(d Deletion, n uint64) {
	r.metrics.deleted.With(d.Owner, string(d.What)).Add(n)
	x := &r.metrics.unlogged
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.counts == nil {
		x.counts = map[Deletion]uint64{}
	}
	x.counts[d] += n
}

// TakeDeletions returns the deletions since its last call.
func (r *Relay) TakeDeletions() (counts map[Deletion]uint64) {
	x := &r.metrics.unlogged
	x.mu.Lock()
	defer x.mu.Unlock()
	counts, x.counts = x.counts, nil
	return counts
}

func (p *Partition) countDeleted(x repository.DeletedCount) {
	owner := p.groupName(x.Group)
	if owner == "" {
		owner = x.Namespace.Qualify("")
	}
	p.relay.CountDeleted(Deletion{Owner: owner, What: x.What}, uint64(x.Count))
}

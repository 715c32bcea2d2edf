package actors

import (
	"fmt"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// A Partition goes through three stages on a node:
//
//  1. Before it is live, it is only a state machine. It has no loop, so a LeaderStart waits.
//  2. While it is live, its loop runs. After a seal, the loop has nothing to do any more (partition_seal.go).
//  3. Once it is retired, its loop answers the entries in flight and ends. It stays a state machine, and the core's
//     caches are dropped when the raft engine has deleted the replica.

// Layout returns the cluster's partitions, as far as this node knows.
func (r *Relay) Layout() partition.Layout {
	return partition.Layout{Initial: r.cfg.Partitions, Splits: int(r.splits.Load())}
}

// SetLayout switches to a layout with more splits, and ignores one that is older. It does not wait for the retired
// partitions to end. A new partition is empty until its Applied or Installed is called.
func (r *Relay) SetLayout(l partition.Layout) error {
	r.layoutMu.Lock()
	defer r.layoutMu.Unlock()
	old := r.Layout()
	switch {
	case l.Splits <= old.Splits || r.draining.Load():
		return nil
	case l.Initial != old.Initial:
		return fmt.Errorf("set layout: the cluster began with %d partitions, not %d", old.Initial, l.Initial)
	case l.Count() > partition.MaxCount:
		return fmt.Errorf("set layout: %d partitions, at most %d", l.Count(), partition.MaxCount)
	}
	r.splits.Store(int32(l.Splits))
	for _, p := range r.partitions.Live(old) {
		if l.IsRetired(p.id) {
			p.LeaderStop(0) // this replica may not have applied the seal yet
		}
	}
	for _, p := range r.Partitions() {
		if !old.IsLive(p.id) {
			r.startLoop(p)
		}
	}
	return nil
}

// startLoop is called once for a partition, when it becomes live. The caller holds r.layoutMu, unless the relay is new.
func (r *Relay) startLoop(p *Partition) {
	r.withLoop = append(r.withLoop, p)
	r.loops.Go(p.run)
}

// Partitions lists the live partitions in the order of their ranges. The index is not the id. The slice must not be changed.
func (r *Relay) Partitions() []*Partition { return r.partitions.Live(r.Layout()) }

// Partition returns a partition of this node, and creates it if necessary. It may be retired, or not live yet.
func (r *Relay) Partition(id repository.PartitionID) *Partition { return r.partitions.Get(id) }

// PartitionOf is the live partition that a repository belongs to.
func (r *Relay) PartitionOf(repo []byte) repository.PartitionID {
	return r.Layout().Of(hashRepo(r.cfg.HashSeed, repo))
}

func (r *Relay) partitionOfHash(hash uint64) *Partition { return r.Partition(r.Layout().Of(hash)) }

// createPartition creates a partition that was not live when the relay started. It does not read the records of a
// child, because they may be incomplete.
func (r *Relay) createPartition(id repository.PartitionID) *Partition {
	p := newPartition(r, id)
	if r.Layout().IsRetired(id) {
		_ = p.Load() // Applied returns the error to the raft engine
	}
	return p
}

func (p *Partition) isRetired() bool { return p.relay.Layout().IsRetired(p.id) }

// retire is the last step of a retired partition's loop. No entry is in flight.
func (p *Partition) retire() {
	p.endTerm(refuse.NotLeader)
	p.loop = partitionLoop{}
	p.closeDrained()
	p.registry.release()
	p.recent.Release()
	p.commits.Release()
	if l := p.relay.listener(); l != nil {
		l.Retired(p)
	}
}

package census

import (
	"cmp"
	"context"
	"sync"

	"github.com/waystation/waystation/actors/internal/partitionset"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// Partition is what a Census needs from a partition; *actors.Partition implements it.
type Partition interface {
	ID() repository.PartitionID
	Leading() (term uint64, ok bool)
	// View calls f with the applied state, which Apply cannot change meanwhile.
	View(f func(m *repository.View) error) error
	// ViewSnapshotOf calls f with a copy of the applied state, for queries within a scope. Apply continues meanwhile.
	ViewSnapshotOf(scope repository.Scope, f func(m *repository.View) error) error
	// RecentPackets returns the packets of the last minute, by the repositories' stored names.
	RecentPackets() map[string]uint64
}

// Census counts in the partitions that this node leads. It is safe for concurrent use. Stop must be
// called.
type Census struct {
	// LimitedBy returns the name of the limit that delays a group in a partition, its period, and the time at which the group's hold
	// ends. LimitedBy may be nil. Set this field before the Census first counts the groups.
	LimitedBy func(repository.PartitionID, repository.GroupID) (limit string, periodMs, heldUntilMs int64)
	// OldestLeases returns, for each group, the repositories that have the oldest leases. OldestLeases may be nil. Set
	// this field before Watch is first called.
	OldestLeases func(p repository.PartitionID, limit int) map[repository.GroupID][]string

	layout    func() partition.Layout
	partition func(repository.PartitionID) Partition
	nowMs     func() int64 // log time

	// turn is held while a page of repositories is read. So all counts together use at most one core,
	// and a small one does not wait for the end of a large one.
	turn chan struct{}

	ctx    context.Context // canceled by Stop
	cancel context.CancelFunc
	scans  sync.WaitGroup

	mu       sync.Mutex
	surveys  map[surveyKey]*survey
	watched  map[repository.PartitionID]*WatchedPartition
	watching chan struct{} // closed when the current pass over the partitions ends; nil if no pass is running
}

// New returns a Census of partitions. nowMs returns the log time in Unix milliseconds.
func New[P Partition](partitions partitionset.Source[P], nowMs func() int64) *Census {
	c := &Census{nowMs: nowMs, turn: make(chan struct{}, 1), surveys: map[surveyKey]*survey{}, watched: map[repository.PartitionID]*WatchedPartition{}}
	c.layout, c.partition = partitions.Layout, func(id repository.PartitionID) Partition { return partitions.Partition(id) }
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Stop ends all counts, and waits until none reads the state any more.
func (c *Census) Stop() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.scans.Wait()
}

// viewSnapshot is Partition.ViewSnapshotOf, except that Stop waits for it.
func (c *Census) viewSnapshot(p Partition, scope repository.Scope, f func(m *repository.View) error) error {
	c.mu.Lock()
	err := c.ctx.Err()
	if err == nil {
		c.scans.Add(1)
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	defer c.scans.Done()
	return p.ViewSnapshotOf(scope, f)
}

// pageRepos is how many repositories are read in one turn. That takes a few milliseconds.
const pageRepos = 512

// eachRepo visits the repositories of s that have packets, until ctx ends or the Census stops.
func (c *Census) eachRepo(ctx context.Context, m *repository.View, s *repository.RepoScan, visit func(*repository.RepoLoad) error) error {
	visitUnlessStopped := func(r *repository.RepoLoad) error {
		if err := c.ctx.Err(); err != nil {
			return err // on a slow disk, the rest of the page could use up the time for the node's stop
		}
		return visit(r)
	}
	for !s.Done() {
		if err := c.inTurn(ctx, func() error { return m.ScanRepos(s, pageRepos, visitUnlessStopped) }); err != nil {
			return err
		}
	}
	return nil
}

// inTurn waits until no other page is being read, and then calls the function. It returns early if ctx ends or the Census stops.
func (c *Census) inTurn(ctx context.Context, read func() error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
	if err := cmp.Or(ctx.Err(), c.ctx.Err()); err != nil { // also with the turn, because select chooses at random
		return err
	}
	return read()
}

func (c *Census) led() (list []Partition) {
	for id := range c.layout().Live() {
		p := c.partition(id)
		if _, leads := p.Leading(); leads {
			list = append(list, p)
		}
	}
	return list
}

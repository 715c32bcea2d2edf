// Package partitionset holds one value for each partition, while splits change the cluster's partitions. Reads take no lock.
package partitionset

import (
	"iter"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/internal/protocol/partition"
)

// Source provides a node's partitions; *actors.Relay implements it. No method may block.
type Source[P any] interface {
	// Layout returns the cluster's partitions, as far as this node knows. A partition is not led before it is live here.
	Layout() partition.Layout
	// Partition returns a partition, which need not be live.
	Partition(id partition.ID) P
	// PartitionOf returns the live partition of a repository.
	PartitionOf(repo []byte) partition.ID
}

// Table maps partition ids to values. The zero value is empty, and safe for concurrent use.
type Table[T any] struct {
	mu    sync.Mutex // held by writers
	slots atomic.Pointer[[]atomic.Pointer[T]]
}

// Load returns the value of a partition, or nil.
func (t *Table[T]) Load(id partition.ID) *T {
	if slots := t.slots.Load(); slots != nil && int(id) < len(*slots) {
		return (*slots)[id].Load()
	}
	return nil
}

// Store sets the value of a partition. nil removes it.
func (t *Table[T]) Store(id partition.ID, v *T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.storeLocked(id, v)
}

// LoadOrCreate returns the value of a partition, and creates it if there is none. create must not write to the table.
func (t *Table[T]) LoadOrCreate(id partition.ID, create func(partition.ID) *T) *T {
	v := t.Load(id)
	if v != nil {
		return v
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if v = t.Load(id); v == nil {
		v = create(id)
		t.storeLocked(id, v)
	}
	return v
}

func (t *Table[T]) storeLocked(id partition.ID, v *T) {
	if slots := t.slots.Load(); slots == nil || int(id) >= len(*slots) {
		grown := make([]atomic.Pointer[T], int(id)+int(id)/2+1)
		for at, x := range t.All() {
			grown[at].Store(x)
		}
		t.slots.Store(&grown)
	}
	(*t.slots.Load())[id].Store(v)
}

// All returns the values by ascending id.
func (t *Table[T]) All() iter.Seq2[partition.ID, *T] {
	return func(yield func(partition.ID, *T) bool) {
		slots := t.slots.Load()
		for id := 0; slots != nil && id < len(*slots); id++ {
			if v := (*slots)[id].Load(); v != nil && !yield(partition.ID(id), v) {
				return
			}
		}
	}
}

// Set is a Table that creates its values on demand, and lists those of the live partitions.
type Set[T any] struct {
	Table[T]
	// Create returns the value of a partition. It must be set before the first use.
	Create func(partition.ID) *T

	live atomic.Pointer[liveValues[T]]
}

type liveValues[T any] struct {
	layout partition.Layout
	list   []*T
}

// Get returns the value of a partition, and creates it if there is none.
func (s *Set[T]) Get(id partition.ID) *T { return s.LoadOrCreate(id, s.Create) }

// Live returns the values of a layout's live partitions, in the order of their ranges. It allocates only after a change
// of the layout. The slice must not be changed.
func (s *Set[T]) Live(l partition.Layout) []*T {
	if x := s.live.Load(); x != nil && x.layout == l {
		return x.list
	}
	list := make([]*T, 0, l.Count())
	for id := range l.Live() {
		list = append(list, s.Get(id))
	}
	s.live.Store(&liveValues[T]{l, list})
	return list
}

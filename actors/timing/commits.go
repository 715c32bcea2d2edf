package timing

import (
	"sync"
	"time"
)

// These constants limit how many entries' commit times are remembered, on a whole node and in one partition.
const (
	nodeCommits      = 1 << 16
	partitionCommits = 1 << 13
)

// Committed records when an entry was committed, and how long its packets waited on average between their arrival and the commit.
type Committed struct {
	AtNs int64 // Unix time
	Took time.Duration
}

// Commits remembers the commit times of one partition's latest entries. It covers only entries that have packets
// and were proposed by this node. It is safe for concurrent use.
type Commits struct {
	// Partitions is n if the partition has one n-th of the repositories. Set it before the first use.
	Partitions int

	mu    sync.Mutex
	slots []commitSlot // a ring buffer, indexed by raft index; nil until the first Add
}

type commitSlot struct {
	index uint64
	Committed
}

// Add records the commit of the entry with the given raft index.
func (c *Commits) Add(index uint64, x Committed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		c.slots = make([]commitSlot, min(nodeCommits/c.Partitions, partitionCommits))
	}
	c.slots[index%uint64(len(c.slots))] = commitSlot{index, x}
}

// Release forgets all commits, and frees their memory.
func (c *Commits) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots = nil
}

// Find returns the commit of the entry with the given raft index. ok is false if the entry is too old, or another node proposed it.
func (c *Commits) Find(index uint64) (x Committed, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		return x, false
	}
	if slot := &c.slots[index%uint64(len(c.slots))]; slot.index == index {
		return slot.Committed, true
	}
	return x, false
}

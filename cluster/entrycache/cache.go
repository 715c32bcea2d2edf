// Package entrycache keeps the newest entries of a raft log in memory. In its asynchronous mode
// raft reads the entries to apply from storage, and delivery reads entries that were just written.
// The cache saves both a disk read.
//
// It is separate from package replica, which has no locks: the core writes the cache while other
// goroutines read it. The package is the one file cache.go.
package entrycache

import (
	"slices"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/fifo"
)

// Cache holds the newest entries of one group's log, limited by the size of their data. It is safe
// for concurrent use.
//
// It may hold entries that are not yet written or committed, so readers other than raft must ask
// only for applied entries. It may also hold truncated entries, which remain valid.
type Cache struct {
	mu    sync.RWMutex
	limit int64
	extra int64                 // the bytes that the cache may hold beyond its limit
	ents  fifo.Queue[*pb.Entry] // the cached entries, whose indexes are contiguous
	bytes int64
}

// New returns a cache of about limit bytes. It always keeps the newest entry, whatever its size.
func New(limit int64) *Cache { return &Cache{limit: limit} }

// SetLimit changes the size limit.
func (c *Cache) SetLimit(limit int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = limit
	c.trim()
}

// SetExtra sets the number of bytes that the cache may hold beyond its limit.
func (c *Cache) SetExtra(extra int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.extra = extra
	c.trim()
}

// Shrink drops all entries except the newest, and frees their memory. The limit stays.
func (c *Cache) Shrink() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if all := c.ents.TakeAll(); len(all) > 0 {
		c.bytes = 0
		c.push(all[len(all)-1:])
	}
}

// Bytes returns the size of the cached entries' data.
func (c *Cache) Bytes() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.bytes
}

// Data returns the data of the entry at index. The caller must not modify it.
func (c *Cache) Data(index uint64) ([]byte, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.at(index); e != nil {
		return e.GetData(), true
	}
	return nil, false
}

// Put drops the entries that ents overwrite, and appends ents. If ents are not contiguous with the
// cached entries, they replace all of them.
func (c *Cache) Put(ents []*pb.Entry) {
	if len(ents) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	from := ents[0].GetIndex()
	if first := c.first(); from < first || from > first+uint64(c.ents.Len()) {
		c.clear()
	} else if c.at(from) != nil {
		kept := slices.Clone(c.ents.Items()[:from-first])
		c.clear()
		c.push(kept)
	}
	c.push(ents)
	c.trim()
}

func (c *Cache) push(ents []*pb.Entry) {
	for _, e := range ents {
		c.ents.Push(e)
		c.bytes += int64(len(e.GetData()))
	}
}

// trim drops the oldest entries until the cache is within its limit.
func (c *Cache) trim() {
	for c.bytes > c.limit+c.extra && c.ents.Len() > 1 {
		c.bytes -= int64(len(c.ents.Pop().GetData()))
	}
}

// Clear drops all entries.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clear()
}

// Slice returns entries in [lo, hi): at least one, and more only within maxBytes. It returns nil if
// lo is not cached. The caller owns the slice; the entries are shared.
func (c *Cache) Slice(lo, hi, maxBytes uint64) []*pb.Entry {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.at(lo) == nil {
		return nil
	}
	live := c.ents.Items()
	begin := int(lo - live[0].GetIndex())
	end, size := begin, uint64(0)
	for end < len(live) && live[end].GetIndex() < hi {
		size += entryBytes(live[end])
		if size > maxBytes && end > begin {
			break
		}
		end++
	}
	out := make([]*pb.Entry, end-begin)
	copy(out, live[begin:end])
	return out
}

// First returns the oldest cached index, or 0.
func (c *Cache) First() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.first()
}

// Term returns the term of the entry at index.
func (c *Cache) Term(index uint64) (uint64, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.at(index); e != nil {
		return e.GetTerm(), true
	}
	return 0, false
}

func (c *Cache) first() uint64 { return c.ents.Peek(0).GetIndex() }

func (c *Cache) at(index uint64) *pb.Entry {
	if first := c.first(); index >= first && index-first < uint64(c.ents.Len()) {
		return c.ents.Peek(int(index - first))
	}
	return nil
}

func (c *Cache) clear() {
	c.ents.Clear()
	c.bytes = 0
}

// entryBytes approximates raft's size of an entry, closely enough for limits.
func entryBytes(e *pb.Entry) uint64 { return uint64(len(e.GetData())) + 24 }

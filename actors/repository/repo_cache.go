package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/hashtable"
	"github.com/waystation/waystation/internal/prefetch"
)

// repo is a repository's decoded record, with its recently used producers and lanes. It only caches
// the state, so it can be evicted between entries.
type repo struct {
	id         string
	filterHash uint64 // of id, for the repository filter and the record cache
	tableHash  uint64 // of id, for repoCache.byName
	record.Repo
	audience *audience // the cached result of audienceOf

	touched         bool
	referenced      bool        // the CLOCK flag: used since the last eviction pass
	evictedRecently bool        // it was loaded again shortly after an eviction
	stored          bool        // it has a record
	lanes           []groupLane // sorted by group
	cost            int         // approximate bytes of memory
	prev, next      *repo       // in the cache's list
}

type groupLane struct {
	group GroupID
	lane  *lane
}

// repoCache holds recently used repositories, limited by count and by bytes. It evicts only between
// entries, because during an entry its objects hold that entry's uncommitted changes.
//
// Eviction uses Corbató's CLOCK algorithm. A hit only sets a flag: moving the repository in the
// list would cause cache misses on its neighbours. A flagged repository gets a second chance when
// it reaches the end of the list.
//
// When the cache is full, a newly loaded repository is transient: the next trim returns it to the
// record cache, unless it was evicted only recently. With very many repositories, hardly any is
// used again before its eviction, and making room for it costs more than loading it again.
type repoCache struct {
	byName   hashtable.Table[repo]
	clock    repo // sentinel of the list: clock.next is the newest
	lastUsed *repo
	maxRepos int
	maxBytes int
	bytes    int

	records   recordCache // encoded records of evicted repositories
	recordBuf []byte
	transient []*repo // added to the full cache since the last trim
	freeRepos []*repo // evicted transient repositories, for reuse
}

// Approximate memory sizes, in bytes.
const (
	repoCost     = 464
	laneCost     = 512
	producerCost = 176
	positionCost = 24 // the size of one record.PositionRange
)

// maxFreeRepos limits freeRepos to about the number of repositories in one entry.
const maxFreeRepos = 1024

func newRepoCache(limit, budget, recordBytes int) *repoCache {
	c := &repoCache{maxRepos: max(limit, 1), maxBytes: budget, records: newRecordCache(recordBytes)}
	c.clock.prev, c.clock.next = &c.clock, &c.clock
	return c
}

func (c *repoCache) peek(id []byte) *repo {
	return c.byName.Find(hashtable.Hash(id), func(r *repo) bool { return r.id == string(id) })
}

// get is like peek, and also marks the repository as used.
func (c *repoCache) get(id []byte) *repo {
	r := c.peek(id)
	if r != nil {
		r.referenced, c.lastUsed = true, r
	}
	return r
}

func (c *repoCache) pushFront(r *repo) {
	r.prev, r.next = &c.clock, c.clock.next
	r.prev.next, r.next.prev = r, r
}

// allocate returns an empty repo, and reuses an evicted one if possible.
func (c *repoCache) allocate(hash uint64, id []byte) *repo {
	n := len(c.freeRepos)
	if n == 0 {
		return &repo{id: string(id), filterHash: hash}
	}
	r := c.freeRepos[n-1]
	c.freeRepos = c.freeRepos[:n-1]
	*r = repo{id: string(id), filterHash: hash, Repo: r.Emptied()}
	return r
}

// isFull reports whether the cache is at its count limit or close to its byte limit.
func (c *repoCache) isFull() bool {
	return c.byName.Len() >= c.maxRepos || c.bytes > c.maxBytes-c.maxBytes/16
}

func (c *repoCache) put(r *repo) {
	if c.isFull() {
		c.transient = append(c.transient, r)
	}
	r.tableHash = hashtable.HashString(r.id)
	c.byName.Put(r.tableHash, r)
	c.pushFront(r)
	r.referenced, c.lastUsed = true, r
	c.charge(r, repoCost+2*len(r.id))
}

// charge adds bytes to a repository's memory cost. It ignores an evicted repository, which its user
// will soon drop.
func (c *repoCache) charge(r *repo, bytes int) {
	if r.next != nil {
		r.cost += bytes
		c.bytes += bytes
	}
}

// maxProducersCached limits the producers cached for one repository. Every process that ever
// published is a producer.
const maxProducersCached = 64

// trim evicts repositories until the cache is within its limits. It also clears the cached
// producers of the last used repository if there are too many. Every repository is the last used
// one sooner or later.
func (c *repoCache) trim() {
	if r := c.lastUsed; r != nil && len(r.Producers.Others) > maxProducersCached {
		for _, p := range r.Producers.Others {
			c.charge(r, -costOf(p))
		}
		clear(r.Producers.Others)
	}
	for i, r := range c.transient {
		if c.transient[i] = nil; r.canEvictEarly() && c.saveRecord(r) {
			if c.evict(r); len(c.freeRepos) < min(maxFreeRepos, c.maxRepos/4) {
				c.freeRepos = append(c.freeRepos, r)
			}
		}
	}
	c.transient = c.transient[:0]
	for c.byName.Len() > c.maxRepos || c.bytes > c.maxBytes && c.byName.Len() > 1 {
		r := c.nextVictim()
		c.prefetchVictims(r.prev)
		c.saveRecord(r)
		c.evict(r)
	}
}

// canEvictEarly reports whether a transient repository may be evicted at once: its record holds all
// that is cached of it, and it was not evicted recently.
func (r *repo) canEvictEarly() bool {
	return r.stored && !r.evictedRecently && len(r.lanes) == 0 && len(r.Producers.Others) == 0
}

func (c *repoCache) evict(r *repo) {
	c.unlink(r)
	c.byName.Delete(r.tableHash, r)
	c.bytes -= r.cost
	r.prev, r.next = nil, nil
	if c.lastUsed == r {
		c.lastUsed = nil
	}
}

// prefetchVictims prefetches the memory that the next evictions will touch, one pointer level per
// call. At the end of the list it prefetches useless addresses, which is harmless.
func (c *repoCache) prefetchVictims(next *repo) {
	c.records.prefetchSlot(next.filterHash)
	next = next.prev
	prefetch.String(next.id)
	c.records.prefetchLocator(next.filterHash)
	c.byName.Prefetch(next.tableHash)
	prefetch.Object(next.prev)
}

// nextVictim returns the repository to evict: the oldest one that was not used since it was put at
// the front of the list.
func (c *repoCache) nextVictim() *repo {
	for range 8 { // bounded, in case all repositories were used
		r := c.clock.prev
		if !r.referenced {
			break
		}
		r.referenced = false
		c.unlink(r)
		c.pushFront(r)
	}
	return c.clock.prev
}

func (c *repoCache) unlink(r *repo) { r.prev.next, r.next.prev = r.next, r.prev }

// saveRecord copies a repository's record to the record cache, and reports whether it did.
func (c *repoCache) saveRecord(r *repo) bool {
	if !r.stored || r.touched {
		return false
	}
	c.recordBuf = r.Append(c.recordBuf[:0])
	return c.records.put(r.filterHash, r.id, c.recordBuf)
}

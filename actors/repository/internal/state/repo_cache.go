package state

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/hashtable"
	"github.com/waystation/waystation/internal/prefetch"
)

// Repo is a repository's decoded record, with its recently used producers and lanes. It only caches
// the state, so it can be evicted between entries.
type Repo struct {
	ID         string
	FilterHash uint64 // the hash of ID that is used in the repository filter and the record cache
	tableHash  uint64 // the hash of ID that is used in repoCache.ByName
	record.Repo
	audience *Audience // the cached result of AudienceOf

	Touched         bool
	referenced      bool // the CLOCK flag: used since the last eviction pass
	evictedRecently bool // it was loaded again shortly after an eviction
	Stored          bool // it has a record
	Finished        bool // it has no record of its own, and was loaded from the bucket FinishedIn
	FinishedIn      uint32
	Lanes           []groupLane // sorted by group
	Cost            int         // approximate bytes of memory
	prev, Next      *Repo       // in the cache's list
}

type groupLane struct {
	Group record.GroupID
	Lane  *Lane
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
	ByName   hashtable.Table[Repo]
	Clock    Repo // sentinel of the list: Clock.Next is the newest
	lastUsed *Repo
	MaxRepos int
	MaxBytes int
	Bytes    int

	Records   recordCache // encoded records of evicted repositories
	recordBuf []byte
	Transient []*Repo // added to the full cache since the last trim
	freeRepos []*Repo // evicted transient repositories, for reuse
}

// Approximate memory sizes, in bytes.
const (
	RepoCost     = 464
	LaneCost     = 512
	ProducerCost = 176
	PositionCost = 24 // the size of one record.PositionRange
)

// maxFreeRepos limits freeRepos to about the number of repositories in one entry.
const maxFreeRepos = 1024

func NewRepoCache(limit, budget, recordBytes int) *repoCache {
	c := &repoCache{MaxRepos: max(limit, 1), MaxBytes: budget, Records: newRecordCache(recordBytes)}
	c.Clock.prev, c.Clock.Next = &c.Clock, &c.Clock
	return c
}

func (c *repoCache) Peek(id []byte) *Repo {
	return c.ByName.Find(hashtable.Hash(id), func(r *Repo) bool { return r.ID == string(id) })
}

// get is like peek, and also marks the repository as used.
func (c *repoCache) get(id []byte) *Repo {
	r := c.Peek(id)
	if r != nil {
		r.referenced, c.lastUsed = true, r
	}
	return r
}

func (c *repoCache) pushFront(r *Repo) {
	r.prev, r.Next = &c.Clock, c.Clock.Next
	r.prev.Next, r.Next.prev = r, r
}

// Allocate returns an empty repo, and reuses an evicted one if possible.
func (c *repoCache) Allocate(hash uint64, id []byte) *Repo {
	n := len(c.freeRepos)
	if n == 0 {
		return &Repo{ID: string(id), FilterHash: hash}
	}
	r := c.freeRepos[n-1]
	c.freeRepos = c.freeRepos[:n-1]
	*r = Repo{ID: string(id), FilterHash: hash, Repo: r.Emptied()}
	return r
}

// isFull reports whether the cache is at its count limit or close to its byte limit.
func (c *repoCache) isFull() bool {
	return c.ByName.Len() >= c.MaxRepos || c.Bytes > c.MaxBytes-c.MaxBytes/16
}

func (c *repoCache) Put(r *Repo) {
	if c.isFull() {
		c.Transient = append(c.Transient, r)
	}
	r.tableHash = hashtable.HashString(r.ID)
	c.ByName.Put(r.tableHash, r)
	c.pushFront(r)
	r.referenced, c.lastUsed = true, r
	c.Charge(r, RepoCost+2*len(r.ID))
}

// Charge adds bytes to a repository's memory cost. It ignores an evicted repository, which its user
// will soon drop.
func (c *repoCache) Charge(r *Repo, bytes int) {
	if r.Next != nil {
		r.Cost += bytes
		c.Bytes += bytes
	}
}

// MaxProducersCached limits the producers cached for one repository. Every process that ever
// published is a producer.
const MaxProducersCached = 64

// Trim evicts repositories until the cache is within its limits. If the most recently used repository has too many cached producers, Trim
// clears them too. Checking this one repository is enough, because a repository gains producers only while in use.
func (c *repoCache) Trim() {
	if r := c.lastUsed; r != nil && len(r.Producers.Others) > MaxProducersCached {
		for _, p := range r.Producers.Others {
			c.Charge(r, -CostOf(p))
		}
		clear(r.Producers.Others)
	}
	for i, r := range c.Transient {
		if c.Transient[i] = nil; r.canEvictEarly() && c.saveRecord(r) {
			if c.Evict(r); len(c.freeRepos) < min(maxFreeRepos, c.MaxRepos/4) {
				c.freeRepos = append(c.freeRepos, r)
			}
		}
	}
	c.Transient = c.Transient[:0]
	for c.ByName.Len() > c.MaxRepos || c.Bytes > c.MaxBytes && c.ByName.Len() > 1 {
		r := c.nextVictim()
		c.prefetchVictims(r.prev)
		c.saveRecord(r)
		c.Evict(r)
	}
}

// canEvictEarly reports whether a transient repository may be evicted at once: its record holds all
// that is cached of it, and it was not evicted recently.
func (r *Repo) canEvictEarly() bool {
	return r.Stored && !r.evictedRecently && len(r.Lanes) == 0 && len(r.Producers.Others) == 0
}

func (c *repoCache) Evict(r *Repo) {
	c.unlink(r)
	c.ByName.Delete(r.tableHash, r)
	c.Bytes -= r.Cost
	r.prev, r.Next = nil, nil
	if c.lastUsed == r {
		c.lastUsed = nil
	}
}

// prefetchVictims prefetches the memory that the next evictions will touch, one pointer level per
// call. At the end of the list it prefetches useless addresses, which is harmless.
func (c *repoCache) prefetchVictims(next *Repo) {
	c.Records.PrefetchSlot(next.FilterHash)
	next = next.prev
	prefetch.String(next.ID)
	c.Records.PrefetchLocator(next.FilterHash)
	c.ByName.Prefetch(next.tableHash)
	prefetch.Object(next.prev)
}

// nextVictim returns the repository to evict: the oldest one that was not used since it was put at
// the front of the list.
func (c *repoCache) nextVictim() *Repo {
	for range 8 { // bounded, in case all repositories were used
		r := c.Clock.prev
		if !r.referenced {
			break
		}
		r.referenced = false
		c.unlink(r)
		c.pushFront(r)
	}
	return c.Clock.prev
}

func (c *repoCache) unlink(r *Repo) { r.prev.Next, r.Next.prev = r.Next, r.prev }

// saveRecord copies a repository's record to the record cache, and reports whether it did.
func (c *repoCache) saveRecord(r *Repo) bool {
	if !r.Stored || r.Touched {
		return false
	}
	c.recordBuf = r.Append(c.recordBuf[:0])
	return c.Records.put(r.FilterHash, r.ID, c.recordBuf)
}

func CostOf(p *record.Producer) int {
	if p == nil {
		return ProducerCost
	}
	return p.Charged
}

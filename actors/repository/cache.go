package repository

import (
	"github.com/waystation/waystation/internal/hashtable"
	"github.com/waystation/waystation/internal/prefetch"
)

// repoCache keeps the repositories that were used last, bounded by count and by
// the memory that they take. It evicts between entries only: within one, its
// objects are the overlay.
//
// Who is used stays where it is in the list, and is marked: to move it would touch
// its neighbours, whose memory is far away. One that is marked when its turn to go
// comes begins anew instead (Corbató's CLOCK).
//
// Once it is full, whoever comes only passes, back to the shelf, unless it was there a
// moment ago. Where there are very many repositories, hardly one is used again before
// it would have to go, and to make room for it costs more than to bring it back.
type repoCache struct {
	byName   hashtable.Table[repo]
	clock    repo  // sentinel: list.next is the newest
	lastUsed *repo // that was used
	maxRepos int
	maxBytes int // bytes
	bytes    int

	records   recordCache // of those that went
	recordBuf []byte
	transient []*repo // that came since the last trim, and found no room
	freeRepos []*repo // memory of those that passed
}

// What things take in memory, in bytes, about.
const (
	repoCost     = 464
	laneCost     = 480
	producerCost = 176
	positionCost = 24 // a run of positions
)

// maxFreeRepos is how many that passed leave their memory to others: about as many as an entry has.
const maxFreeRepos = 1024

func newRepoCache(limit, budget, recordBytes int) *repoCache {
	c := &repoCache{maxRepos: max(limit, 1), maxBytes: budget, records: newRecordCache(recordBytes)}
	c.clock.prev, c.clock.next = &c.clock, &c.clock
	return c
}

func (c *repoCache) peek(id []byte) *repo {
	return c.byName.Find(hashtable.Hash(id), func(r *repo) bool { return r.id == string(id) })
}

// get is peek for who uses the repository.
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

// allocate is memory for a repository: a new one's, or that of one that passed.
func (c *repoCache) allocate(hash uint64, id []byte) *repo {
	n := len(c.freeRepos)
	if n == 0 {
		return &repo{id: string(id), filterHash: hash}
	}
	r := c.freeRepos[n-1]
	c.freeRepos = c.freeRepos[:n-1]
	*r = repo{id: string(id), filterHash: hash, inline: r.inline.emptied()}
	return r
}

// isFull says that another one needs the place of one that is there, or nearly so.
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

// charge adds to what a repository takes; who still holds one that was evicted is
// done with it soon.
func (c *repoCache) charge(r *repo, bytes int) {
	if r.next != nil {
		r.cost += bytes
		c.bytes += bytes
	}
}

// maxProducersCached bounds what one repository's cache entry holds: every
// process that ever sent is a producer.
const maxProducersCached = 64

// trim evicts what is over the limits; and the producers of the repository that was
// used last, when these are too many: sooner or later that is each one.
func (c *repoCache) trim() {
	if r := c.lastUsed; r != nil && len(r.producers.others) > maxProducersCached {
		for _, p := range r.producers.others {
			c.charge(r, -p.cost())
		}
		clear(r.producers.others)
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

// canEvictEarly says that nothing is lost with the repository but its record.
func (r *repo) canEvictEarly() bool {
	return r.stored && !r.evictedRecently && len(r.lanes) == 0 && len(r.producers.others) == 0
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

// prefetchVictims has fetched from memory what will be needed of those that go next, one thing after the other. Where
// the list ends it asks for what is of no use.
func (c *repoCache) prefetchVictims(next *repo) {
	c.records.prefetchSlot(next.filterHash)
	next = next.prev
	prefetch.String(next.id)
	c.records.prefetchLocator(next.filterHash)
	c.byName.Prefetch(next.tableHash)
	prefetch.Object(next.prev)
}

// nextVictim is the one to go: near the list's end, the first that was not used since it was put there.
func (c *repoCache) nextVictim() *repo {
	for range 8 { // so that there is an end to it where all were used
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

// saveRecord keeps the record of a repository that goes, if there is room for it.
func (c *repoCache) saveRecord(r *repo) bool {
	if !r.stored || r.touched {
		return false
	}
	c.recordBuf = r.append(c.recordBuf[:0])
	return c.records.put(r.filterHash, r.id, c.recordBuf)
}

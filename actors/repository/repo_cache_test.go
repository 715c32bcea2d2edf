package repository

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func (c *repoCache) names() (names []string) {
	for r := c.clock.next; r != &c.clock; r = r.next {
		names = append(names, r.id)
	}
	slices.Sort(names)
	return names
}

// cached returns a repository from the cache, or nil.
func (m *Machine) cached(id string) *repo { return m.repos.peek([]byte(id)) }

func (c *repoCache) add(id string) { c.put(&repo{id: id, filterHash: hashKeySuffix([]byte(id))}) }

func (c *repoCache) use(id string) { c.get([]byte(id)) }

// A repository that was used since the last eviction pass stays, and an unused one is evicted.
func TestCacheKeepsWhatIsUsed(t *testing.T) {
	c := newRepoCache(4, 1<<30, 0)
	for i := range 4 {
		c.add(fmt.Sprint(i))
	}
	c.add("4") // all were flagged: the oldest is evicted, and the others lose their flags
	c.trim()
	if got, want := c.names(), []string{"1", "2", "3", "4"}; !slices.Equal(got, want) {
		t.Fatalf("%v are kept, want %v", got, want)
	}
	c.use("1")
	c.use("3")
	c.add("5")
	c.add("6")
	c.trim()
	if got, want := c.names(), []string{"1", "3", "5", "6"}; !slices.Equal(got, want) {
		t.Errorf("%v are kept, want %v", got, want)
	}
	if c.byName.Len() != 4 || c.bytes != 4*(repoCost+2) {
		t.Errorf("%d by their names, %d bytes", c.byName.Len(), c.bytes)
	}
}

// An eviction examines only a few repositories, even if all were used.
func TestCacheFullOfUsed(t *testing.T) {
	const limit = 100
	c := newRepoCache(limit, 1<<30, 0)
	for i := range 10 * limit {
		c.add(fmt.Sprint(i))
		for j := range limit {
			c.use(fmt.Sprint(i - j))
		}
		c.trim()
		if want := min(i+1, limit); c.byName.Len() != want || len(c.names()) != want {
			t.Fatalf("%d by their names, %d in the list, want %d", c.byName.Len(), len(c.names()), want)
		}
	}
}

// A cache with room for one repository still works.
func TestCacheOfOne(t *testing.T) {
	c := newRepoCache(1, 1, 0)
	for _, id := range []string{"a", "b", "c"} {
		c.add(id)
		c.trim()
		if c.byName.Len() != 1 {
			t.Fatalf("%d repositories", c.byName.Len())
		}
	}
}

// load adds a repository with a record, as the Machine does.
func (c *repoCache) load(id string) *repo {
	hash := hashKeySuffix([]byte(id))
	if r := c.get([]byte(id)); r != nil {
		return r
	}
	r := c.allocate(hash, []byte(id))
	r.stored = true
	_, r.evictedRecently = c.records.take(hash, []byte(id))
	c.put(r)
	return r
}

// A full cache keeps its repositories, unless a transient one returns soon. A repository with more
// cached than its record is not evicted early.
func TestCachePasses(t *testing.T) {
	for _, tc := range []struct {
		name   string
		shelf  int
		with   func(*repo)
		passes bool
	}{
		{"a record", shardBytes, func(*repo) {}, true},
		{"lanes", shardBytes, func(r *repo) { r.lanes = make([]groupLane, 1) }, false},
		{"producers", shardBytes, func(r *repo) { r.producers.setOther("p", &producer{}) }, false},
		{"a record that is too large", shardBytes, func(r *repo) {
			r.producers.inline, r.producers.inlineName = &r.producers.inlineStorage, strings.Repeat("p", maxSlotBytes)
		}, false},
		{"no shelf", 0, func(*repo) {}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newRepoCache(3, 1<<30, tc.shelf)
			for _, id := range []string{"a", "b", "c"} {
				c.load(id)
				c.trim()
			}
			tc.with(c.load("d"))
			c.trim()
			if got := !slices.Contains(c.names(), "d"); got != tc.passes || c.byName.Len() != 3 {
				t.Fatalf("%v are kept; it passed: %v, want %v", c.names(), got, tc.passes)
			}
			c.load("d")
			c.trim()
			if !slices.Contains(c.names(), "d") || c.byName.Len() != 3 {
				t.Errorf("%v are kept, though d came again", c.names())
			}
		})
	}
}

// A repository that returns only after many others is transient again.
func TestCacheForgetsWhoCame(t *testing.T) {
	c := newRepoCache(1, 1<<30, shardBytes)
	for _, id := range []string{"a", "b"} {
		c.load(id)
		c.trim()
	}
	for i := range putsPerTick * recentTicks {
		c.load(fmt.Sprint(i))
		c.trim()
	}
	c.load("b")
	c.trim()
	if got := c.names(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("%v is kept, want a", got)
	}
}

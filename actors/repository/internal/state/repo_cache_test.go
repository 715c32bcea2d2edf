package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

func (c *repoCache) names() (names []string) {
	for r := c.Clock.Next; r != &c.Clock; r = r.Next {
		names = append(names, r.ID)
	}
	slices.Sort(names)
	return names
}

func (c *repoCache) add(id string) { c.Put(&Repo{ID: id, FilterHash: HashKeySuffix([]byte(id))}) }

func (c *repoCache) use(id string) { c.get([]byte(id)) }

// A repository that was used since the last eviction pass stays, and an unused one is evicted.
func TestCacheKeepsWhatIsUsed(t *testing.T) {
	c := NewRepoCache(4, 1<<30, 0)
	for i := range 4 {
		c.add(fmt.Sprint(i))
	}
	c.add("4") // all were flagged: the oldest is evicted, and the others lose their flags
	c.Trim()
	if got, want := c.names(), []string{"1", "2", "3", "4"}; !slices.Equal(got, want) {
		t.Fatalf("%v are kept, want %v", got, want)
	}
	c.use("1")
	c.use("3")
	c.add("5")
	c.add("6")
	c.Trim()
	if got, want := c.names(), []string{"1", "3", "5", "6"}; !slices.Equal(got, want) {
		t.Errorf("%v are kept, want %v", got, want)
	}
	if c.ByName.Len() != 4 || c.Bytes != 4*(RepoCost+2) {
		t.Errorf("%d by their names, %d bytes", c.ByName.Len(), c.Bytes)
	}
}

// An eviction examines only a few repositories, even if all were used.
func TestCacheFullOfUsed(t *testing.T) {
	const limit = 100
	c := NewRepoCache(limit, 1<<30, 0)
	for i := range 10 * limit {
		c.add(fmt.Sprint(i))
		for j := range limit {
			c.use(fmt.Sprint(i - j))
		}
		c.Trim()
		if want := min(i+1, limit); c.ByName.Len() != want || len(c.names()) != want {
			t.Fatalf("%d by their names, %d in the list, want %d", c.ByName.Len(), len(c.names()), want)
		}
	}
}

// A cache with room for one repository still works.
func TestCacheOfOne(t *testing.T) {
	c := NewRepoCache(1, 1, 0)
	for _, id := range []string{"a", "b", "c"} {
		c.add(id)
		c.Trim()
		if c.ByName.Len() != 1 {
			t.Fatalf("%d repositories", c.ByName.Len())
		}
	}
}

// load adds a repository with a record, as the Machine does.
func (c *repoCache) load(id string) *Repo {
	hash := HashKeySuffix([]byte(id))
	if r := c.get([]byte(id)); r != nil {
		return r
	}
	r := c.Allocate(hash, []byte(id))
	r.Stored = true
	_, r.evictedRecently = c.Records.take(hash, []byte(id))
	c.Put(r)
	return r
}

// A full cache keeps its repositories, unless a transient one returns soon. A repository with more
// cached than its record is not evicted early.
func TestCachePasses(t *testing.T) {
	for _, tc := range []struct {
		name   string
		shelf  int
		with   func(*Repo)
		passes bool
	}{
		{"a record", ShardBytes, func(*Repo) {}, true},
		{"lanes", ShardBytes, func(r *Repo) { r.Lanes = make([]groupLane, 1) }, false},
		{"producers", ShardBytes, func(r *Repo) { r.Producers.SetOther("p", &record.Producer{}) }, false},
		{"a record that is too large", ShardBytes, func(r *Repo) {
			r.Producers.Inline, r.Producers.InlineName = &r.Producers.InlineStorage, strings.Repeat("p", maxSlotBytes)
		}, false},
		{"no shelf", 0, func(*Repo) {}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := NewRepoCache(3, 1<<30, tc.shelf)
			for _, id := range []string{"a", "b", "c"} {
				c.load(id)
				c.Trim()
			}
			tc.with(c.load("d"))
			c.Trim()
			if got := !slices.Contains(c.names(), "d"); got != tc.passes || c.ByName.Len() != 3 {
				t.Fatalf("%v are kept; it passed: %v, want %v", c.names(), got, tc.passes)
			}
			c.load("d")
			c.Trim()
			if !slices.Contains(c.names(), "d") || c.ByName.Len() != 3 {
				t.Errorf("%v are kept, though d came again", c.names())
			}
		})
	}
}

// A repository that returns only after many others is transient again.
func TestCacheForgetsWhoCame(t *testing.T) {
	c := NewRepoCache(1, 1<<30, ShardBytes)
	for _, id := range []string{"a", "b"} {
		c.load(id)
		c.Trim()
	}
	for i := range putsPerTick * recentTicks {
		c.load(fmt.Sprint(i))
		c.Trim()
	}
	c.load("b")
	c.Trim()
	if got := c.names(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("%v is kept, want a", got)
	}
}

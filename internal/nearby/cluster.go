package nearby

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// Cluster remembers which cluster a client uses. It is safe for concurrent use, and the monitors of one command share it.
//
// The client begins with the cluster that most of the given addresses have stated by its first call. Each call then names that
// cluster, and the nodes of other clusters refuse it. Such a refusal starts a roll call of all known nodes. If no node of
// the client's cluster answers, the client chooses again. The Python and TypeScript clients have the same rule.
type Cluster struct {
	warn func(text string)

	mu       sync.Mutex
	id       string
	given    []string          // the addresses that the user gave; only they can lead to a new cluster
	stated   map[string]string // the id that each address has stated last
	reported map[string]bool   // the ids of the other clusters that a warning has named
}

// NewCluster returns a Cluster that reports each change of cluster to warn, and each other cluster that it finds at a given address.
// The id is that of an earlier process's cluster, or "".
func NewCluster(id string, warn func(text string)) *Cluster {
	return &Cluster{id: id, warn: warn, stated: map[string]string{}, reported: map[string]bool{}}
}

type clusterKey struct{}

// WithCluster returns a context that makes client.Dial use c.
func WithCluster(ctx context.Context, c *Cluster) context.Context {
	return context.WithValue(ctx, clusterKey{}, c)
}

// ClusterOf returns the Cluster of WithCluster, or nil.
func ClusterOf(ctx context.Context) *Cluster {
	c, _ := ctx.Value(clusterKey{}).(*Cluster)
	return c
}

// Give adds addresses that the user gave.
func (c *Cluster) Give(addrs []string) {
	c.update(func() {
		for _, addr := range addrs {
			if !slices.Contains(c.given, addr) {
				c.given = append(c.given, addr)
			}
		}
	})
}

// Heard records the id that the node at addr has stated. An empty id is ignored.
func (c *Cluster) Heard(addr, id string) {
	if id != "" {
		c.update(func() { c.stated[addr] = id })
	}
}

// StatedAt returns the id that the node at addr has stated last, or "".
func (c *Cluster) StatedAt(addr string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stated[addr]
}

// Choose returns the id of the client's cluster, and chooses one first if necessary. It returns "" until a given address has stated an id.
func (c *Cluster) Choose() string {
	return c.update(func() {
		if c.id == "" {
			c.id = c.commonest()
		}
	})
}

// chosen returns the id of the client's cluster, or "". If undecided is true, Choose would choose one now.
func (c *Cluster) chosen() (id string, undecided bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id, c.id == "" && len(c.stated) > 0
}

// addresses returns the given addresses.
func (c *Cluster) addresses() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.given)
}

// forget drops the id of an address that no longer answers.
func (c *Cluster) forget(addr string) { c.update(func() { delete(c.stated, addr) }) }

// leave changes from a cluster that no longer answers to another, if a given address has one.
func (c *Cluster) leave(old string) {
	changed := false
	next := c.update(func() {
		if id := c.commonest(); id != "" && id != old && c.id == old {
			c.id, changed = id, true
		}
	})
	if changed {
		c.warn(fmt.Sprintf("changed from cluster %s to cluster %s, because no node of the former answers", old, next))
	}
}

// commonest returns the id that most of the given addresses have stated. In a tie, the earlier address wins. The caller holds mu.
func (c *Cluster) commonest() (best string) {
	votes := map[string]int{}
	for _, addr := range c.given {
		votes[c.stated[addr]]++
	}
	delete(votes, "")
	for _, addr := range c.given {
		if votes[c.stated[addr]] > votes[best] {
			best = c.stated[addr]
		}
	}
	return best
}

// update calls change with the lock held, and then reports the other clusters that are new. It returns the id of the client's cluster.
func (c *Cluster) update(change func()) string {
	var warnings []string
	c.mu.Lock()
	change()
	own := c.id
	for _, addr := range c.given {
		if id := c.stated[addr]; own != "" && id != "" && id != own && !c.reported[id] {
			c.reported[id] = true
			warnings = append(warnings, fmt.Sprintf("%s belongs to cluster %s, but cluster %s is in use: give the addresses of one cluster only", addr, id, own))
		}
	}
	c.mu.Unlock()
	for _, text := range warnings {
		c.warn(text)
	}
	return own
}

package fleet

import (
	"context"
	"errors"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/loadtest/link"
	"github.com/waystation/waystation/loadtest/options"
)

// senders is the node index that stands for the load test's own process, which sends the packets. It is higher than any real node's index.
const senders = 253

// sendersSite is the site in which the senders and workers run.
const sendersSite = 0

// Geography assigns each node to a site, and holds the simulated links between the sites. The zero value means a single site.
type Geography struct {
	options.Sites
	Mesh *link.Mesh
}

func (g *Geography) siteOf(node int) int {
	if node == senders {
		return sendersSite
	}
	return g.Of(node)
}

// Mesh returns the simulated links between the sites.
func (f *Fleet) Mesh() *link.Mesh { return f.cfg.Geography.Mesh }

// Alone waits until no fault is active, and then runs the given function. New faults wait until that function returns. KillSite, CutSite
// and CutLink may be called only from that function. Each of these three methods injects its fault, calls its own callback, and undoes
// the fault after the given duration.
func (f *Fleet) Alone(ctx context.Context, do func() error) error {
	if !f.reserveAll(ctx, f.nodes...) {
		return nil
	}
	defer f.release(f.nodes...)
	return do()
}

// KillSite kills all nodes of a site. It returns when they serve again.
func (f *Fleet) KillSite(ctx context.Context, site int, d time.Duration, began func()) error {
	return restartAll(ctx, f.nodesOf(site), d, began)
}

// CutSite cuts a site's nodes off from all other nodes, and from the senders. Senders in that site can still reach the
// other sites, with the same delay as before.
func (f *Fleet) CutSite(ctx context.Context, site int, d time.Duration, began func()) error {
	inside, outside := f.split(site)
	err := f.cut(inside, outside, BothWays)
	began() // report the start now, because the next cut can take a few milliseconds
	if err = errors.Join(err, f.cut([]int{senders}, inside, BothWays)); err == nil {
		cadence.Sleep(ctx, d)
	}
	return errors.Join(err, f.heal(inside, append(outside, senders)))
}

// CutLink drops all traffic between two sites, including the senders' traffic. With the direction Outbound, it drops
// only the traffic from the first site to the second.
func (f *Fleet) CutLink(ctx context.Context, from, to int, way CutDirection, d time.Duration, began func()) error {
	near, far := f.endsIn(from), f.endsIn(to)
	err := f.cut(near, far, way)
	if err == nil {
		began()
		cadence.Sleep(ctx, d)
	}
	return errors.Join(err, f.heal(near, far))
}

func (f *Fleet) cut(nodes, others []int, way CutDirection) (err error) {
	for _, node := range nodes {
		err = errors.Join(err, f.cfg.Network.Cut(node, others, way))
	}
	return err
}

func (f *Fleet) heal(nodes, others []int) (err error) {
	for _, node := range nodes {
		err = errors.Join(err, f.cfg.Network.Heal(node, others))
	}
	return err
}

// split returns the indexes of a site's nodes, and of all other nodes.
func (f *Fleet) split(site int) (inside, outside []int) {
	for node := range f.nodes {
		if f.cfg.Geography.Of(node) == site {
			inside = append(inside, node)
		} else {
			outside = append(outside, node)
		}
	}
	return inside, outside
}

// endsIn returns the indexes of a site's nodes, plus the senders' index if the senders are in that site.
func (f *Fleet) endsIn(site int) []int {
	inside, _ := f.split(site)
	if site == sendersSite {
		return append(inside, senders)
	}
	return inside
}

func (f *Fleet) nodesOf(site int) (nodes []*Node) {
	inside, _ := f.split(site)
	for _, i := range inside {
		nodes = append(nodes, f.nodes[i])
	}
	return nodes
}

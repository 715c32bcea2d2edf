package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/link"
	"github.com/waystation/waystation/loadtest/options"
)

const siteRTT = 30 * time.Millisecond

// loseSites checks which nodes are reachable while a link or a site is cut. Nodes 0 and 3 are in the senders' site.
func loseSites(ctx context.Context, dir string) error {
	g := Geography{Sites: options.Sites{Names: []string{"a", "b", "c"}, RTT: []time.Duration{siteRTT}}}
	g.Mesh = testkit.Must(link.NewMesh(g.Links(), 1))
	defer g.Mesh.Close()
	network, err := NewNetwork(dir, g)
	if err != nil {
		return err
	}
	f, err := Start(ctx, Config{Dir: dir, Nodes: 4, Spec: Spec{Cluster: "good", Replication: 3}, Network: network, Geography: g})
	if err != nil {
		return err
	}
	defer f.Stop()
	var errs []error
	look := func(when string, want map[direction]bool) {
		if err := checkReach(f, want); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", when, err))
		}
	}
	errs = append(errs, f.CutLink(ctx, 0, 2, BothWays, 0, func() {
		look("a-c cut", map[direction]bool{{0, 2}: false, {3, 2}: false, {senders, 2}: false, {0, 1}: true, {1, 2}: true, {senders, 0}: true})
	}))
	cut, heal := context.WithCancel(ctx)
	defer heal()
	began, healed := make(chan struct{}), make(chan error)
	go func() { healed <- f.CutSite(cut, 0, time.Hour, func() { close(began) }) }()
	<-began
	for end := time.Now().Add(time.Minute); checkReach(f, map[direction]bool{{senders, 0}: false}) != nil && time.Now().Before(end); {
	}
	look("a cut", map[direction]bool{{1, 0}: false, {2, 3}: false, {senders, 0}: false, {1, 2}: true, {senders, 1}: true})
	heal()
	errs = append(errs, <-healed)
	look("healed", map[direction]bool{{1, 0}: true, {3, 2}: true, {0, 3}: true, {senders, 3}: true, {senders, 2}: true})
	return errors.Join(errs...)
}

// checkReach checks that traffic passes in exactly the expected directions. An echo between sites must take at least the link's
// round trip.
func checkReach(f *Fleet, want map[direction]bool) error {
	return errors.Join(parallel.Each(slices.Collect(maps.Keys(want)), func(w direction) error {
		within, to, begin := 300*time.Millisecond, f.nodes[w.to].spec.Addresses.Peer, time.Now()
		if want[w] {
			within = time.Minute
		}
		var reached bool
		if w.from == senders {
			reached = echo(to, within) == nil
		} else {
			got, err := get(f.nodes[w.from].spec.Addresses.HTTP, "/reach?within="+within.String()+"&to="+to)
			if reached = got == "reached"; err != nil {
				return err
			}
		}
		if took := time.Since(begin); reached != want[w] || reached && f.cfg.Geography.siteOf(w.from) != f.cfg.Geography.siteOf(w.to) && took < siteRTT {
			return fmt.Errorf("%d to %d: reached %v after %v", w.from, w.to, reached, took)
		}
		return nil
	})...)
}

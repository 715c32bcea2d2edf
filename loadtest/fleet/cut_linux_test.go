package fleet

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// cutOff cuts the first of three nodes off in each direction, and checks which nodes reach each
// other.
func cutOff(ctx context.Context, dir string) error {
	network, err := NewNetwork(dir, Geography{})
	if err != nil {
		return err
	}
	f, err := Start(ctx, Config{Dir: dir, Nodes: 3, Spec: Spec{Cluster: "good", Replication: 3}, Network: network})
	if err != nil {
		return err
	}
	defer f.Stop()
	nodes := f.nodes
	reaches := func(from, to int, want bool) (bool, error) {
		within := time.Minute // a reachable node answers eventually
		if !want {
			within = 700 * time.Millisecond
		}
		got, err := get(nodes[from].spec.Addresses.HTTP, "/reach?within="+within.String()+"&to="+nodes[to].spec.Addresses.Peer)
		return got == "reached", err // this process must always reach the nodes
	}
	look := func(when string, want bool) error {
		ways := []direction{{0, 1}, {1, 0}, {0, 2}, {2, 0}, {1, 2}, {2, 1}}
		errs := make([]error, len(ways))
		var all sync.WaitGroup
		for i, w := range ways {
			all.Go(func() {
				want := want || w.from != 0 && w.to != 0
				if got, err := reaches(w.from, w.to, want); err != nil || got != want {
					errs[i] = fmt.Errorf("%s: node-%d to node-%d: reached %v, want %v (%w)", when, w.from+1, w.to+1, got, want, err)
				}
			})
		}
		all.Wait()
		return errors.Join(errs...)
	}
	if err := look("before", true); err != nil {
		return err
	}
	// An echo needs both directions, so only oneWay can check that a single direction is blocked.
	for _, way := range []CutDirection{BothWays, Inbound, Outbound} {
		if err := network.Cut(0, []int{1, 2}, way); err != nil {
			return err
		}
		if err := look("cut, "+way.String(), false); err != nil {
			return err
		}
		if err := oneWay(nodes, way); err != nil {
			return err
		}
		if err := network.Heal(0, []int{1, 2}); err != nil {
			return err
		}
		if err := look("healed, "+way.String(), true); err != nil {
			return err
		}
	}
	// A restarted node keeps its site.
	if err := nodes[0].KillAndRestart(ctx, 0); err != nil {
		return err
	}
	return look("restarted", true)
}

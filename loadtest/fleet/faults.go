package fleet

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/loadtest/options"
)

// Do injects a fault into a node that has no other fault, and returns when the node serves again.
// It calls began with a description when the fault starts.
func (f *Fleet) Do(ctx context.Context, fault options.Fault, began func(what string)) error {
	if fault.Kind == options.PowerLoss {
		return f.powerLoss(ctx, began)
	}
	n := f.reserve(ctx, f.randomFreeNode)
	if n == nil {
		return nil
	}
	defer f.release(n)
	switch fault.Kind {
	case options.Kill:
		began("kill " + n.Name())
		return n.KillAndRestart(ctx, fault.For)
	case options.Pause:
		began(fmt.Sprintf("pause %s for %v", n.Name(), fault.For))
		return n.Pause(ctx, fault.For)
	case options.Partition:
		return f.partition(ctx, n, fault.For, began)
	}
	return fmt.Errorf("unknown fault %q", fault.Kind)
}

// randomFreeNode returns a node that is not busy, or nil. The caller holds mu.
func (f *Fleet) randomFreeNode() *Node {
	free := slices.DeleteFunc(slices.Clone(f.nodes), func(n *Node) bool { return f.busy[n] })
	if len(free) == 0 {
		return nil
	}
	return free[f.random.IntN(len(free))]
}

// reserve waits until the callback returns a node that is not busy, and reserves that node. The callback runs with mu
// held. The result is nil if ctx ends first.
func (f *Fleet) reserve(ctx context.Context, pick func() *Node) *Node {
	for ctx.Err() == nil {
		f.mu.Lock()
		if n := pick(); n != nil && !f.busy[n] {
			f.busy[n] = true
			f.mu.Unlock()
			return n
		}
		released := f.released
		f.mu.Unlock()
		cadence.Receive(ctx, released)
	}
	return nil
}

// reserveAll reserves the nodes in turn. If ctx ends first, it releases them again and returns false.
func (f *Fleet) reserveAll(ctx context.Context, nodes ...*Node) bool {
	for i, n := range nodes {
		if f.reserve(ctx, func() *Node { return n }) == nil {
			f.release(nodes[:i]...)
			return false
		}
	}
	return true
}

func (f *Fleet) release(nodes ...*Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range nodes {
		delete(f.busy, n)
	}
	close(f.released)
	f.released = make(chan struct{})
}

// partition cuts n off from the other nodes for d, in a random direction.
func (f *Fleet) partition(ctx context.Context, n *Node, d time.Duration, began func(string)) error {
	f.mu.Lock()
	way, i := CutDirection(f.random.IntN(3)), slices.Index(f.nodes, n)
	var others []int
	for other := range f.nodes {
		if other != i {
			others = append(others, other)
		}
	}
	f.mu.Unlock()
	began(fmt.Sprintf("cut %s off for %v: %v", n.Name(), d, way))
	if err := f.cfg.Network.Cut(i, others, way); err != nil {
		return fmt.Errorf("cut %s off: %w", n.Name(), err)
	}
	cadence.Sleep(ctx, d)
	if err := f.cfg.Network.Heal(i, others); err != nil {
		return fmt.Errorf("heal %s: %w", n.Name(), err)
	}
	return nil
}

// powerLoss waits for the other faults to end, then kills and restarts all nodes.
func (f *Fleet) powerLoss(ctx context.Context, began func(string)) error {
	return f.Alone(ctx, func() error {
		return restartAll(ctx, f.nodes, 0, func() { began("power loss of " + strings.Join(collect(f.nodes, (*Node).Name), ", ")) })
	})
}

// restartAll kills the nodes, runs the callback, and waits for the given time. It then restarts them
// concurrently, because a single node may have no majority and would never become ready.
func restartAll(ctx context.Context, nodes []*Node, away time.Duration, killed func()) error {
	var hit []*Node
	for _, n := range nodes {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.isDown() {
			hit = append(hit, n)
		}
	}
	for _, n := range hit {
		n.recordUsage()
		_ = n.process.cmd.Process.Kill() // n.kill waits for the exit
	}
	killed()
	parallel.Each(hit, func(n *Node) error { n.kill(); return nil })
	cadence.Sleep(ctx, away)
	return cmp.Or(parallel.Each(hit, func(n *Node) error { return n.start(ctx) })...)
}

// RollingRestart drains and restarts each node in turn. Before each node it waits for full
// replication and calls turn, which may block. It stops early if turn returns false.
func (f *Fleet) RollingRestart(ctx context.Context, turn func(i, n int) bool, began func(what string)) error {
	for i, n := range f.nodes {
		if err := f.waitDurable(ctx); err != nil {
			return err
		}
		if !turn(i, len(f.nodes)) || !f.reserveAll(ctx, n) {
			return nil
		}
		began("restart " + n.Name())
		_, err := n.WhileStopped(ctx, nil)
		f.release(n)
		if err != nil {
			return err
		}
	}
	return f.waitDurable(ctx)
}

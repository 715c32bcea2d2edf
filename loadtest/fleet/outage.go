package fleet

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/waystation/waystation/internal/parallel"
)

// The methods in this file keep nodes down for as long as the caller wants. They must not run concurrently with each
// other or with a fault.

// KillLast kills the last node and returns its name. The node stays down until RestartKilled is called.
func (f *Fleet) KillLast() string {
	n := f.nodes[len(f.nodes)-1]
	_ = n.ifUp(func() error { n.kill(); return nil })
	return n.Name()
}

// WhileEachIsKilled kills one node after the other, and calls the function while it is down. Every partition is fully replicated
// again before the next kill.
func (f *Fleet) WhileEachIsKilled(ctx context.Context, while func() error) error {
	for _, n := range f.nodes {
		_ = n.ifUp(func() error { n.kill(); return nil })
		if err := cmp.Or(while(), f.RestartKilled(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// KillAll kills all nodes. They stay down until RestartKilled is called.
func (f *Fleet) KillAll() {
	parallel.Each(f.nodes, func(n *Node) error { return n.ifUp(func() error { n.kill(); return nil }) })
}

// SetFlag changes the value of one of Spec.Flags. Each node uses it from its next start.
func (f *Fleet) SetFlag(name, value string) {
	for _, n := range f.nodes {
		n.spec.Flags[slices.Index(n.spec.Flags, name)+1] = value
	}
}

// RestartKilled starts the nodes that are down, and waits until every partition is fully replicated.
func (f *Fleet) RestartKilled(ctx context.Context) error {
	errs := parallel.Each(f.nodes, func(n *Node) error {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.process != nil {
			return nil
		}
		return n.start(ctx)
	})
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	return f.waitDurable(ctx)
}

// Wipe deletes the nodes' data folders and keeps their logs. Call it after Stop.
func (f *Fleet) Wipe() error { return cmp.Or(parallel.Each(f.nodes, (*Node).wipe)...) }

func (n *Node) wipe() error {
	if err := os.RemoveAll(n.spec.DataDir); err != nil {
		return fmt.Errorf("delete data of %s: %w", n.Name(), err)
	}
	return nil
}

package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/bubble"
)

// restarted returns the fixture's node with a boot number that the cluster's state does not have yet.
func (f *fixture) restarted() *node {
	id := f.stores.id
	id.Boot++
	return &node{stores: &stores{id: id}, meta: f.meta, relay: f.relay, engine: f.engine, member: f.member, groups: f.groups, logger: f.logger}
}

func TestRestartWaitsForTheClusterState(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Hooks{})
	ended, cancel := context.WithCancel(f.ctx)
	cancel()
	must(t, f.awaitReady(ended))
	n := f.restarted()
	if err := n.awaitReady(ended); !errors.Is(err, errCatchingUp) || !errors.Is(err, context.Canceled) {
		t.Errorf("start with an old state: %v", err)
	}
	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begin := time.Now()
		must(t, n.awaitReady(ctx))
		equal(t, "wait for a state that never arrives", time.Since(begin), 10*time.Second)
	})
	f.quarantine(meta.MetaGroup)
	must(t, n.catchUpPending(0)) // a damaged replica cannot catch up
}

func TestStartWaitsForGroupsAndNamesMissingNodes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Hooks{})
	ended, cancel := context.WithCancel(f.ctx)
	cancel()
	f.record("a", 0)
	equal(t, "start", refusedField(f.awaitReady(ended)), "start: group a is not active yet: context canceled")
	must(t, f.groups.reconcile(f.ctx))
	must(t, f.awaitReady(f.ctx))
	f.join("other", meta.Supported())
	equal(t, "missing", f.absentNodes(), "other")
}

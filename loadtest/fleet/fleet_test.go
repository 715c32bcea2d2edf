package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
)

// startFleet starts fake nodes.
func startFleet(t *testing.T, nodes int) *Fleet {
	t.Helper()
	cfg := Config{Dir: t.TempDir(), Nodes: nodes, Spec: Spec{Cluster: "good", Replication: 3, Seed: 1}, Network: Loopback()}
	f, err := Start(t.Context(), cfg)
	testkit.NoError(t, err)
	t.Cleanup(f.Stop)
	return f
}

func (f *Fleet) pids() (pids []int) {
	for _, n := range f.nodes {
		n.mu.Lock()
		pids = append(pids, n.process.pid())
		n.mu.Unlock()
	}
	return pids
}

func TestFleetJoinsTheFirst(t *testing.T) {
	f := startFleet(t, 3)
	if got := strings.Split(f.Targets(), ","); len(got) != 3 || slices.Contains(got, "127.0.0.1:0") {
		t.Fatalf("targets %v", got)
	}
	want := "none"
	for _, n := range f.nodes {
		if got, err := get(n.spec.Addresses.HTTP, "/join"); got != want || err != nil {
			t.Errorf("%s joins %q (%v), want %q", n.Name(), got, err, want)
		}
		want = f.nodes[0].spec.Addresses.Gossip
	}
}

func TestFaultsKeepAddresses(t *testing.T) {
	f := startFleet(t, 3)
	targets, pids := f.Targets(), f.pids()
	for _, tc := range []struct {
		fault   options.Fault
		changed int // processes
		say     string
	}{
		{options.Fault{Kind: options.Kill}, 1, "kill node-"},
		{options.Fault{Kind: options.PowerLoss}, 3, "power loss of node-1, node-2, node-3"},
	} {
		var said string
		testkit.NoError(t, f.Do(t.Context(), tc.fault, func(what string) { said = what }))
		now := f.pids()
		changed := 0
		for i := range now {
			if now[i] != pids[i] {
				changed++
			}
		}
		pids = now
		if f.Targets() != targets || changed != tc.changed || !strings.Contains(said, tc.say) {
			t.Errorf("%s: %q, at %s (was %s), %d new processes", tc.fault.Kind, said, f.Targets(), targets, changed)
		}
	}
	select {
	case err := <-f.Died():
		t.Errorf("a fault was taken for an accident: %v", err)
	default:
	}
}

// Concurrent faults hit different nodes, and a fault waits if no node is free.
func TestFaultsTakeTurns(t *testing.T) {
	f := startFleet(t, 2)
	a, b := f.reserve(t.Context(), f.randomFreeNode), f.reserve(t.Context(), f.randomFreeNode)
	if a == nil || b == nil || a == b {
		t.Fatalf("%v and %v", a, b)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if c := f.reserve(ctx, f.randomFreeNode); c != nil {
		t.Fatalf("%s is hit twice", c.Name())
	}
	testkit.NoError(t, f.Do(ctx, options.Fault{Kind: options.PowerLoss}, func(string) { t.Error("struck") }))
	f.release(b)
	if c := f.reserve(t.Context(), f.randomFreeNode); c != b {
		t.Fatalf("got %v", c)
	}
}

func TestRollingRestartDrainsEach(t *testing.T) {
	f := startFleet(t, 3)
	pids := f.pids()
	var said []string
	turn := func(i, n int) bool {
		said = append(said, fmt.Sprintf("turn %d of %d", i, n))
		return true
	}
	testkit.NoError(t, f.RollingRestart(t.Context(), turn, func(what string) { said = append(said, what) }))
	want := []string{"turn 0 of 3", "restart node-1", "turn 1 of 3", "restart node-2", "turn 2 of 3", "restart node-3"}
	if !slices.Equal(said, want) {
		t.Errorf("said %v", said)
	}
	for i, pid := range f.pids() {
		if pid == pids[i] || !drained(f.nodes[i]) {
			t.Errorf("node %d was not drained: process %d, was %d", i+1, pid, pids[i])
		}
	}
	// It ends between two nodes.
	no := func(int, int) bool { return false }
	testkit.NoError(t, f.RollingRestart(t.Context(), no, func(what string) { t.Error(what) }))
}

func drained(n *Node) bool {
	_, err := os.Stat(filepath.Join(n.spec.DataDir, "drained"))
	return err == nil || !CanPause // there is no SIGTERM elsewhere
}

func TestFleetTellsWhyNot(t *testing.T) {
	_, err := Start(t.Context(), Config{
		Dir: t.TempDir(), Nodes: 3, Spec: Spec{Cluster: "broken-second", Replication: 3}, Network: Loopback(),
	})
	if !errors.Is(err, errExitedEarly) || !strings.Contains(err.Error(), "the reason why") || !strings.Contains(err.Error(), "node-2") {
		t.Fatalf("got %v", err)
	}
}

func TestAnyNodesEndIsTold(t *testing.T) {
	f := startFleet(t, 3)
	_, _ = get(f.nodes[1].spec.Addresses.HTTP, "/quit") // its answer is cut off
	select {
	case err := <-f.Died():
		if !strings.Contains(err.Error(), "node-2") {
			t.Error(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("nobody noticed")
	}
}

func TestLacks(t *testing.T) {
	d := func(leader string, copies int) *clusterStatus {
		x := &clusterStatus{}
		x.Partitions = append(x.Partitions, struct {
			ID            int    `json:"id"`
			Leader        string `json:"leader"`
			DurableCopies int    `json:"durable_copies"`
		}{0, leader, copies})
		return x
	}
	for _, tc := range []struct {
		d    *clusterStatus
		want string
	}{
		{&clusterStatus{}, "no partition"},
		{d("", 3), "no leader"},
		{d("a", 2), "2 durable copies of 3"},
		{d("a", 3), ""},
	} {
		err := tc.d.checkDurable(3, map[int]bool{})
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("got %v, want %q", err, tc.want)
		}
	}
	// A partition that was fully replicated once may lag, but must have a leader.
	whole := map[int]bool{}
	if err := errors.Join(d("a", 3).checkDurable(3, whole), d("a", 2).checkDurable(3, whole)); err != nil {
		t.Error(err)
	}
	if err := d("", 3).checkDurable(3, whole); err == nil {
		t.Error("without a leader")
	}
	for _, tc := range [][3]int{{1, 3, 1}, {2, 3, 1}, {3, 3, 3}, {4, 5, 3}, {9, 3, 3}, {5, 5, 5}, {5, 1, 1}} {
		if got := voterCount(tc[0], tc[1]); got != tc[2] {
			t.Errorf("%d nodes, replication %d: %d copies, want %d", tc[0], tc[1], got, tc[2])
		}
	}
}

func TestSumUsage(t *testing.T) {
	a := report.Usage{RSSBytes: 1, CPU: 2, DiskBytes: 3}
	if got, want := sumUsage(a, a), (report.Usage{RSSBytes: 2, CPU: 4, DiskBytes: 6}); got != want {
		t.Errorf("got %+v", got)
	}
	unknown := report.Usage{RSSBytes: -1, CPU: -1, DiskBytes: 3}
	if got, want := sumUsage(a, unknown, a), (report.Usage{RSSBytes: -1, CPU: -1, DiskBytes: 9}); got != want {
		t.Errorf("got %+v", got)
	}
}

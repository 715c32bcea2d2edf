package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// busyGroups counts the windows that the leaders' loops look at, by group.
func (d *deliveryHarness) busyGroups() map[string]int {
	n := map[string]int{}
	for _, pl := range d.service.liveLeaders() {
		pl.busy.mu.Lock()
		for _, w := range pl.busy.list {
			n[w.g.cfg.Load().Name]++
		}
		pl.busy.mu.Unlock()
	}
	return n
}

func TestGroupsWithoutPacketsCostNothing(t *testing.T) {
	withLevelManaged(t, func(t *testing.T, d *deliveryHarness) {
		var idle []*testWorker
		for i, filter := range []repository.Filter{{Repos: []string{"other/*"}}, {Kinds: []string{"release"}}} {
			name := fmt.Sprint("idle", i)
			d.group(name, func(c *repository.GroupConfig) { c.Filter = filter })
			idle = append(idle, d.open(SessionConfig{Group: name}))
		}
		w := d.open(SessionConfig{Credit: 1})
		actorstest.Pass(3 * time.Second)
		testkit.Equal(t, "busy windows", d.busyGroups(), map[string]int{})
		d.proposer.Hold(d.partition("r").Group(), true)
		d.offer(newSink(t), 0, actorstest.Packet(wire.PacketFields{RepoID: "r"}))
		actorstest.Pass(time.Millisecond)
		testkit.Equal(t, "early grants", []bool{w.Pending(), idle[0].Pending(), idle[1].Pending()}, []bool{true, false, false})
		d.proposer.Hold(d.partition("r").Group(), false)
		d.send("s", 1)
		actorstest.Pass(time.Second)
		testkit.Equal(t, "busy windows", d.busyGroups(), map[string]int{"g": 1})

		before := d.entries()
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "other/a", Kind: "release"}))
		actorstest.Pass(time.Millisecond)
		testkit.Equal(t, "packets, entries", []any{len(idle[0].atOnce()), len(idle[1].atOnce()), d.entries() - before}, []any{1, 1, uint64(1)})
	})
}

// A former leader has no loop that would remove its windows, with all their lanes, from the list.
func TestEndOfATermForgetsBusyWindows(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.open(SessionConfig{Credit: 1})
		d.send("r", 1)
		d.send("s", 1)
		actorstest.Pass(3 * time.Second)
		testkit.Equal(t, "busy windows", d.busyGroups(), map[string]int{"g": 1})
		for _, p := range d.relay.Partitions() {
			d.proposer.Resign(p.Group())
		}
		actorstest.Pass(time.Second)
		testkit.Equal(t, "busy windows of a former leader", d.busyGroups(), map[string]int{})
	})
}

func TestWorkersOfManyGroupsAreCheckedLessOften(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(t *testing.T, d *deliveryHarness) {
		for _, group := range numbered(manyWindows) {
			d.open(SessionConfig{Group: group}).Close()
		}
		w := d.open(SessionConfig{})
		for _, x := range []struct{ second, checked int64 }{{5, 5}, {6, 5}, {9, 5}, {10, 10}, {13, 10}} {
			actorstest.Pass(time.Duration(x.second)*time.Second - d.service.mono())
			testkit.Equal(t, fmt.Sprint("last check in second ", x.second), w.s.g.usedMs.Load(), 1000*x.checked)
		}
		w.Close()
		testkit.Prints(t, "unused since the worker left", "0s true", fmt.Sprint(d.service.UnusedFor(1)))
		actorstest.Pass(windowIdleTime + slowWorkerCheck)
		testkit.Equal(t, "has a window", w.s.g.windows.Load(0) != nil, false)
	})
}

package server

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/internal/testkit"
)

// wantWholeCopy checks that the replicas agree, and that a node's files hold packets from the whole backlog.
func (f *fixture) wantWholeCopy(b *backlog) {
	f.t.Helper()
	f.wantVerified(3)
	testkit.NoError(f.t, f.stores.state.Flush())
	for _, seq := range []uint64{1, b.sent / 2, b.sent} {
		testkit.Equal(f.t, fmt.Sprint(f.cfg.Name, " has packet ", seq), len(f.folder().filesWith(b.repo(0), seq)) > 0, true)
	}
}

func TestNodesThatJoinGetADetachedBacklog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var network memoryNetwork
		start := func(i int, join string) *fixture {
			return startFixture(t, withSmallLog, func(in *instance) {
				network.connect(in, fmt.Sprint("127.0.1.", i))
				in.cfg.Name, in.cfg.Join = fmt.Sprint("n", i), join
			})
		}
		first := start(1, "none")
		b := first.newBacklog("bulk", 8)
		first.fill(backlogBytes, b)
		nodes := []*fixture{first, start(2, first.cfg.Gossip), start(3, first.cfg.Gossip)}
		awaitCopies(t, nodes)
		first.wantDetached(backlogBytes)
		nodes[1].wantWholeCopy(b)
		first.shutDown()
		advance(5 * time.Second)
		nodes[1].settleAll(b)
	})
}

// In both cases, snapshots replace the state that referred to the node's old files.
func TestSnapshotsReplaceADetachedBacklog(t *testing.T) {
	for name, whileDown := range map[string]func(up, down *fixture, b *backlog){
		"a file is missing":       func(_, down *fixture, b *backlog) { down.folder().remove(down.folder().logFileWith(b.repo(0), 1)) },
		"the node is left behind": func(up, _ *fixture, b *backlog) { up.fill(backlogBytes/2, b) },
	} {
		t.Run(name, func(t *testing.T) {
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				b := nodes[0].newBacklog("bulk", 8)
				nodes[0].fill(backlogBytes/2, b)
				nodes[2].wantDetached(backlogBytes / 2)
				nodes[2].shutDown()
				advance(5 * time.Second)
				whileDown(nodes[0], nodes[2], b)
				nodes[2] = nodes[2].startAgain(withSmallLog)
				advanceUntil(t, "a snapshot", func() bool { return nodes[2].series("waystation_cluster_snapshots_installed_total") > 0 })
				awaitCopies(t, nodes)
				advanceUntil(t, "healthy replicas", func() bool {
					return !slices.ContainsFunc(nodes[2].relay.Partitions(), func(p *actors.Partition) bool { return nodes[2].engine.Status(p.Group()).Err != nil })
				})
				nodes[2].wantWholeCopy(b)
				nodes[2].settleAll(b)
				for _, f := range nodes {
					f.awaitFreedLog()
				}
			}, withSmallLog)
		})
	}
}

// A node on a full disk accepts no entries, and so no settlements either.
func TestFullNodeFreesItsDiskOnceTheOthersHaveWorkedOffTheBacklog(t *testing.T) {
	for name, later := range map[string]int{"no packets arrive meanwhile": 0, "packets arrive meanwhile": backlogBytes / 4} {
		t.Run(name, func(t *testing.T) {
			const reserve = 2 * mib
			var full atomic.Pointer[fixture]
			var size atomic.Int64
			withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
				b := nodes[0].newBacklog("bulk", 8)
				nodes[0].fill(backlogBytes, b)
				advance(collectorPasses)
				size.Store(nodes[2].folder().bytesIn("log") - idleLogBytes + reserve/4/2)
				full.Store(nodes[2])
				advanceUntil(t, "a full disk", func() bool { return nodes[2].disk.full() && len(nodes[2].led()) == 0 })
				advance(5 * time.Second)
				nodes[0].fill(later, b)
				nodes[0].settleAll(b)
				for _, f := range nodes {
					f.awaitFreedLog()
				}
				awaitCopies(t, nodes)
				nodes[0].wantVerified(3)
			}, withSmallLog, func(in *instance) {
				in.cfg.Limits.DiskReserve = reserve
				in.hooks.DiskFree = func() int64 {
					if f := full.Load(); f != nil && f.cfg.Name == in.cfg.Name {
						return max(size.Load()-f.folder().bytesIn("log"), reserve/4/2)
					}
					return 1 << 40
				}
			})
		})
	}
}

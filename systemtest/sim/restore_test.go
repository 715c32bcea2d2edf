package sim

import (
	"errors"
	"maps"
	"testing"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
	"github.com/waystation/waystation/storage/raftlog"
)

// folderCopy is a copy of a whole data folder, like a snapshot of a virtual machine.
type folderCopy struct {
	log, state *memstore.Store
	membership membership
	timesLed   map[storage.RaftGroupID]int
}

// saveFolderCopy keeps a copy of the disk after a crash.
func (n *node) saveFolderCopy() {
	if n.w.settings.Restores == 0 {
		return
	}
	n.folderCopies = append(n.folderCopies, folderCopy{n.log.Crash(0), n.state.Crash(0), n.membership, maps.Clone(n.timesLed)})
	n.log, n.state = n.log.Crash(0), n.state.Crash(0) // the saved copy must stay unchanged
	if len(n.folderCopies) > 6 {
		n.folderCopies = append([]folderCopy(nil), n.folderCopies[1:]...)
	}
}

// restore starts a stopped node on an old copy of its data folder. All other members must be
// reachable, because they know what the node acknowledged. The oracle checks that no data is lost.
//
// A copy is not restored if the node has led a raft group since the copy was made: followers know a
// leader's own log only as of its last heartbeat.
func (n *node) restore(seed uint64) bool {
	w := n.w
	if n.proc != nil || len(n.folderCopies) < 2 || !n.member || n.removed || w.anyDraining() {
		return false
	}
	for _, x := range w.nodes[1:] {
		if x != n && x.member && !x.removed && (x.proc == nil || w.linkDown[w.linkIndex(x.id, n.id)] || w.linkDown[w.linkIndex(n.id, x.id)]) {
			return false
		}
	}
	at := seed % uint64(len(n.folderCopies)-1) // the last copy equals the current disk
	p := n.folderCopies[at]
	then, now := p.log.Crash(0), n.log.Crash(0)
	n.log = n.log.Crash(0) // reading a copy must not change the disk
	for g := storage.RaftGroupID(0); int(g) <= w.settings.Groups; g++ {
		if !n.isExpendable(g) || p.membership != n.membership || p.timesLed[g] != n.timesLed[g] || n.replicaIn(then, g) != n.replicaIn(now, g) {
			return false
		}
	}
	for g := range n.logModels {
		w.oracle.rememberDurable(n, g)
		n.logModels[g] = nil
	}
	n.log, n.state = p.log.Crash(0), p.state.Crash(0)
	n.olderLogs, n.folderCopies = nil, nil
	n.dropOutgoing() // its connections are closed
	n.restored = true
	done := n.start()
	n.restored = false
	return done
}

// replicaIn returns the live replica of a raft group that a log records, or 0.
func (n *node) replicaIn(s *memstore.Store, g storage.RaftGroupID) storage.ReplicaID {
	logs, err := raftlog.NewLog(s)
	n.w.must(err)
	f, err := readReplicaLog(logs, g)
	n.w.must(err)
	if !f.Recorded || f.Tombstone || f.InstallMarker.Index != 0 {
		return 0
	}
	return f.Replica
}

// checkAcknowledged asks the other nodes what a replica has acknowledged, as a real node does in
// its hello messages. It returns false if the replica has lost some of that. Otherwise it admits
// the replica to its raft group.
func (l *process) checkAcknowledged(g *raftGroup) bool {
	w := l.w
	for _, x := range w.nodes[1:] {
		if x.proc == nil || x.proc == l || w.linkDown[w.linkIndex(x.id, l.id)] || w.linkDown[w.linkIndex(l.id, x.id)] {
			continue
		}
		for _, other := range x.proc.groups {
			for _, a := range other.core.Status().Acked {
				err := g.core.CheckAcked(a)
				if err != nil && !l.restored {
					w.violate("node %d, group %d: %v, and its disk is as it was", l.id, g.id, err)
				}
				if err != nil {
					return false
				}
			}
		}
	}
	g.core.EndStartupHold()
	return true
}

// checkStepError reports a violation if a core refused a message because of a quarantine. In the
// simulator, a running replica must never be found to have lost data.
func (g *raftGroup) checkStepError(err error) {
	if errors.Is(err, replica.ErrQuarantined) {
		g.w.violate("node %d, group %d: %v", g.proc.id, g.id, err)
	}
}

// TestRestores checks that a node that restarts on an old copy of its data folder loses no
// acknowledged data, and that no intact node is mistaken for a restored one.
func TestRestores(t *testing.T) {
	found := 0
	for seed := uint64(1); seed <= fixedSeeds(24); seed++ {
		s := newSettings(seed)
		s.Restores = 1
		h := run(t, s, *eventFlag)
		report(t, h)
		found += h.restored
	}
	if found == 0 {
		t.Error("no replica was found to have forgotten anything")
	}
	t.Logf("%d replicas had forgotten something", found)
}

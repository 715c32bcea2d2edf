package sim

import (
	"errors"
	"log/slog"
	"maps"
	"testing"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// folderCopy is a copy of a whole data folder, as a snapshot of a virtual machine has it.
type folderCopy struct {
	log, state *memstore.Store
	membership membership
	timesLed   map[storage.GroupID]int
}

// saveFolderCopy keeps a copy of what the disk has after a crash.
func (n *node) saveFolderCopy() {
	if n.w.settings.Restores == 0 {
		return
	}
	n.folderCopies = append(n.folderCopies, folderCopy{n.log.Crash(0), n.state.Crash(0), n.membership, maps.Clone(n.timesLed)})
	n.log, n.state = n.log.Crash(0), n.state.Crash(0) // the photo stays as it is
	if len(n.folderCopies) > 6 {
		n.folderCopies = append([]folderCopy(nil), n.folderCopies[1:]...)
	}
}

// restore starts a node that is down on an old copy of its data folder, while all others
// run that can know what it acknowledged. The oracle holds that nothing is lost. What a
// leader has on its own disk, its followers know as of its last heartbeat only: so a copy
// is not put back if the node has led a group since.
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
	at := seed % uint64(len(n.folderCopies)-1) // the last one is what the disk has
	p := n.folderCopies[at]
	then, now := p.log.Crash(0), n.log.Crash(0)
	n.log = n.log.Crash(0) // reading a copy leaves the disk as it is
	for g := storage.GroupID(0); int(g) <= w.settings.Groups; g++ {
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
	n.dropOutgoing() // its connections are gone
	n.restored = true
	done := n.start()
	n.restored = false
	return done
}

// replicaIn is the replica of a group that a log has; 0: none that lives.
func (n *node) replicaIn(s *memstore.Store, g storage.GroupID) storage.ReplicaID {
	logs, err := storage.NewLog(s, slog.New(slog.DiscardHandler))
	n.w.must(err)
	f, err := readReplicaLog(logs, g)
	n.w.must(err)
	if !f.Recorded || f.Tombstone || f.Install.Index != 0 {
		return 0
	}
	return f.Replica
}

// checkAcknowledged asks the other nodes, as a real one does in its hellos, what a replica has
// acknowledged, and lets it take part. It says false if the replica has forgotten some
// of it.
func (l *process) checkAcknowledged(g *raftGroup) bool {
	w := l.w
	for _, x := range w.nodes[1:] {
		if x.proc == nil || x.proc == l || w.linkDown[w.linkIndex(x.id, l.id)] || w.linkDown[w.linkIndex(l.id, x.id)] {
			continue
		}
		for _, other := range x.proc.groups {
			for _, a := range other.core.Status().Acked {
				err := g.core.Reminded(a)
				if err != nil && !l.restored {
					w.violate("node %d, group %d: %v, and its disk is as it was", l.id, g.id, err)
				}
				if err != nil {
					return false
				}
			}
		}
	}
	g.core.Admit()
	return true
}

// checkStepError looks at why a core takes no message: that it has forgotten something, or
// others have, is a violation here.
func (g *raftGroup) checkStepError(err error) {
	if errors.Is(err, replica.ErrQuarantined) {
		g.w.violate("node %d, group %d: %v", g.proc.id, g.id, err)
	}
}

// restoreSeeds run each time with data folders that are rolled back.
const restoreSeeds = 24

// TestRestores: a node that comes back with an old copy of its data folder loses nothing
// that was acknowledged, and no node is taken for one whose disk is as it was.
func TestRestores(t *testing.T) {
	found := 0
	for seed := uint64(1); seed <= restoreSeeds; seed++ {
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

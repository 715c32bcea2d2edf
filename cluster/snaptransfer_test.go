package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
)

// transfer returns a transfer to replica 3 for a group that leads in term 6. Only the apply loop runs.
func (r *engineRig) transfer() (*snapshotTransfer, *raftGroup) {
	g := r.addWithEntries(2, 1, snapshotStepBytes)
	g.leaderTerm.Store(6)
	return &snapshotTransfer{sender: r.snapshotSender, req: r.requestSnapshot(g, 3, 6)}, g
}

// publishProgress sets the commit index, and how much of the log replica 3 has.
func publishProgress(g *raftGroup, commit, match uint64) {
	g.status.Store(&publishedStatus{Status: replica.Status{Commit: commit, First: 6}, progress: []replica.Progress{{Replica: 2, Match: commit}, {Replica: 3, Match: match}}})
}

func TestSnapshotThatCannotBeOpenedHoldsNothing(t *testing.T) {
	for want, change := range map[string]func(*raftGroup){
		ErrNotLeader.Error():        func(g *raftGroup) { g.leaderTerm.Store(7) },
		errSnapshotObsolete.Error(): func(g *raftGroup) { publishProgress(g, 9, 9) },
		"no longer needs":           func(g *raftGroup) { publishProgress(g, 10, 10) },
		errInstalling.Error():       func(g *raftGroup) { g.installing = true },
		errInjected.Error():         func(g *raftGroup) { g.sm = misreadingMachine{g.sm, threeVoters().Marshal(), errInjected} },
		"parse configuration":       func(g *raftGroup) { g.sm = misreadingMachine{g.sm, []byte{0xff}, nil} },
		"learners [4]":              func(g *raftGroup) { g.sm = misreadingMachine{g.sm, withLearner().Marshal(), nil} },
	} {
		withRig(t, func(r *engineRig) {
			x, g := r.transfer()
			change(g)
			err := testkit.ErrorOf(x.open())
			x.finish(false)
			r.equal(want, strings.Contains(fmt.Sprint(err), want), true)
			r.equal("pinned, counted, sending", all(g.logPinned.Load(), g.snapshotSends.Load(), x.req.progress.Sending), all(false, 0, false))
			r.equal("stopped", r.Status(2).Err != nil, want == "learners [4]")
		})
	}
}

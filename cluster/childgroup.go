package cluster

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// Child is a new replica whose state this node has built from its replica of another group.
type Child struct {
	Group   storage.RaftGroupID
	Replica storage.ReplicaID
	Machine StateMachine
}

// AddChildren creates and starts replicas whose logs begin after the position start. Each one's state must be durable and applied
// up to that index, and must hold the group's configuration. All replicas of a group must be given the same state and position.
//
// If the node crashes meanwhile, either all the replicas exist and can be started by JoinGroup, or none does.
func (e *Engine) AddChildren(start storage.LogPosition, children ...Child) error {
	err := e.writeSynced(func(b *raftlog.LogBatch) {
		for _, c := range children {
			b.PutReplica(storage.ReplicaRecord{Group: c.Group, Replica: c.Replica, State: storage.ReplicaLive, Truncated: start})
			b.SetHardState(c.Group, storage.HardState{Term: start.Term, Commit: start.Index})
		}
	})
	if err != nil {
		return fmt.Errorf("record new replicas: %w", err)
	}
	for _, c := range children {
		if err := catchPanic(c.Machine.Installed); err != nil {
			return fmt.Errorf("load group %d: %w", c.Group, err)
		}
		if err := e.JoinGroup(c.Group, c.Replica, c.Machine); err != nil {
			return err
		}
	}
	return nil
}

// The pause between two campaigns of ElectFirstLeader grows between these bounds. Afterwards raft campaigns at its election timeout.
const minCampaignPause, maxCampaignPause = 20 * time.Millisecond, 250 * time.Millisecond

// ElectFirstLeader makes this node's replica of a new group campaign at once. The other replicas may start a moment later, so it
// tries again until the group has a leader. Each campaign abandons the previous one, so the pauses must outgrow an election.
// It blocks for about a second at most.
func (e *Engine) ElectFirstLeader(id storage.RaftGroupID) {
	g := e.group(id)
	for pause := minCampaignPause; g != nil && pause < maxCampaignPause && g.status.Load().Leader == 0; pause += pause / 4 {
		if !g.post(func(in *groupInput) { in.campaign = true }) || !cadence.Sleep(e.ctx, pause) {
			return
		}
	}
}

package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// confProposal is a configuration change that waits for the driver.
type confProposal struct {
	term   uint64
	change *pb.ConfChangeV2
	done   func(error)
}

// ProposeConf proposes a configuration change for group g, if this node leads the group in term.
// The engine takes ownership of change and overwrites its Context. A change with several steps uses
// joint consensus; the leader leaves the joint configuration automatically unless the change's
// Transition forbids that.
//
// done is called exactly once, under the rules of Propose. A nil error means that the change is
// applied on this replica; the configuration may still be joint. ErrConf means that the change is
// invalid or that another one is in progress.
func (e *Engine) ProposeConf(g storage.RaftGroupID, term uint64, change *pb.ConfChangeV2, done func(error)) {
	gr := e.group(g)
	if gr == nil {
		done(fmt.Errorf("change replicas of group %d: %w", g, ErrNoGroup))
		return
	}
	full := false
	ok := gr.post(func(in *groupInput) {
		if full = len(in.confChanges) >= maxConfChanges; !full {
			in.confChanges = append(in.confChanges, confProposal{term, change, done})
		}
	})
	switch {
	case !ok:
		done(gr.stoppedErr())
	case full:
		done(ErrDropped)
	}
}

// maxConfChanges limits the queued configuration changes. Only one can be in progress.
const maxConfChanges = 16

// TransferLeader asks replica to to take over this node's leadership of group g. It does not block.
// Proposals fail with ErrDropped until the transfer is complete or an election timeout has passed.
func (e *Engine) TransferLeader(g storage.RaftGroupID, to storage.ReplicaID) error {
	gr := e.group(g)
	switch {
	case gr == nil:
		return fmt.Errorf("transfer leadership of group %d: %w", g, ErrNoGroup)
	case gr.leaderTerm.Load() == 0:
		return fmt.Errorf("transfer leadership of group %d: %w", g, ErrNotLeader)
	case !gr.post(func(in *groupInput) { in.transferTo = to }):
		return fmt.Errorf("transfer leadership of group %d: %w", g, gr.stoppedErr())
	}
	return nil
}

// waiterID identifies the proposer of a configuration change. Such an entry has no envelope, so the
// id is stored in the change's Context.
type waiterID struct{ term, proposal uint64 }

func (id waiterID) context() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, id.term), id.proposal)
}

func parseWaiterID(context []byte) (id waiterID, ok bool) {
	if len(context) != 16 {
		return id, false // raft proposed it, to leave a joint configuration
	}
	return waiterID{binary.BigEndian.Uint64(context), binary.BigEndian.Uint64(context[8:])}, true
}

// RemoveGroup stops this node's replica of group g permanently and deletes its data. It first syncs
// a tombstone, so that the replica can never run again, then deletes the state, then the log. It
// blocks until all of that is done. If it is interrupted, the remaining data is deleted when
// another replica of the group joins on this node.
//
// Call it only when the meta group has ordered the removal. The engine must be running.
func (e *Engine) RemoveGroup(g storage.RaftGroupID) error {
	gr := e.group(g)
	if gr == nil {
		return fmt.Errorf("remove group %d: %w", g, ErrNoGroup)
	}
	gr.fail(ErrRemoved)
	if err := e.writeTombstone(gr); err != nil {
		return fmt.Errorf("remove group %d: %w", g, err)
	}
	err := e.deleteReplicaData(gr)
	e.unregister(gr)
	if err != nil {
		return fmt.Errorf("remove group %d: %w", g, err)
	}
	return nil
}

// writeTombstone waits until the driver and incoming snapshots have finished with the group, syncs
// its tombstone, and waits for the apply loop to finish with it too.
func (e *Engine) writeTombstone(gr *raftGroup) error {
	if err := e.await(gr.driver.call); err != nil {
		return err
	}
	gr.closeStores()
	tombstone := func(b *raftlog.LogBatch) {
		b.PutReplica(storage.ReplicaRecord{Group: gr.id, Replica: gr.replica, State: storage.ReplicaTombstone})
	}
	if err := e.writeSynced(tombstone); err != nil {
		return err
	}
	return gr.applier.call(func() error { return nil })
}

// deleteReplicaData deletes everything of a removed replica except its tombstone. It deletes the
// state by installing an empty snapshot, which also removes damaged blocks.
func (e *Engine) deleteReplicaData(gr *raftGroup) error {
	lower, upper := gr.sm.KeyRange()
	stage, err := e.cfg.State.NewStage(gr.id)
	if err == nil {
		err = stage.Seal()
	}
	if err == nil {
		err = e.cfg.State.Install(gr.id, lower, upper)
	}
	if err != nil {
		return e.fatalIfSyncFailed(fmt.Errorf("delete state of replica %d: %w", gr.replica, err))
	}
	entries := e.cfg.Log.NewBatch()
	entries.DropGroup(gr.id)
	if err := entries.Commit(true); err != nil {
		return e.fatalIfSyncFailed(fmt.Errorf("delete log of replica %d: %w", gr.replica, err))
	}
	return catchPanic(gr.sm.Installed)
}

// ErrRemoved is the Status.Err of a replica that is being removed from this node.
var ErrRemoved = errors.New("replica was removed")

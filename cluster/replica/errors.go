package replica

import (
	"errors"
	"fmt"
)

var (
	// ErrNotLeader means that this replica does not lead in the given term. Nothing was proposed.
	ErrNotLeader = errors.New("replica is not the leader of this term")
	// ErrDropped means that raft rejected the proposal, because too much is uncommitted or the
	// leadership is being transferred. Nothing was proposed.
	ErrDropped = errors.New("proposal dropped")
	// ErrQuarantined means that a replica's log and state are inconsistent or damaged. The replica
	// must neither vote nor acknowledge, because it may have lost votes and acknowledged entries.
	ErrQuarantined = errors.New("replica is quarantined")
	// ErrRolledBack means that a replica has less on disk than it acknowledged. It wraps
	// ErrQuarantined.
	ErrRolledBack = fmt.Errorf("%w: its data folder is older than what it acknowledged to others", ErrQuarantined)
	// ErrTombstone means that the replica was removed from this node. Its id is never reused.
	ErrTombstone = errors.New("replica was removed from this node")
	// ErrSnapshot means that a snapshot was declined: it is not newer than this replica's log, or
	// its message arrived without its data.
	ErrSnapshot = errors.New("snapshot not taken")
	// ErrBusy means that a node is receiving another snapshot, and that the sender should ask again.
	// Senders recognize it by its text, which therefore must not change.
	ErrBusy = errors.New("another snapshot is being received")
	// ErrMisdirected means that a message is addressed to another replica.
	ErrMisdirected = errors.New("message misdirected")
	// ErrConf means that a configuration change is invalid, or that another one is in progress.
	// Nothing was changed.
	ErrConf = errors.New("change of configuration refused")

	// errHeld means that the replica is still held; see Config.HoldAtStart.
	errHeld = errors.New("replica is held until the other nodes have reported what it acknowledged")
	// errRejected means that rejectAppend answered a message, which raft must not see.
	errRejected = errors.New("message refused: it follows an entry that differs from a committed one")
)

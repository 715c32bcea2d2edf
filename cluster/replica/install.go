package replica

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// Install is a snapshot that raft has accepted. Its staged data replaces the group's state, and the
// log restarts after To. During the install, none of the group's entries is applied and none of its
// later append jobs is written.
type Install struct {
	To   storage.LogPosition
	Conf Conf
	// Terms holds the terms of the entries that the snapshot covers.
	Terms Terms
}

// InstallStep is one step of an Install. A step may start only when the writes of the previous step
// are durable.
type InstallStep uint8

const (
	// InstallMark syncs a marker with the snapshot's position to the log. The marker tells a
	// restart that the state may be newer than the log.
	InstallMark InstallStep = iota + 1
	// InstallState replaces the group's state with the staged data, and verifies that the new state
	// is durable.
	InstallState
	// InstallLog syncs one batch that writes the hard state, sets the log's truncation point to the
	// snapshot's position, and deletes all entries and the marker.
	InstallLog
	// InstallReload makes the state machine reload its state.
	InstallReload
	// InstallAcknowledge calls [Replica.Appended], which acknowledges the snapshot to the leader.
	InstallAcknowledge
)

// InstallSteps returns the steps in order. Clearing the log first would lose acknowledged entries
// in a crash before the new state is durable. Answering before the log is reset would acknowledge
// data that a crash can still lose.
func InstallSteps() []InstallStep {
	if invariant.Broken(invariant.SnapshotOrder) {
		return []InstallStep{InstallMark, InstallLog, InstallState, InstallReload, InstallAcknowledge}
	}
	return []InstallStep{InstallMark, InstallState, InstallLog, InstallReload, InstallAcknowledge}
}

// String returns the step's name, for logs and tests.
func (s InstallStep) String() string {
	return [...]string{"?", "mark", "state", "log", "reload", "answer"}[min(int(s), 5)]
}

// StepSnapshot steps a snapshot's message. All of the snapshot's data must be staged. If raft
// accepts the snapshot, the next append job has an Install for its position. Otherwise the caller
// drops the staged data.
func (r *Replica) StepSnapshot(m *pb.Message) error { return r.step(m) }

// ReportSnapshot reports the result of sending one of Jobs.Snapshots. After a failure no snapshot
// is requested for one election timeout, so that a receiver that cannot take it is not retried
// continuously.
func (r *Replica) ReportSnapshot(to storage.ReplicaID, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
		r.snapshotAfter = r.ticks + uint64(r.cfg.ElectionTicks)
	}
	r.rn.ReportSnapshot(uint64(to), status)
}

// ReportUnreachable reports that a message to a replica was lost. Raft then stops pipelining
// appends to that replica until it responds.
func (r *Replica) ReportUnreachable(to storage.ReplicaID) { r.rn.ReportUnreachable(uint64(to)) }

// snapshot returns the metadata of the current state for raft, or nil if no snapshot is available.
// The state that is actually sent may be slightly newer.
func (r *Replica) snapshot() *pb.Snapshot {
	if r.ticks < r.snapshotAfter {
		return nil
	}
	index := r.rn.BasicStatus().Applied
	term, err := r.log.Term(index)
	if err != nil || r.conf.Empty() {
		return nil
	}
	return SnapshotOf(storage.LogPosition{Index: index, Term: term}, *r.conf, r.terms)
}

// SnapshotOf returns raft's description of a state that is applied up to p with configuration c. t
// is the sender's Status.Terms. It is stored in the snapshot's Data, which raft does not use.
func SnapshotOf(p storage.LogPosition, c Conf, t Terms) *pb.Snapshot {
	return &pb.Snapshot{
		Data:     t.upTo(p.Index).Marshal(),
		Metadata: &pb.SnapshotMetadata{Index: &p.Index, Term: &p.Term, ConfState: c.State()},
	}
}

// InstallOf returns the Install that a snapshot describes.
func InstallOf(s *pb.Snapshot) Install {
	m := s.GetMetadata()
	to := storage.LogPosition{Index: m.GetIndex(), Term: m.GetTerm()}
	terms, _ := ParseTerms(s.GetData()) // without terms, only the last one is known
	return Install{To: to, Conf: fromConfState(m.GetConfState()), Terms: terms.forLogEnding(to)}
}

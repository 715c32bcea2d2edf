package cluster

import (
	"errors"
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// StateMachine applies a group's committed entries. Unless noted otherwise, its methods are called
// from its group's apply loop, one at a time. The state machines of different groups run concurrently.
type StateMachine interface {
	// Applied returns the last applied index, durable or not, or 0 for an empty state. conf is the
	// value that ApplyConf last stored, or empty. It is called by AddGroup and JoinGroup.
	Applied() (index uint64, conf []byte, err error)
	// AppliedIn is Applied for r, which is a snapshot of the state or its durable part. It is
	// called from any goroutine and may read only r.
	AppliedIn(r storage.Reader) (index uint64, conf []byte, err error)

	// Apply applies one committed entry. It stores the effects and the applied index in one batch.
	// Entries arrive in order and without gaps. An entry without data, such as the first of a term,
	// has no commands. The result is passed to the proposer, or dropped if none waits, as on
	// followers (see Droppable). An error or a panic stops the replica. e.Data is shared: Apply may
	// keep it but must not modify it.
	Apply(e storage.Entry) (result any, err error)

	// ApplyConf applies a configuration change. It stores conf, which is opaque to the state
	// machine, and the applied index in one batch.
	ApplyConf(e storage.Entry, conf []byte) error

	// KeyRange returns the range [lower, upper) of the group's keys in the state, which is the
	// content of a snapshot. The range never changes. It is called from any goroutine.
	KeyRange() (lower, upper []byte)
	// Installed reports that the group's state was replaced. Everything cached from the old state
	// is invalid.
	Installed() error

	// Spill copies the payloads that are still needed from the entries up to upTo into the state,
	// about budget bytes per call. It returns the index that it has reached and the bytes copied.
	// If reached is below upTo, it is called again after other work.
	//
	// read returns an entry's data, which is shared and must not be modified. Spill calls it only
	// for entries with needed payloads. If read returns storage.ErrNoRoom, Spill stores the
	// payloads that it has read so far and returns that error.
	Spill(upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error)

	// SpilledView wraps r, a snapshot of the state, so that it reads as if all applied entries were
	// spilled. The result is enough for a replica without a log. read is as in Spill. SpilledView is
	// called from any goroutine and may use only its arguments. The result may implement
	// SizeEstimator.
	SpilledView(r storage.Reader, read func(index uint64) ([]byte, error)) storage.Reader

	// SpillableIndex returns the highest index, at most upTo, up to which a spill is cheap because almost
	// all payloads are settled. It is called between entries and must be fast. It may stop early:
	// after a spill up to the returned index it is called again with the same upTo, and "almost
	// all" then applies to these calls together. canWait means that the log has space, so it is
	// better to wait than to copy payloads that will soon be settled.
	SpillableIndex(upTo uint64, canWait bool) (index uint64, err error)
	// Durable reports whether r has an applied index of at least upTo and all payloads spilled up
	// to that index. It is called concurrently with Apply and may read only r.
	Durable(r storage.Reader, upTo uint64) (bool, error)

	// LeaderStart reports that this replica leads in term and has applied the term's first entry.
	// Proposals may start. It must not block.
	LeaderStart(term uint64)
	// LeaderStop is called once after each LeaderStart, when that leadership has ended. It must not
	// block.
	LeaderStop(term uint64)
}

// SizeEstimator is optionally implemented by a result of SpilledView, so that a snapshot's progress
// can be shown.
type SizeEstimator interface {
	// EstimateBytes returns about how many bytes a scan of all records visits, or 0 if that is
	// unknown. It must be fast.
	EstimateBytes() int64
}

// SpillPlanner is implemented by a StateMachine that refers to payloads in the log. It lets the
// engine read them beside the apply loop. The read function of Spill then returns entries in which
// only the planned bytes are defined, and which are valid only until its next call.
type SpillPlanner interface {
	// PlanSpill calls need for each range [from, to) that Spill would copy from the next entries, in
	// the order of the entries. It examines entries up to upTo, but stops after about budget bytes
	// and must be fast. It returns the last entry that it has examined or that is already spilled. A
	// later Spill of these entries must use no other bytes. It is called between entries.
	PlanSpill(upTo uint64, budget int, need func(index uint64, from, to int)) (reached uint64, err error)
	// LiveBytes estimates the size of the payloads that are still needed. It is called from any
	// goroutine.
	LiveBytes() int64
}

// Transport sends messages to other replicas. A group with one replica never uses it.
type Transport interface {
	// Send takes ownership of messages of one group. It must not block. It may drop messages; raft
	// resends them.
	Send(g storage.RaftGroupID, messages []*pb.Message)
	// Flush sends the routine heartbeats and heartbeat responses that Send has held back, so that
	// those of many groups share a network frame. It must not block.
	Flush()
	// SendSnapshot sends m, followed by the bytes that body writes, to the replica that m is
	// addressed to. It first calls open, when the receiver is ready, and sets m.Snapshot to the
	// result. It calls done exactly once, and not during open: with nil if the receiver's
	// ReceiveSnapshot returned nil, or with ErrBusy if the receiver is busy with another snapshot.
	// SendSnapshot must not block. open and body block; body fails if its writer fails.
	SendSnapshot(g storage.RaftGroupID, m *pb.Message, open func() (*pb.Snapshot, error), body func(io.Writer) error, done func(error))
}

// Links is optionally implemented by a Transport that knows how far the other replicas are. Its
// methods must not block.
type Links interface {
	// Window returns the extra bytes that may be unacknowledged, beyond the limit for a local network. They keep the link to a replica
	// busy. The result is positive if, and only if, the replica is far, which means that its round trip is long or its link is narrow.
	Window(g storage.RaftGroupID, r storage.ReplicaID) int64
	// RoundTripTo returns the round trip to a replica. ok is false if it is unknown.
	RoundTripTo(g storage.RaftGroupID, r storage.ReplicaID) (d time.Duration, ok bool)
}

// noTransport drops everything.
type noTransport struct{}

func (noTransport) Send(storage.RaftGroupID, []*pb.Message) {}

func (noTransport) Flush() {}

func (noTransport) Window(storage.RaftGroupID, storage.ReplicaID) int64 { return 0 }

func (noTransport) RoundTripTo(storage.RaftGroupID, storage.ReplicaID) (time.Duration, bool) {
	return 0, false
}

func (noTransport) SendSnapshot(_ storage.RaftGroupID, _ *pb.Message, _ func() (*pb.Snapshot, error), _ func(io.Writer) error, done func(error)) {
	done(errNoTransport)
}

var errNoTransport = errors.New("no transport to other nodes is configured")

// Droppable is optionally implemented by a result of Apply that holds resources.
type Droppable interface {
	// Drop is called once, from the apply loop, if no proposer waits for the result.
	Drop()
}

package replica

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// Delegation is a leader's request that a follower (the delegate) send a snapshot on the leader's behalf.
//
// The request is sent as the header of a snapshot that has no data. It uses a message type that raft never sends, and that earlier builds
// refuse in a snapshot header. In the delegate's snapshot, the field From holds the leader's id. The field Vote, which raft does not use
// in a snapshot, holds the delegate's id. Earlier builds refuse such a snapshot too, because it does not arrive from the leader's node.
type Delegation struct {
	Leader, Delegate, Receiver storage.ReplicaID
	// Term is the leader's term. Index is the oldest applied index that the snapshot may have.
	Term, Index uint64
	// If Within is not 0, the delegate declines the request when its round trip to the receiver is longer than this duration.
	Within time.Duration
}

// Message encodes the request as a raft message, which the leader sends to the delegate.
func (d Delegation) Message() *pb.Message {
	return &pb.Message{
		Type: pb.MsgSnapStatus.Enum(), From: new(uint64(d.Leader)), To: new(uint64(d.Delegate)), Vote: new(uint64(d.Receiver)),
		Term: &d.Term, Index: &d.Index, Commit: new(uint64(d.Within)),
	}
}

// IsDelegation reports whether m is the result of Delegation.Message.
func IsDelegation(m *pb.Message) bool { return m.GetType() == pb.MsgSnapStatus }

// DelegationOf decodes a message that Delegation.Message has encoded.
func DelegationOf(m *pb.Message) Delegation {
	return Delegation{
		Leader: storage.ReplicaID(m.GetFrom()), Delegate: storage.ReplicaID(m.GetTo()), Receiver: storage.ReplicaID(m.GetVote()),
		Term: m.GetTerm(), Index: m.GetIndex(), Within: time.Duration(m.GetCommit()),
	}
}

// SnapshotMessage returns the raft message for the delegate's snapshot. The caller adds the snapshot's description.
func (d Delegation) SnapshotMessage() *pb.Message {
	return &pb.Message{
		Type: pb.MsgSnap.Enum(), From: new(uint64(d.Leader)), To: new(uint64(d.Receiver)), Vote: new(uint64(d.Delegate)), Term: &d.Term,
	}
}

// SnapshotSender returns the replica that sends a snapshot or a delegation.
func SnapshotSender(m *pb.Message) storage.ReplicaID {
	if m.GetType() == pb.MsgSnap && m.GetVote() != 0 {
		return storage.ReplicaID(m.GetVote())
	}
	return storage.ReplicaID(m.GetFrom())
}

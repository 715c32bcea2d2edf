package cluster

import (
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// groupInput is the input that a group has accumulated for its driver's next pass.
type groupInput struct {
	proposals          []proposal
	proposalBytes      int
	reads              []func(uint64, error)
	messages           []*pb.Message
	appended           []*replica.AppendJob
	applied            []*replica.ApplyJob
	fetched            []fetchResult
	ticks              int
	campaign           bool
	truncateTo         uint64
	truncateFloor      uint64 // replicas that lack entries up to this index get a snapshot
	confChanges        []confProposal
	transferTo         storage.ReplicaID
	handOverLeadership bool
	snapshotReports    []snapshotReport
	unreachable        []storage.ReplicaID // replicas to which messages were dropped
	exitedLeader       storage.ReplicaID   // a leader whose process has ended
	snapshot           *stagedSnapshot
	ownAcked           []replica.Acked        // what this replica acknowledged, according to other nodes
	endStartupHold     bool                   // end the hold of Config.HoldAtStart
	committedTerms     []replica.CommittedLog // the group's committed terms, for a replica without a leader
	// persistCommit requests a write of the commit index.
	persistCommit bool
}

// snapshotReport is the result of sending a snapshot.
type snapshotReport struct {
	to storage.ReplicaID
	ok bool
}

type proposal struct {
	term uint64
	data []byte
	done func(any, error)
}

const (
	// maxReads limits the reads queued for one group. They share one quorum round.
	maxReads = 64 << 10
	// maxMessages limits the raft messages queued for one group. Raft's flow control limits their
	// bytes.
	maxMessages = 1024
)

// groupInbox collects input for the driver. While scheduled is set, the group is in its driver's
// queue exactly once.
type groupInbox struct {
	mu        sync.Mutex
	in        groupInput
	recycled  groupInput
	scheduled bool
	closed    bool
}

// take returns the queued input, which is valid until recycle.
func (b *groupInbox) take() groupInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	in := b.in
	b.in, b.recycled, b.scheduled = b.recycled, groupInput{}, false
	return in
}

// recycle returns the slices of a taken input for reuse, so that a busy group does not allocate on
// every pass.
func (b *groupInbox) recycle(in groupInput) {
	clear(in.proposals)
	clear(in.reads)
	clear(in.messages)
	clear(in.appended)
	clear(in.applied)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recycled = groupInput{
		proposals: in.proposals[:0], reads: in.reads[:0], messages: in.messages[:0],
		appended: in.appended[:0], applied: in.applied[:0],
	}
}

// close rejects all further input and returns the queued input.
func (b *groupInbox) close() groupInput {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	in := b.in
	b.in = groupInput{}
	return in
}

package fakeraft

import (
	"bytes"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
)

// Node is one node's access to a Raft. It implements actors.Proposer.
type Node struct {
	*Raft
	index int
}

// Node returns the node with the given zero-based index.
func (f *Raft) Node(index int) *Node { return &Node{f, index} }

// Attach registers the node's state machine for one raft group. Call it in the order of the nodes' indexes, and before
// the first call of Lead for that group.
func (n *Node) Attach(p StateMachine) {
	n.mu.Lock()
	defer n.mu.Unlock()
	g := p.Group()
	n.machines[g] = append(n.machines[g][:n.index], p)
	if n.logs[g] == nil {
		n.logs[g] = &fakeLog{leader: nobody, term: 1, last: 5, truncated: 5, entries: map[uint64][]byte{}}
	}
}

// Lead makes the node the leader of a raft group in a new term. It applies the term's empty entry, and then calls LeaderStart on
// the state machine. The former leader is not notified, unless the test calls Resign.
func (n *Node) Lead(g storage.RaftGroupID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l, p := n.logs[g], n.machines[g][n.index]
	term := l.term + 1
	l.leader, l.term = n.index, term
	n.appendLocked(g, nil, func(any, error) { p.LeaderStart(term) })
	n.signal()
}

// Propose implements actors.Proposer.
func (n *Node) Propose(g storage.RaftGroupID, term uint64, data []byte, done func(any, error)) {
	n.mu.Lock()
	if l := n.logs[g]; l.leader != n.index || l.term != term || n.drop > 0 {
		n.drop = max(n.drop-1, 0)
		n.mu.Unlock()
		done(nil, ErrDropped)
		return
	}
	n.proposals++
	envelope.Envelope{Version: envelope.Version1, Term: term, Proposal: n.proposals, TimeMs: time.Now().UnixMilli()}.Put(data)
	n.appendLocked(g, bytes.Clone(data), done)
	n.mu.Unlock()
	n.signal()
}

// ReadIndex implements actors.Proposer.
func (n *Node) ReadIndex(g storage.RaftGroupID, done func(uint64, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	leads, last := n.logs[g].leader == n.index, n.logs[g].last
	n.jobs = append(n.jobs, func() {
		if !leads || n.Deposed.Load() {
			done(0, ErrDropped)
			return
		}
		done(last, nil)
	})
	n.signal()
}

// Truncate truncates the raft log up to the index. Before that, the state machine copies any payloads that it still needs from the log.
func (n *Node) Truncate(t testing.TB, g storage.RaftGroupID, index uint64) {
	t.Helper()
	p := n.machines[g][n.index]
	for reached := uint64(0); reached < index; {
		var err error
		if reached, _, err = p.Spill(index, 1<<16, n.EntryReader(p)); err != nil {
			t.Fatalf("spill: %v", err)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.logs[g]
	for i := l.truncated + 1; i <= index; i++ {
		delete(l.entries, i)
	}
	l.truncated = max(l.truncated, index)
}

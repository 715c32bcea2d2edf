// Package expect implements --bootstrap-expect: N nodes that see each other through gossip agree to
// create one cluster. It is a state machine without clock, goroutine or IO. Start reading at
// [Machine] in expect.go.
//
// Its inputs are gossip's view (Observe), messages from other nodes (Step) and a periodic tick
// (Tick). Each returns [Effects], which the caller executes in field order. A promise must be
// durable before the caller sends a message or creates the cluster.
//
// Each node promises once, to one cluster id and one member list. The member with the smallest id
// is the founder. It asks the other members, and creates the cluster when all members, including
// itself, have promised. The others join when gossip shows the cluster.
package expect

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

// Proposal is the id and the members of a cluster to create. The first member, which has the
// smallest id, is the founder.
//
// The cluster id is a hash of the member ids, which are random. With a random cluster id, a founder
// that crashed halfway would restart with a second proposal for the same nodes, and their promises
// could be split between the two.
type Proposal struct {
	Cluster meta.ClusterID
	Members []identity.NodeID // ascending
}

// ProposalOf returns the unique proposal for these nodes.
func ProposalOf(members []identity.NodeID) Proposal {
	p := Proposal{Members: slices.SortedFunc(slices.Values(members), compareNodes)}
	p.Cluster = p.deriveClusterID()
	return p
}

func (p Proposal) deriveClusterID() (c meta.ClusterID) {
	h := sha256.New()
	h.Write([]byte("waystation cluster of"))
	for _, n := range p.Members {
		h.Write(n[:])
	}
	copy(c[:], h.Sum(nil))
	return c
}

// Equal reports whether p and q are the same proposal.
func (p Proposal) Equal(q Proposal) bool {
	return p.Cluster == q.Cluster && slices.Equal(p.Members, q.Members)
}

func (p Proposal) hasMember(n identity.NodeID) bool { return slices.Contains(p.Members, n) }

func (p Proposal) founder() identity.NodeID { return p.Members[0] }

func (p Proposal) valid() bool {
	if len(p.Members) == 0 || p.Members[0].IsZero() || p.Cluster != p.deriveClusterID() {
		return false
	}
	for i := range p.Members[1:] {
		if compareNodes(p.Members[i], p.Members[i+1]) >= 0 {
			return false
		}
	}
	return true
}

func compareNodes(a, b identity.NodeID) int { return bytes.Compare(a[:], b[:]) }

// ErrConflictingPromises means that nodes that should form one cluster have promised to different
// clusters.
var ErrConflictingPromises = errors.New("nodes bootstrapped apart")

// Kind is the type of a Message.
type Kind uint8

// The message kinds. The founder sends Propose to the other members, which reply with Promise or
// Promised.
const (
	// Propose asks for a promise to the proposal.
	Propose Kind = iota + 1
	// Promise confirms that the sender has promised to the proposal.
	Promise
	// AlreadyPromised refuses a Propose. It carries the different proposal that the sender promised to
	// earlier.
	AlreadyPromised
)

// Message is a protocol message. Messages may be lost, duplicated, delayed or reordered.
type Message struct {
	Kind     Kind
	From, To identity.NodeID
	Proposal Proposal
}

// View is the part of gossip's member list that the Machine needs.
type View struct {
	// Candidates are the nodes, including this one, that have the same --bootstrap-expect and
	// belong to no cluster.
	Candidates []identity.NodeID
	// Existing lists the existing clusters that members belong to.
	Existing []meta.ClusterID
}

// Effects lists the caller's actions, in field order. Record must be durable before any later
// action.
type Effects struct {
	// SavePromise is the promise to make durable, or nil.
	SavePromise *Proposal
	// Send has the messages to send. Losing them is harmless.
	Send []Message
	// Create is the cluster to create on this node, or nil. After a crash it may be returned again,
	// with the same id.
	Create *Proposal
	// Join is the cluster to join, or zero.
	Join meta.ClusterID
	// Err wraps ErrConflictingPromises if the nodes cannot agree. The error is permanent.
	Err error
}

// Machine is one node's state in the protocol. It is not safe for concurrent use.
//
// Safety: two clusters never share a member. Only the founder creates a cluster, and only with
// durable promises from all members. A node that is in two member lists has promised to at most one
// of them.
//
// Liveness: exactly N nodes always agree, because there is a single proposal for them and repeating
// a request is harmless. With more than N nodes, two member lists may each hold a promise, or a
// list may contain a node that never returns. Then no cluster is created, and an operator must
// decide. The founder promises last, so that until then it can adopt a proposal from before its
// restart, or yield to another founder.
type Machine struct {
	self     identity.NodeID
	expected int

	promised     *Proposal                // this node's durable promise, or nil
	proposed     *Proposal                // this node's proposal as founder, or nil
	promisesFrom map[identity.NodeID]bool // the members that have promised to proposed
	view         View
	decided      bool // Effects.Create or Effects.Join was returned
	err          error
}

// New returns the Machine for one start of a node. n is the expected number of nodes. record is the
// promise stored by an earlier start, or nil.
func New(self identity.NodeID, n int, record *Proposal) *Machine {
	e := &Machine{self: self, expected: n, promised: record}
	if record != nil && record.founder() == self {
		e.propose(*record)
	}
	return e
}

func (e *Machine) propose(p Proposal) {
	e.proposed = &p
	e.promisesFrom = map[identity.NodeID]bool{}
}

// Observe processes gossip's current view.
func (e *Machine) Observe(v View) Effects {
	e.view = v
	if e.err != nil || e.decided {
		return Effects{Err: e.err}
	}
	if len(v.Existing) > 0 {
		return e.joinExisting(v.Existing)
	}
	if e.promised != nil || e.proposed != nil || len(v.Candidates) != e.expected || !slices.Contains(v.Candidates, e.self) {
		return Effects{}
	}
	p := ProposalOf(v.Candidates)
	if p.founder() != e.self || !p.valid() {
		return Effects{}
	}
	e.propose(p)
	return e.advance()
}

// joinExisting joins an existing cluster. If this node has promised, it must be the promised
// cluster. Otherwise the caller chooses among several clusters, as it does without this protocol.
func (e *Machine) joinExisting(made []meta.ClusterID) Effects {
	if e.promised != nil {
		if slices.Contains(made, e.promised.Cluster) {
			return e.join(e.promised.Cluster)
		}
		return e.fail("this node has promised to make cluster %s with %s, and there is cluster %s",
			e.promised.Cluster, e.promised.Members, made[0])
	}
	return e.join(made[0])
}

func (e *Machine) join(c meta.ClusterID) Effects {
	e.decided = true
	return Effects{Join: c}
}

func (e *Machine) fail(format string, args ...any) Effects {
	e.err = fmt.Errorf("%w: %s; if none of these nodes has data yet, stop them all, and start %d of them with new data folders; otherwise name only one cluster in --join, without --bootstrap-expect",
		ErrConflictingPromises, fmt.Sprintf(format, args...), e.expected)
	return Effects{Err: e.err}
}

// Tick resends the unanswered requests.
func (e *Machine) Tick() Effects {
	if e.err != nil || e.decided || e.proposed == nil {
		return Effects{Err: e.err}
	}
	return e.advance()
}

// Step processes a message, and ignores one that is invalid or addressed to another node. It may be
// called after the cluster was created, and then still answers with this node's promise.
func (e *Machine) Step(m Message) Effects {
	if m.To != e.self || m.From == e.self || !m.Proposal.valid() {
		return Effects{Err: e.err}
	}
	switch m.Kind {
	case Propose:
		return e.stepPropose(m)
	case Promise:
		if e.awaitsPromises() && m.Proposal.Equal(*e.proposed) && m.Proposal.hasMember(m.From) {
			e.promisesFrom[m.From] = true
			return e.advance()
		}
	case AlreadyPromised:
		if e.awaitsPromises() && m.Proposal.hasMember(m.From) {
			return e.stepPromised(m)
		}
	}
	return Effects{Err: e.err}
}

// awaitsPromises reports whether this node is a founder that is still collecting promises.
func (e *Machine) awaitsPromises() bool { return e.err == nil && !e.decided && e.proposed != nil }

func (e *Machine) stepPropose(m Message) Effects {
	p := m.Proposal
	if p.founder() != m.From || !p.hasMember(e.self) || len(p.Members) != e.expected {
		return Effects{Err: e.err}
	}
	reply := Message{Kind: Promise, From: e.self, To: m.From, Proposal: p}
	switch {
	case e.promised != nil && e.promised.Equal(p):
		return Effects{Send: []Message{reply}, Err: e.err}
	case e.promised != nil:
		reply.Kind, reply.Proposal = AlreadyPromised, *e.promised
		return Effects{Send: []Message{reply}, Err: e.err}
	case e.err != nil || e.decided || e.proposed != nil:
		// Do not promise while collecting promises for another list, after a failure, or after
		// joining a cluster.
		return Effects{Err: e.err}
	}
	e.promised = &p
	return Effects{SavePromise: &p, Send: []Message{reply}}
}

// stepPromised handles the reply of a member that has promised to another proposal.
func (e *Machine) stepPromised(m Message) Effects {
	q := m.Proposal
	switch {
	case q.Equal(*e.proposed):
		return Effects{} // a reply to a request from before this node's restart
	case !q.hasMember(e.self) || len(q.Members) != e.expected:
		return e.fail("node %s has promised to make cluster %s with %s, without this node", m.From, q.Cluster, q.Members)
	case e.promised != nil || len(e.promisesFrom) > 0:
		return e.fail("node %s has promised to make cluster %s with %s, and others another one, %s with %s",
			m.From, q.Cluster, q.Members, e.proposed.Cluster, e.proposed.Members)
	case q.founder() == e.self: // this node proposed it before its restart
		e.propose(q)
		e.promisesFrom[m.From] = true
		return e.advance()
	}
	e.proposed, e.promisesFrom = nil, nil // another node is the founder, and will ask this one
	return Effects{}
}

// advance asks the members that have not promised yet. When all have promised, it creates the
// cluster.
func (e *Machine) advance() Effects {
	p := *e.proposed
	var out Effects
	for _, n := range e.awaited() {
		out.Send = append(out.Send, Message{Kind: Propose, From: e.self, To: n, Proposal: p})
	}
	if len(out.Send) > 0 {
		return out
	}
	if e.promised == nil {
		e.promised, out.SavePromise = &p, &p
	}
	e.decided = true
	out.Create = &p
	return out
}

// awaited returns the other members that have not yet answered this node's proposal with a promise.
func (e *Machine) awaited() []identity.NodeID {
	return slices.DeleteFunc(slices.Clone(e.proposed.Members), func(n identity.NodeID) bool { return n == e.self || e.promisesFrom[n] })
}

// Status describes what the node is waiting for.
func (e *Machine) Status() string {
	switch {
	case e.err != nil:
		return e.err.Error()
	case e.decided:
		return "there is a cluster"
	case e.proposed != nil:
		return fmt.Sprint("waiting for the promise of ", e.awaited())
	case e.promised != nil:
		return fmt.Sprintf("waiting until node %s makes cluster %s", e.promised.founder(), e.promised.Cluster)
	case len(e.view.Candidates) > e.expected:
		return fmt.Sprintf("%d nodes were started with --bootstrap-expect %d: %s; stop the extra nodes",
			len(e.view.Candidates), e.expected, e.view.Candidates)
	}
	return fmt.Sprintf("waiting for nodes: %d of %d are there", len(e.view.Candidates), e.expected)
}

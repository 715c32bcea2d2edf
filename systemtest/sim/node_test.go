package sim

import (
	"log/slog"
	"reflect"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
	"github.com/waystation/waystation/storage/raftlog"
)

// node is a machine with the state that survives a crash: its data folder and its clock. The folder
// of a removed node may be wiped; the machine then joins as a new node.
type node struct {
	w             *world
	id            int // of the machine
	ident         identity.NodeID
	boots         uint64
	log           *memstore.Store
	state         *memstore.Store
	clockOffset   time.Duration // error of the wall clock
	proc          *process      // nil while the node is down
	splitsAtCrash int
	membership
	logModels map[storage.RaftGroupID]*logModel
	// olderLogs holds earlier contents of the log. damaged marks the raft groups that have lost
	// data on this node.
	olderLogs []*memstore.Store
	damaged   map[storage.RaftGroupID]bool
	// folderCopies holds earlier contents of the whole folder. timesLed counts the node's
	// leaderships per raft group. acked is what the node knows other replicas to have acknowledged;
	// in the simulator it always survives a crash.
	folderCopies []folderCopy
	timesLed     map[storage.RaftGroupID]int
	acked        map[storage.RaftGroupID][]replica.Acked
	restored     bool // the node is starting on one of folderCopies
	// everQuarantined survives restarts, so that a quarantined replica never runs again.
	everQuarantined map[storage.RaftGroupID]storage.ReplicaID
}

// membership is what a data folder durably records about its cluster.
type membership struct {
	member  bool
	founder bool
	replica storage.ReplicaID // of meta
	removed bool              // the cluster has removed this node
}

func newNode(w *world, id int) *node {
	n := &node{w: w, id: id}
	n.resetFolder()
	return n
}

// resetFolder gives the machine an empty data folder and a new identity.
func (n *node) resetFolder() {
	n.w.folders++
	n.dropOutgoing()
	n.ident = identity.NodeID{byte(n.id), byte(n.w.folders >> 8), byte(n.w.folders), 1}
	n.w.machines[n.ident] = n.id
	n.log, n.state, n.boots, n.membership, n.olderLogs = memstore.New(), memstore.New(), 0, membership{}, nil
	for g := range n.logModels {
		n.w.oracle.rememberDurable(n, g)
	}
	n.logModels, n.damaged = map[storage.RaftGroupID]*logModel{}, map[storage.RaftGroupID]bool{}
	n.everQuarantined = map[storage.RaftGroupID]storage.ReplicaID{}
	n.folderCopies, n.timesLed, n.acked = nil, map[storage.RaftGroupID]int{}, map[storage.RaftGroupID][]replica.Acked{}
}

func (n *node) self() meta.Node {
	return meta.Node{
		ID: n.ident, Name: n.ident.String(), Boot: n.boots, Life: n.boots, Zone: zoneName(n.w.zoneOf(n.id)), Features: meta.Features{Min: 1, Max: feature.Newest},
	}
}

func (n *node) crash(seed uint64) {
	n.w.faults.crashes++
	n.splitsAtCrash = n.w.layout().Splits
	for _, g := range n.proc.groups {
		n.acked[g.id] = g.core.Status().Acked
		if g.incoming != nil {
			defer g.incoming.report(false) // the sender sees its connection break
		}
	}
	n.log, n.state, n.proc = n.log.Crash(seed), n.state.Crash(seed*31+7), nil
	for _, m := range n.logModels {
		if m != nil { // more may have reached the disk; checkStart finds out
			m.written, m.writtenHardState = m.synced, m.syncedHardState
		}
	}
	if n.olderLogs = append(n.olderLogs, n.log); len(n.olderLogs) > 4 {
		n.olderLogs = append([]*memstore.Store(nil), n.olderLogs[1:]...)
	}
	n.log = n.log.Crash(0) // continue on a copy, so that the saved log stays unchanged
	n.saveFolderCopy()
	for i := range n.w.nodes {
		n.w.links[n.w.linkIndex(i, n.id)] = nil
	}
	if seed%3 > 0 { // otherwise its last messages may still arrive
		n.dropOutgoing()
	}
}

// dropOutgoing drops the raft messages from this machine that are still in transit.
func (n *node) dropOutgoing() {
	for i := range n.w.nodes {
		n.w.links[n.w.linkIndex(n.id, i)] = nil
	}
}

// start starts the node from its disk: first the replica of meta, then the replicas that the
// placement map assigns to it.
func (n *node) start() bool {
	if n.proc != nil || !n.member {
		return false
	}
	w, quiet := n.w, slog.New(slog.DiscardHandler)
	logs, err := raftlog.NewLog(n.log)
	w.must(err)
	n.boots++
	l := &process{
		node: n, w: w, boot: n.boots, logs: logs, states: storage.NewState(n.state, quiet), peerClocks: map[int]clockReading{},
		quarantined: map[storage.RaftGroupID]storage.ReplicaID{}, routes: map[storage.ReplicaID]int{}, memberState: newMemberState(),
	}
	n.proc = l
	l.store, err = meta.Open(l.states)
	w.must(err)
	l.eraseOldMetaReplica()
	l.clock = logclock.NewCore(0, w.now)
	l.open(meta.MetaGroup, n.replica, !n.founder || n.replica != meta.FirstReplica)
	if w.settings.Splits > 0 {
		l.wipeUnfinished()
		w.count(missedTwoSplits, n.boots > 1 && w.layout().Splits >= n.splitsAtCrash+2)
	}
	l.reconcile(5)
	last := int64(0)
	for _, x := range l.groups {
		if x.part != nil {
			last = max(last, x.part.machine.LogTime())
		}
	}
	l.clock.Raise(last * int64(time.Millisecond))
	return true
}

func (n *node) wallNow() int64 {
	return int64(startTimeMs)*int64(time.Millisecond) + int64(n.w.now+n.clockOffset)
}

// logNow returns the current log time on the node of g, in milliseconds.
func (w *world) logNow(g *raftGroup) int64 {
	return g.proc.clock.Now(g.proc.wallNow(), w.now, g.proc.clocks()) / int64(time.Millisecond)
}

// visiblyRolledBack lists the raft groups whose log in old is detectably behind the state. It
// returns nil if any group has lost data in a way that the node cannot detect.
func (n *node) visiblyRolledBack(old *memstore.Store) (hurt []storage.RaftGroupID) {
	quiet := slog.New(slog.DiscardHandler)
	open := func(s *memstore.Store) *raftlog.Log {
		logs, err := raftlog.NewLog(s)
		n.w.must(err)
		return logs
	}
	before, now := open(old), open(n.log.Crash(0))
	n.log = n.log.Crash(0)
	states := storage.NewState(n.state.Crash(0), quiet)
	n.state = n.state.Crash(0)
	for _, g := range n.w.allGroups() {
		f, err := readReplicaLog(before, g)
		n.w.must(err)
		x, err := readReplicaLog(now, g)
		n.w.must(err)
		if reflect.DeepEqual(f, x) {
			continue // this group's log is unchanged
		}
		applied := n.appliedIn(states, g)
		if !f.Recorded || f.Tombstone || f.InstallMarker.Index != 0 || f.Replica != x.Replica || applied <= f.Last.Index {
			return nil
		}
		hurt = append(hurt, g)
	}
	return hurt
}

func (n *node) appliedIn(states *storage.State, g storage.RaftGroupID) uint64 {
	if g == meta.MetaGroup {
		m, err := meta.Open(states)
		n.w.must(err)
		at, _, err := m.Applied()
		n.w.must(err)
		return at
	}
	m, err := repository.New(partitionOf(g), stateReader{states}, repository.Options{})
	n.w.must(err)
	return m.Applied()
}

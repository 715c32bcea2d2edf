package sim

import (
	"errors"
	"log/slog"
	"reflect"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// node is a machine with the state that survives a crash: its data folder and its clock. The folder
// of a removed node may be wiped; the machine then joins as a new node.
type node struct {
	w           *world
	id          int // of the machine
	ident       identity.NodeID
	boots       uint64
	log         *memstore.Store
	state       *memstore.Store
	clockOffset time.Duration // error of the wall clock
	proc        *process      // nil while the node is down
	membership
	logModels map[storage.GroupID]*logModel
	// olderLogs holds earlier contents of the log. damaged marks the raft groups that have lost
	// data on this node.
	olderLogs []*memstore.Store
	damaged   map[storage.GroupID]bool
	// folderCopies holds earlier contents of the whole folder. timesLed counts the node's
	// leaderships per raft group. acked is what the node knows other replicas to have acknowledged;
	// in the simulator it always survives a crash.
	folderCopies []folderCopy
	timesLed     map[storage.GroupID]int
	acked        map[storage.GroupID][]replica.Acked
	restored     bool // the node is starting on one of folderCopies
	// everQuarantined survives restarts, so that a quarantined replica never runs again.
	everQuarantined map[storage.GroupID]storage.ReplicaID
}

// membership is what a data folder durably records about its cluster.
type membership struct {
	member  bool
	founder bool
	replica storage.ReplicaID // of meta
	removed bool              // the cluster has removed this node
}

// process is a running node, from its start to its next crash.
type process struct {
	*node
	w           *world
	boot        uint64
	logs        *storage.Log
	states      *storage.State
	store       *meta.Store
	groups      []*raftGroup
	quarantined map[storage.GroupID]storage.ReplicaID
	clock       *logclock.Core
	// writes is the log writer's queue. Its first written items are in the log's memory and wait
	// for a sync.
	writes           []logWrite
	written          int
	applies          []pendingApply
	snapshotRequests []snapshotRequest
	peerClocks       map[int]clockReading // by machine
	routes           map[storage.ReplicaID]int
	tickCount        uint64
	memberState
}

// clockReading is the latest reading of another node's clock, and when it was taken.
type clockReading struct {
	wall int64
	at   time.Duration
}

// observeClock reads a peer's clock, as the transport does.
func (l *process) observeClock(from int) {
	l.peerClocks[from] = clockReading{l.w.nodes[from].wallNow(), l.w.now}
}

// clocks estimates the clocks of meta's voters. It ignores readings older than five seconds.
func (l *process) clocks() logclock.Voters {
	var v logclock.Voters
	for _, r := range l.store.View().Wish(meta.MetaGroup) {
		if r.Role != meta.Voter {
			continue
		}
		v.Count++
		h, ok := l.peerClocks[l.w.machineOf(r.Node)]
		if ok && r.Node != l.ident && l.w.now-h.at < 5*time.Second {
			v.Others = append(v.Others, h.wall+int64(l.w.now-h.at))
		}
	}
	v.Count = max(v.Count, 1)
	return v
}

// logModel is the oracle's model of a replica's log: the terms of its entries, as written and as
// synced.
type logModel struct {
	id                                storage.ReplicaID
	written, synced                   logTerms
	writtenHardState, syncedHardState storage.HardState
}

type logTerms struct {
	truncated uint64
	list      []uint64
}

func (t logTerms) has(index, term uint64) bool {
	if index <= t.truncated {
		return true
	}
	i := index - t.truncated - 1
	return i < uint64(len(t.list)) && t.list[i] == term
}

// overwrote reports whether an entry of old has a different term in t. Only the leader of a newer
// term overwrites entries, and only entries that never had a majority. The replacements may have an
// older term than the entries that they replace.
func (t logTerms) overwrote(old logTerms) bool {
	for i, term := range old.list {
		index := old.truncated + uint64(i) + 1
		if index > t.truncated && index <= t.truncated+uint64(len(t.list)) && !t.has(index, term) {
			return true
		}
	}
	return false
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
	n.logModels, n.damaged = map[storage.GroupID]*logModel{}, map[storage.GroupID]bool{}
	n.everQuarantined = map[storage.GroupID]storage.ReplicaID{}
	n.folderCopies, n.timesLed, n.acked = nil, map[storage.GroupID]int{}, map[storage.GroupID][]replica.Acked{}
}

// self returns the node's record for meta.
func (l *process) self() meta.Node {
	return l.node.self()
}

func (n *node) self() meta.Node {
	return meta.Node{ID: n.ident, Name: n.ident.String(), Boot: n.boots, Life: n.boots, Features: meta.Features{Min: 1, Max: 1}}
}

func (n *node) crash(seed uint64) {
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
	logs, err := storage.NewLog(n.log, quiet)
	w.must(err)
	n.boots++
	l := &process{
		node: n, w: w, boot: n.boots, logs: logs, states: storage.NewState(n.state, quiet), peerClocks: map[int]clockReading{},
		quarantined: map[storage.GroupID]storage.ReplicaID{}, routes: map[storage.ReplicaID]int{}, memberState: newMemberState(),
	}
	n.proc = l
	l.store, err = meta.Open(l.states)
	w.must(err)
	l.eraseOldMetaReplica()
	l.clock = logclock.NewCore(0, w.now)
	l.open(meta.MetaGroup, n.replica, !n.founder || n.replica != meta.FirstReplica)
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

func (l *process) group(id storage.GroupID) *raftGroup {
	for _, g := range l.groups {
		if g.id == id {
			return g
		}
	}
	return nil
}

func (n *node) wallNow() int64 {
	return int64(startTimeMs)*int64(time.Millisecond) + int64(n.w.now+n.clockOffset)
}

// logNow returns the current log time on the node of g, in milliseconds.
func (w *world) logNow(g *raftGroup) int64 {
	return g.proc.clock.Now(g.proc.wallNow(), w.now, g.proc.clocks()) / int64(time.Millisecond)
}

// open starts a replica, unless the raft group already has one on this node.
func (l *process) open(id storage.GroupID, r storage.ReplicaID, join bool) {
	if l.group(id) != nil || l.quarantined[id] != 0 {
		return
	}
	if l.everQuarantined[id] == r {
		l.quarantined[id] = r
		return
	}
	g, err := l.tryPrepare(id, r, join)
	if l.w.flip.caused(l.node, id, err) {
		l.markQuarantined(id, r)
		l.w.flip.detected = true
		l.w.detectedFlips++
		return
	}
	if errors.Is(err, replica.ErrQuarantined) && l.damaged[id] {
		l.markQuarantined(id, r)
		l.logModels[id] = nil
		return
	}
	if errors.Is(err, replica.ErrTombstone) {
		return // this node's map is older than the tombstone
	}
	if err != nil {
		l.w.violate("node %d does not start replica %d of group %d: %v", l.id, r, id, err)
	}
	if l.w.settings.Restores > 0 && !l.checkAcknowledged(g) {
		l.w.detectedRestores++
		l.damaged[id] = true
		l.markQuarantined(id, r)
		l.logModels[id] = nil
		return
	}
	l.groups = append(l.groups, g)
	if g.core.SoleVoter() {
		_ = g.core.Campaign() // a sole voter need not wait for an election timeout
	}
	g.drain()
}

// tryPrepare is prepare, but returns a corrupt read as an error instead of panicking.
func (l *process) tryPrepare(id storage.GroupID, r storage.ReplicaID, join bool) (g *raftGroup, err error) {
	defer func() {
		if v := recover(); v != nil {
			d, ok := v.(corruptRead)
			if !ok {
				panic(v)
			}
			err = d.error
		}
	}()
	return l.prepare(id, r, join)
}

// prepare reconciles a replica with its disk, as the engine does.
func (l *process) prepare(id storage.GroupID, r storage.ReplicaID, join bool) (*raftGroup, error) {
	w := l.w
	g := &raftGroup{proc: l, w: w, id: id, replica: r, cache: entrycache.New(int64(w.settings.Cache)), waiters: map[proposalKey]*proposalWaiter{}}
	if id == meta.MetaGroup {
		g.meta = &metaMachine{w: w, store: l.store}
		g.sm = g.meta
	} else {
		part, err := newPartition(w, l, id)
		if err != nil {
			return nil, err
		}
		g.sm, g.part = part, part
	}
	found, err := l.readReplica(l.logs, g, join)
	if err != nil {
		return nil, err
	}
	start, err := replica.Reconcile(r, found)
	if err != nil {
		return nil, err
	}
	if start.Fresh && found.Recorded && !invariant.Broken(invariant.Reset) {
		l.deleteState(g.sm)
		l.deleteLog(id)
		if err := g.sm.reload(l); err != nil {
			return nil, err
		}
	}
	w.must(l.states.DropStage(id))
	b, some := l.logs.NewBatch(), start.Fresh || start.Redo || start.Drop
	switch {
	case start.Fresh:
		b.PutReplica(storage.ReplicaMeta{Group: id, Replica: r, State: storage.ReplicaLive, Truncated: start.Truncated})
		b.SetHardState(id, start.HardState)
	case start.Redo:
		b.Reset(id, start.Truncated, start.HardState)
	case start.Drop:
		b.DropInstall(id)
	}
	if some {
		l.commit(b)
	} else {
		b.Discard()
	}
	w.oracle.checkStart(l.node, g)
	g.applied, g.conf, g.appliedAt = start.Applied, start.Conf, start.Truncated
	if start.Applied > start.Truncated.Index {
		term, err := l.logs.Term(id, start.Applied)
		w.must(err)
		g.appliedAt = storage.Position{Index: start.Applied, Term: term}
	}
	c := replica.DefaultConfig()
	c.Group, c.ID, c.Start, c.Log, c.Cache = id, r, start, l.logs, g.cache
	c.MaxMessageBytes, c.MaxInflightMessages, c.MaxApplyingBytes = 1000, 8, 2000
	c.LateCommits = true
	if w.settings.Restores > 0 {
		c.Held, c.Acked = true, l.acked[id]
	}
	c.ElectionTicks, c.HeartbeatTicks = engineConfig.ElectionTicks, engineConfig.HeartbeatTicks
	g.core, err = replica.New(c)
	return g, err
}

// readReplica reads what the log and the state record about a replica.
func (l *process) readReplica(logs *storage.Log, g *raftGroup, join bool) (f replica.Found, err error) {
	if err := logs.Damaged(g.id); err != nil {
		return f, err
	}
	if f, err = readReplicaLog(logs, g.id); err != nil {
		return f, err
	}
	f.Join = join
	f.Applied, f.Conf, err = g.sm.appliedState()
	return f, err
}

func readReplicaLog(logs *storage.Log, g storage.GroupID) (f replica.Found, err error) {
	records, err := logs.Replicas()
	if err != nil {
		return f, err
	}
	for _, r := range records {
		if r.Group == g {
			f.Recorded, f.Replica, f.Tombstone, f.Truncated = true, r.Replica, r.State != storage.ReplicaLive, r.Truncated
		}
	}
	if f.HardState, err = logs.HardState(g); err != nil {
		return f, err
	}
	if _, f.Last.Index = logs.Bounds(g); f.Last.Index > 0 {
		if f.Last.Term, err = logs.Term(g, f.Last.Index); err != nil {
			return f, err
		}
	}
	terms, err := logs.Node(termsKey(g))
	if err == nil {
		f.Terms, err = replica.ParseTerms(terms)
	}
	if err != nil && !errors.Is(err, storage.ErrNotFound) {
		return f, err
	}
	all, err := logs.Installs()
	for _, i := range all {
		if i.Group == g && i.Replica == f.Replica {
			f.Install = i.To
		}
	}
	return f, err
}

// visiblyRolledBack lists the raft groups whose log in old is detectably behind the state. It
// returns nil if any group has lost data in a way that the node cannot detect.
func (n *node) visiblyRolledBack(old *memstore.Store) (hurt []storage.GroupID) {
	quiet := slog.New(slog.DiscardHandler)
	open := func(s *memstore.Store) *storage.Log {
		logs, err := storage.NewLog(s, quiet)
		n.w.must(err)
		return logs
	}
	before, now := open(old), open(n.log.Crash(0))
	n.log = n.log.Crash(0)
	states := storage.NewState(n.state.Crash(0), quiet)
	n.state = n.state.Crash(0)
	for g := storage.GroupID(0); int(g) <= n.w.settings.Groups; g++ {
		f, err := readReplicaLog(before, g)
		n.w.must(err)
		x, err := readReplicaLog(now, g)
		n.w.must(err)
		if reflect.DeepEqual(f, x) {
			continue // this group's log is unchanged
		}
		applied := n.appliedIn(states, g)
		if !f.Recorded || f.Tombstone || f.Install.Index != 0 || f.Replica != x.Replica || applied <= f.Last.Index {
			return nil
		}
		hurt = append(hurt, g)
	}
	return hurt
}

func (n *node) appliedIn(states *storage.State, g storage.GroupID) uint64 {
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

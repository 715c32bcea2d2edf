package sim

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// settings are the parameters of a run. Scripts store them by field name.
type settings struct {
	Seed      uint64
	Nodes     int // machines
	Members   int // nodes that join before the faults begin
	Groups    int // partitions at the start; raft group 0 is meta
	Repos     int // per partition
	Producers int
	Window    int // packets in flight per producer and repository
	Entry     int // maximum packets per entry
	Pipelined int // how many entries may be in flight in addition to the first
	Cache     int // bytes of the entry cache
	WindowMs  int // dedup window
	Workers   int
	Consumers int // consumer groups
	LeaseMs   int
	// Replication is the number of replicas per partition. ReplaceMs is the silence after which a
	// node is replaced.
	Replication int
	ReplaceMs   int
	// TTLMs is the longest time to live of a packet; 0 means none. RetentionMs is the retention; 0
	// means the default.
	TTLMs       int
	RetentionMs int
	Flips       int // 1: bits flip
	Policies    int // 1: order policies, delayed packets, redrives and discards
	Late        int // 1: calm raft groups defer their ticks, as in the engine
	Unruly      int // 1: workers die, hang and use foreign leases; consumer groups are deleted
	Singly      int // 1: workers settle packet by packet, in any order, as through a session
	Anonymous   int // 1: every other worker pulls at any node and without a name; needs Singly
	Failovers   int // how often a leader is killed during a grant, after the other faults have ended
	Timed       int // 1: some consumer groups start at a time
	Restores    int // 1: data folders are rolled back
	Fetches     int // 1: fetch jobs wait for an op; 0: they run at once
	Scheduled   int // 1: the leaders run the real scheduler; 0: they grant and lend carelessly
	StartLevel  int // the level at which an update starts; 0: the newest level
	Managed     int // 1: an operator manages namespaces, groups and packets
	Costly      int // 1: a managed run also has limits, superseding, live output and next packets
	Growing     int // 1: most groups of a costly run have no settings that keep leases from growing
	Stateful    int // 1: a managed run also has states, timers and sends
	Splits      int // how many partitions a managed run splits
	Absent      int // the node that is down during the first two splits, or 0
	// Zones is the number of zones; 0 means none. NearMs and FarMs are round trips between them.
	Zones, NearMs, FarMs int
}

func newSettings(seed uint64) settings {
	r := rand.New(rand.NewPCG(seed, 1))
	pick := func(v ...int) int { return v[r.IntN(len(v))] }
	s := settings{
		Seed: seed, Nodes: pick(3, 3, 3, 5), Groups: pick(1, 1, 2, 3), Repos: pick(1, 2, 3), Producers: pick(1, 2, 3, 4),
		Window: pick(2, 4, 8, 16), Entry: pick(1, 2, 4, 16), Cache: pick(1, 300, 2000, 1<<20), WindowMs: pick(10_000, 60_000, 3_600_000),
		Consumers: pick(1, 1, 2, 3), LeaseMs: pick(200, 500, 1000, 3000),
	}
	s.Members, s.Replication = s.Nodes, s.Nodes
	if s.Nodes > 3 && r.IntN(2) == 0 {
		s.Replication = 3
	}
	if r.IntN(4) == 0 {
		s.Members = 1 + r.IntN(s.Nodes)
	}
	s.ReplaceMs = pick(4000, 8000, 600_000)
	s.TTLMs, s.RetentionMs = pick(0, 0, 500, 5000), pick(0, 0, 60_000)
	s.Workers = pick(0, 1, 1, 2) * s.Consumers * s.Groups
	if rand.New(rand.NewPCG(seed, 5)).IntN(4) > 0 {
		s.Late = 1
	}
	if u := rand.New(rand.NewPCG(seed, 7)); u.IntN(4) > 0 {
		s.Unruly = 1
	}
	if u := rand.New(rand.NewPCG(seed, 27)); u.IntN(4) > 0 {
		s.Singly, s.Anonymous, s.Failovers = 1, oneOf(u, 0, 1, 1), u.IntN(4)
	}
	if rand.New(rand.NewPCG(seed, 28)).IntN(2) == 0 {
		s.LeaseMs = longLeaseMs
	}
	if s.Consumers > 1 {
		s.Timed = rand.New(rand.NewPCG(seed, 9)).IntN(2)
	}
	if rand.New(rand.NewPCG(seed, 10)).IntN(4) > 0 {
		s.Fetches = 1
	}
	s.Scheduled = min(rand.New(rand.NewPCG(seed, 61)).IntN(4), 1)
	s.Pipelined = []int{0, 0, 1, 15}[rand.New(rand.NewPCG(seed, 49)).IntN(4)]
	if *policyFlag {
		s.Policies = 1
	}
	if *flipFlag {
		s.Flips = 1
	}
	return s.updating()
}

// world is a simulated cluster with its network and clients.
type world struct {
	settings          settings
	nodes             []*node // nodes[0] is nil: ids count from 1
	links             [][]raftMessage
	linkDown          []bool
	producers         []*producer
	workers           []*worker
	clients           []*client // the producers, then the workers
	snapshots         []snapshotTransfer
	callMessages      []callMessage
	folders           int                                   // data folders created so far
	machines          map[identity.NodeID]int               // the machine that has or had each data folder
	removing          map[identity.NodeID]bool              // an operator has asked to remove the node
	replicaNodes      map[storage.ReplicaID]identity.NodeID // the node that each replica was assigned to
	oracle            *oracle
	now               time.Duration
	maxClockOffset    time.Duration // the furthest that any wall clock was ever ahead
	serial            uint64        // of the latest packet
	steps             int
	healing           bool // the faults are over
	progress          int  // grows whenever useful work completes
	flip              *bitFlip
	detectedFlips     int
	detectedRestores  int // replicas that were found to be rolled back
	falseExits        int // running nodes that were reported as exited
	pendingDrains     int // drain requests without a known result
	receives          int // pulls of anonymous workers so far
	failovers         int // so far
	replacedWorkers   int
	newestGroup       repository.GroupID                        // the highest consumer group id so far
	deletedGroups     map[repository.GroupID]repository.GroupID // maps each deleted group to its successor
	catalog           *catalog                                  // nil unless the run is managed
	statefulRun       *statefulRun                              // nil unless the run is stateful
	acted             actions
	maintenanceRounds int
	hash              uint64
	counts            [opKindCount]int // executed ops, by kind
	faults            faultCounts
	repoNames         map[repoScope][]string // the results of reposIn
	costlyState
}

// violation is the panic value for a broken promise.
type violation struct{ what string }

func (w *world) violate(format string, args ...any) {
	panic(violation{fmt.Sprintf(format, args...)})
}

func (w *world) must(err error) {
	if w.flip != nil && errors.Is(err, storage.ErrCorrupt) {
		panic(corruptRead{err})
	}
	if err != nil {
		w.violate("error: %v", err)
	}
}

const startTimeMs = 1_700_000_000_000 // the wall clocks at the start of a run

func newWorld(s settings) *world {
	w := &world{
		settings: s, nodes: make([]*node, s.Nodes+1), hash: 14695981039346656037,
		machines: map[identity.NodeID]int{}, removing: map[identity.NodeID]bool{}, replicaNodes: map[storage.ReplicaID]identity.NodeID{},
		newestGroup: repository.GroupID(s.Consumers), deletedGroups: map[repository.GroupID]repository.GroupID{}, repoNames: map[repoScope][]string{},
	}
	n := len(w.nodes)
	w.links, w.linkDown = make([][]raftMessage, n*n), make([]bool, n*n)
	if s.Managed > 0 {
		w.catalog = newCatalog(w)
		w.costlyState = costlyState{plans: map[leaseID]*workPlan{}, dueEarly: map[packetKey]bool{}, unordered: map[string]*sentPacket{}, left: map[poolMember]int64{}}
	}
	if s.Stateful > 0 {
		w.statefulRun = newStatefulRun(w)
	}
	w.oracle = newOracle(w)
	for i := 1; i < n; i++ {
		w.nodes[i] = newNode(w, i)
	}
	w.nodes[1].foundCluster()
	for i := range s.Producers {
		w.producers = append(w.producers, newProducer(w, i))
		w.clients = append(w.clients, w.producers[i].client)
	}
	for i := range s.Workers {
		w.workers = append(w.workers, newWorker(w, i))
		w.clients = append(w.clients, w.workers[i].client)
	}
	return w
}

// trace mixes an event into the run's hash, and prints it if -say is set.
func (w *world) trace(format string, args ...any) {
	h := fnv.New64a()
	fmt.Fprintf(h, format, args...)
	w.hash = w.hash*1099511628211 ^ h.Sum64()
	if *traceFlag {
		fmt.Printf("%d: "+format+"\n", append([]any{w.steps}, args...)...)
	}
}

// traceOp is trace for an op. It formats nothing unless -say is set, because ops are most of the events.
func (w *world) traceOp(o op) {
	for _, x := range [...]uint64{uint64(o.kind), uint64(o.a), uint64(o.b), uint64(o.c), o.n} {
		w.hash = w.hash*1099511628211 ^ (x + 1)
	}
	if *traceFlag {
		fmt.Printf("%d: %s\n", w.steps, o)
	}
}

// do runs one op. An op that is not possible now does nothing and returns false.
func (w *world) do(o op) (done bool, err error) {
	w.steps++
	done, err = w.try(o, w.step)
	if err == errFlipDetected { //nolint:errorlint // it is no more than that
		done, err = w.try(o, func(op) bool {
			w.quarantine()
			return true
		})
	}
	if done {
		w.counts[o.kind]++
		w.faults.lostMessages += int(oneIf(o.kind == opDrop || o.kind == opCut))
		w.traceOp(o)
	}
	return done, err
}

// try runs step and converts a panic into an error.
func (w *world) try(o op, step func(op) bool) (done bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			if w.isFlipPanic(v) {
				err = errFlipDetected
				return
			}
			if x, ok := v.(violation); ok {
				err = fmt.Errorf("event %d (%s): %s", w.steps, o, x.what)
				return
			}
			err = fmt.Errorf("event %d (%s): panic: %v\n%s", w.steps, o, v, debug.Stack())
		}
	}()
	return step(o), nil
}

func (w *world) node(i int) *node {
	if i < 1 || i >= len(w.nodes) {
		return nil
	}
	return w.nodes[i]
}

// group returns a running replica, or nil.
func (w *world) group(n, g int) *raftGroup {
	if x := w.node(n); x != nil && x.proc != nil {
		return x.proc.group(storage.RaftGroupID(g))
	}
	return nil
}

// newestLeader returns the replica that leads a partition, or nil if there is none. If several replicas claim to lead, the highest term wins.
func (w *world) newestLeader(g int) (best *raftGroup) {
	for i := 1; i <= w.settings.Nodes; i++ {
		if x := w.group(i, g); x != nil && x.leader != nil && (best == nil || x.leaderTerm > best.leaderTerm) {
			best = x
		}
	}
	return best
}

func (w *world) step(o op) bool {
	switch o.kind {
	case opDeliver, opDrop, opDuplicate, opCut, opReconnect:
		return w.netStep(o)
	case opSend, opRequest, opReply, opBreakStream, opRestart, opPull, opSettle, opRenew, opKillWorker, opUseForeignLease, opWriteOutput:
		return w.clientStep(o)
	case opPowerLoss:
		return w.powerLoss(o.n)
	case opZoneFault:
		return w.zoneFault(o.a, o.b, o.c, o.n)
	case opAdmin:
		return w.admin(o.a, o.n)
	case opDeliverCall:
		return w.deliverCallMessage(o.a, o.b != 0)
	case opDeliverLoan:
		return w.deliverLoan(o.a, o.b, o.c)
	case opFollow:
		return w.follow(o.a, o.n)
	case opDeliverSnapshot:
		return w.deliverSnapshot(o.a, o.b != 0)
	}
	n := w.node(o.a)
	if n == nil {
		return false
	}
	switch o.kind {
	case opStart:
		return n.start()
	case opJoin:
		return n.join(o.b, o.n%5 == 0)
	case opRollback:
		return n.rollback(o.n)
	case opRestore:
		return n.restore(o.n)
	case opFlip:
		return n.flipBit(storage.RaftGroupID(o.b), o.n)
	case opClock:
		n.clockOffset += time.Duration(int64(o.n)-1<<32) * time.Millisecond
		w.maxClockOffset = max(w.maxClockOffset, n.clockOffset)
		return true
	}
	if n.proc == nil {
		return false
	}
	return n.proc.step(o)
}

// powerLoss crashes all nodes at once.
func (w *world) powerLoss(seed uint64) bool {
	for i, n := range w.nodes {
		if n != nil && n.proc != nil {
			n.crash(seed + uint64(i))
		}
	}
	return true
}

// repos returns the stored names of a partition's repositories, including those of deleted namespaces.
func (w *world) repos(g int) []string {
	names := w.reposIn(g, namespace.Default)
	for id := namespace.ID(1); w.catalog != nil && id <= w.catalog.second(); id++ {
		names = append(names, w.reposIn(g, id)...)
	}
	return names
}

// liveRepos is repos without the deleted namespaces.
func (w *world) liveRepos(g int) []string {
	if w.catalog == nil {
		return w.repos(g)
	}
	return append(w.reposIn(g, namespace.Default), w.reposIn(g, w.catalog.second())...)
}

type repoScope struct {
	group int
	ns    namespace.ID
}

// reposIn returns a partition's repositories in one namespace. All namespaces use the same plain names. A child may have none.
func (w *world) reposIn(g int, id namespace.ID) []string {
	names, ok := w.repoNames[repoScope{g, id}]
	if !ok {
		names = w.nameRepos(g, id)
		w.repoNames[repoScope{g, id}] = names
	}
	return slices.Clone(names)
}

func (w *world) nameRepos(g int, id namespace.ID) (names []string) {
	if g > w.settings.Groups {
		child := partitionOf(storage.RaftGroupID(g))
		parent, _ := w.layout().Parent(child)
		return slices.DeleteFunc(w.reposIn(int(parent)+1, id), func(repo string) bool { return w.childFor(parent, repo) != child })
	}
	for i := range w.settings.Repos {
		names = append(names, id.Qualify("g"+strconv.Itoa(g)+"/r"+strconv.Itoa(i)))
	}
	if w.settings.Costly > 0 {
		for _, name := range unorderedNames(g) {
			names = append(names, id.Qualify(name))
		}
	}
	return names
}

// partitionConfig returns the settings with which the partitions start.
func (w *world) partitionConfig() repository.Config {
	c := repository.DefaultConfig()
	c.FeatureLevel, c.DedupWindowMs = w.startLevel(), uint64(w.settings.WindowMs)
	if ms := w.settings.RetentionMs; ms > 0 {
		c.RetentionMs = uint64(ms)
	}
	if w.settings.Costly > 0 {
		c.ResultTTLMs = costlyResultTTLMs
	}
	return c
}

func partitionOf(g storage.RaftGroupID) repository.PartitionID { return repository.PartitionID(g - 1) }

func newRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 2)) }

// printStats prints a summary of the run and the final state of the cluster.
func (w *world) printStats() {
	fmt.Printf("%+v\n", w.settings)
	for k, n := range w.counts {
		fmt.Printf("%s %d, ", opKindNames[k], n)
	}
	fmt.Printf("flips met: %d, gone by mistake: %d\n", w.detectedFlips, w.falseExits)
	for _, g := range w.allGroups() {
		t := w.oracle.groups[g]
		n := uint64(0)
		for _, r := range t.repos {
			n += uint64(r.head)
		}
		fmt.Printf("group %d: %d entries, %d packets, %d leaders;", g, len(t.applied), n, len(t.leaders))
		for i := 1; i < len(w.nodes); i++ {
			x := w.group(i, int(g))
			if x == nil {
				continue
			}
			s := x.core.Status()
			fmt.Printf(" log %d to %d", s.First, s.Last)
		}
		fmt.Println()
	}
	for _, n := range w.nodes[1:] {
		fmt.Printf("node %d: %s %+v runs %v\n", n.id, n.ident, n.membership, n.proc != nil)
		if n.proc == nil {
			continue
		}
		fmt.Printf("  broken %v calls %d refused %v\n", n.proc.quarantined, len(n.proc.calls), n.proc.toldRemoved)
		for _, g := range n.proc.groups {
			s := g.core.Status()
			fmt.Printf("  group %d replica %d term %d leader %d %v applied %d commit %d log %d to %d install %v\n",
				g.id, g.replica, s.Term, s.Leader, *s.Conf, s.Applied, s.Commit, s.First, s.Last, g.install != nil)
		}
	}
	for _, r := range w.oracle.view.Replicas {
		fmt.Printf("replica %d of %d on %d: %s %s leads %v\n", r.ID, r.Group, r.Node[0], r.Role, r.State, r.Leader)
	}
	for _, n := range w.oracle.view.Nodes {
		fmt.Printf("%s is %s\n", n.ID, n.State)
	}
}

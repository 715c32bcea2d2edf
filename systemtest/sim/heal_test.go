package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
)

// heal ends the faults and runs the cluster until all work is finished. Work that never finishes is
// a liveness violation.
func (w *world) heal() error {
	do := func(o op) error {
		_, err := w.do(o)
		return err
	}
	// Log time stands still while the wall clocks are behind it, so set all clocks to the largest
	// offset that any of them ever had.
	for _, n := range w.nodes[1:] {
		n.clockOffset = w.maxClockOffset
	}
	for i := range w.linkDown {
		w.linkDown[i] = false
	}
	for i := 1; i < len(w.nodes); i++ {
		if w.nodes[i].proc == nil && !w.isKeptDown(i) {
			if err := do(op{kind: opStart, a: i}); err != nil {
				return err
			}
		}
	}
	if w.healing = true; w.catalog != nil {
		w.catalog.heal()
	}
	if err := w.splitWithoutAbsent(do); err != nil {
		return err
	}
	for _, c := range w.clients {
		c.healing, c.brokenStreams = true, nil
	}
	for i, x := range w.workers {
		if x.dead {
			if err := do(op{kind: opKillWorker, a: len(w.producers) + i, n: uint64(i)}); err != nil {
				return err
			}
		}
	}
	for {
		if err := w.finish(do); err != nil {
			return err
		}
		met := w.detectedFlips
		if err := w.verifyAll(do); err != nil {
			return err
		}
		if met == w.detectedFlips {
			break
		}
	}
	if w.catalog != nil {
		return w.finishManaged(do)
	}
	return nil
}

// The finish method executes rounds without faults until no work is left. It fails after 300 rounds without progress.
// A run with zones gets extra rounds, because leadership moves back to a recovered zone only after a delay.
func (w *world) finish(do func(op) error) error {
	const quietRounds = 5 // without progress, before a lease is skipped
	patience := 300
	if w.settings.Zones > 0 {
		patience += int(mover.SteadyAfter / engineConfig.Tick)
	}
	watch := progressWatch{at: w.now}
	for round, last, at := 0, 0, 0; ; round++ {
		if err := w.healRound(round, do); err != nil {
			return err
		}
		if err := w.watchProgress(&watch); err != nil {
			return err
		}
		why := w.unfinishedWork()
		if why == "" {
			return nil
		}
		if w.progress != last || round > at+quietRounds && w.skipLease(&watch) {
			last, at = w.progress, round
		}
		if round > at+patience {
			return fmt.Errorf("after %d rounds without faults, %d of them without progress: %s", round, round-at, why)
		}
	}
}

// verifyAll reads the state and some payloads of every replica, to detect remaining corruption.
func (w *world) verifyAll(do func(op) error) error {
	for i := 1; i < len(w.nodes); i++ {
		for _, id := range w.placedGroups() {
			g := int(id)
			if w.group(i, g) == nil {
				continue
			}
			if err := do(op{kind: opVerify, a: i, b: g}); err != nil {
				return err
			}
			for n := range uint64(20 * min(g, 1)) {
				if err := do(op{kind: opRead, a: i, b: g, n: n * 0x1_2345_6789}); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// boot joins the initial members and waits for their replicas, before the faults begin.
func (w *world) boot() error {
	do := func(o op) error {
		_, err := w.do(o)
		return err
	}
	for round := 0; ; round++ {
		for i := 2; i <= w.settings.Members && w.oracle.view.Created(); i++ {
			if !w.nodes[i].member {
				if err := do(op{kind: opJoin, a: i, b: 1, n: 1}); err != nil {
					return err
				}
			}
		}
		if err := w.tickAll(do); err != nil {
			return err
		}
		why := w.unplacedGroup()
		if n := len(w.oracle.view.NodesIn(meta.NodeActive)); n < w.settings.Members {
			why = fmt.Sprintf("%d nodes of %d are active", n, w.settings.Members)
		}
		if why == "" {
			return nil
		}
		if round > 600 {
			return fmt.Errorf("after %d rounds without faults: %s", round, why)
		}
	}
}

// unplacedGroup describes a raft group that does not match the placement map yet, or returns "".
func (w *world) unplacedGroup() string {
	for _, g := range w.placedGroups() {
		if why := w.confMismatch(g); why != "" {
			return why
		}
		if p, _ := w.oracle.view.Placement(g); p.Moving() {
			return fmt.Sprintf("group %d moves", g)
		}
	}
	return ""
}

// tickAll runs one tick and the periodic work on every node, then all resulting ops.
func (w *world) tickAll(do func(op) error) error {
	for i := 1; i < len(w.nodes); i++ {
		if err := do(op{kind: opTick, a: i}); err != nil {
			return err
		}
		for _, g := range w.placedGroups() {
			for _, o := range []op{{kind: opMove, n: 100}, {kind: opMaintain, n: 100}, {kind: opDeadLetter, c: 1, n: uint64(w.steps)}} {
				if o.a, o.b = i, int(g); w.settings.Policies == 0 && o.kind == opDeadLetter {
					continue
				}
				if err := do(o); err != nil {
					return err
				}
			}
		}
		for _, k := range w.nodeChores() {
			if err := do(op{kind: k, a: i, n: 5}); err != nil {
				return err
			}
		}
		if w.settings.Zones > 0 { // deliver the due messages now, so that a short network delay does not last a whole tick
			if err := w.drainAll(do); err != nil {
				return err
			}
		}
	}
	return w.drainAll(do)
}

// nodeChores returns the periodic work of a node.
func (w *world) nodeChores() []opKind {
	chores := []opKind{opReconcile, opPlace}
	if w.settings.Splits > 0 && w.healing {
		chores = slices.Insert(chores, 0, opAskForSplits, opSplit)
	}
	if w.healing && w.level() < feature.Newest {
		chores = append(chores, opRaise)
	}
	return chores
}

// finishJoins retries the join of each node that was admitted but never got the reply.
func (w *world) finishJoins(round int, do func(op) error) error {
	for i := 1; i < len(w.nodes); i++ {
		n := w.nodes[i]
		if _, known := w.oracle.view.Node(n.ident); !known || n.member || n.removed {
			continue
		}
		if err := do(op{kind: opJoin, a: i, b: 1 + round%w.settings.Nodes, n: 1}); err != nil {
			return err
		}
	}
	return nil
}

// cancelDrains sets every draining node back to active, as an operator would.
func (w *world) cancelDrains() {
	for _, n := range w.oracle.view.NodesIn(meta.NodeDraining) {
		for _, m := range w.nodes[1:] {
			if m.proc != nil {
				m.proc.startCall("admin", &meta.SetNodeState{Node: n.ID, State: meta.NodeActive}, func(meta.Result, error) {})
				break
			}
		}
	}
}

// flushRounds is the number of rounds between two flushes of the state. Without them, scans get slower with each entry.
const flushRounds = 10

// healRound lets every node and client take one turn, without faults.
func (w *world) healRound(round int, do func(op) error) error {
	if err := w.finishJoins(round, do); err != nil {
		return err
	}
	w.cancelDrains()
	for i := 1; i < len(w.nodes) && round%flushRounds == flushRounds-1; i++ {
		if err := do(op{kind: opFlush, a: i}); err != nil {
			return err
		}
	}
	if w.settings.Costly > 0 && w.unsettledPacket() != "" {
		w.advanceClocks(time.Duration(1+round/20) * 200 * time.Millisecond) // skip ahead ever faster, so that rate limits and budgets free up sooner
	}
	if err := w.tickAll(do); err != nil {
		return err
	}
	if err := w.healStateful(do); err != nil {
		return err
	}
	for i, p := range w.producers {
		p.findLeader()
		if len(p.stream.requests) == 0 {
			for n := range 3 {
				if err := do(op{kind: opSend, a: i, n: uint64(round*3 + n)}); err != nil {
					return err
				}
			}
		}
	}
	for i, x := range w.workers {
		x.findLeader()
		kinds := []opKind{opPull, opSettle, opSettle, opRenew}
		if w.settings.Costly > 0 && len(x.held) > 0 {
			kinds = slices.Insert(kinds, 0, opWriteOutput)
		}
		for _, k := range kinds {
			if err := do(op{kind: k, a: len(w.producers) + i, n: uint64(round)}); err != nil {
				return err
			}
		}
	}
	if err := w.failOver(do); err != nil {
		return err
	}
	if err := w.drainAll(do); err != nil || len(w.readers) == 0 {
		return err
	}
	return do(op{kind: opFollow, a: 1 + round%w.settings.Nodes, n: uint64(round)})
}

// failOver sometimes kills and restarts a leader at a random step of a grant. Among the random faults few grants get that far, and
// the worker's own node seldom survives.
func (w *world) failOver(do func(op) error) error {
	r := newRand(w.hash)
	if w.failovers >= w.settings.Failovers || r.IntN(3) > 0 {
		return nil
	}
	for range 1 + r.IntN(10) {
		for _, o := range w.pendingOps() {
			if err := do(o); err != nil {
				return err
			}
		}
	}
	g := w.newestLeader(int(oneOf(r, w.partitions()...)))
	if g == nil || len(g.leader.granting) == 0 {
		return nil
	}
	w.failovers++
	return cmp.Or(do(op{kind: opCrash, a: g.proc.id, n: r.Uint64()}), do(op{kind: opStart, a: g.proc.id}))
}

// drainAll runs pending ops until none is left.
func (w *world) drainAll(do func(op) error) error {
	for {
		before := w.fingerprint()
		for _, o := range w.pendingOps() {
			if err := do(o); err != nil {
				return err
			}
		}
		if w.fingerprint() == before && len(w.pendingOps()) == 0 {
			return nil
		}
	}
}

func (w *world) fingerprint() int { return int(w.hash) }

// pendingOps lists the ops that would deliver or process something now.
func (w *world) pendingOps() (ops []op) {
	for i := 1; i < len(w.nodes); i++ {
		for j := 1; j < len(w.nodes); j++ {
			if n := w.arrived(w.links[w.linkIndex(i, j)]); n > 0 {
				ops = append(ops, op{kind: opDeliver, a: i, b: j, n: uint64(n)})
			}
		}
		l := w.nodes[i].proc
		if l == nil {
			continue
		}
		if len(l.writes) > 0 && l.written == 0 {
			ops = append(ops, op{kind: opWrite, a: i, n: 100})
		}
		if l.written > 0 {
			ops = append(ops, op{kind: opSync, a: i})
		}
		for range l.fetches {
			ops = append(ops, op{kind: opFetch, a: i})
		}
		if len(l.applies) > 0 {
			ops = append(ops, op{kind: opApply, a: i, n: 100})
		}
		if len(l.snapshotRequests) > 0 {
			ops = append(ops, op{kind: opSnapshot, a: i})
		}
		if c := l.nextIdleCall(); c >= 0 {
			ops = append(ops, op{kind: opCall, a: i, b: c})
		}
		for _, g := range l.groups {
			if g.install != nil {
				ops = append(ops, op{kind: opInstall, a: i, b: int(g.id)})
			}
			if g.leader != nil && g.leader.canPropose() {
				ops = append(ops, op{kind: opPropose, a: i, b: int(g.id)})
			}
		}
	}
	for range w.snapshots {
		ops = append(ops, op{kind: opDeliverSnapshot})
	}
	for range w.loans {
		ops = append(ops, op{kind: opDeliverLoan})
	}
	underWay := 0
	for _, m := range w.callMessages {
		if m.arrival > w.now {
			underWay++
			continue
		}
		ops = append(ops, op{kind: opDeliverCall, a: underWay})
	}
	for i, c := range w.clients {
		for range c.stream.requests {
			ops = append(ops, op{kind: opRequest, a: i})
		}
		for range c.stream.replies {
			ops = append(ops, op{kind: opReply, a: i})
		}
	}
	return ops
}

// unfinishedWork describes some work that is not finished, or returns "".
func (w *world) unfinishedWork() string {
	for _, p := range w.producers {
		if p.busy() {
			return p.describePending()
		}
	}
	if why := w.unsettledPacket(); why != "" {
		return why
	}
	if why := w.unplacedGroup(); why != "" {
		return why
	}
	if why := w.unsettledZones(); why != "" {
		return why
	}
	if why := w.unfinishedSplit(); why != "" {
		return why
	}
	for _, g := range w.partitions() {
		if level := w.oracle.groups[g].level; level < feature.Newest {
			return fmt.Sprintf("partition %d is at level %d", g, level)
		}
		if why := w.oracle.groups[g].leftoverKeys(w, int(g)); why != "" {
			return why
		}
	}
	for _, g := range w.placedGroups() {
		if why := w.laggingReplica(int(g)); why != "" {
			return why
		}
	}
	if w.catalog != nil {
		return w.unfinishedManaged()
	}
	return ""
}

// unsettledPacket returns a description of a packet that some group still has to settle. It returns "" if there is no such packet.
func (w *world) unsettledPacket() string {
	for _, g := range w.partitions() {
		if repo, seq := w.oracle.groups[g].firstUnsettled(w, int(g)); repo != "" {
			return fmt.Sprintf("packet %d of %s is not settled", seq, repo)
		}
	}
	return ""
}

// laggingReplica describes a replica of group g that is missing or behind, or the lack of a leader.
// It returns "" if the group is up to date.
func (w *world) laggingReplica(g int) string {
	leads := false
	t := w.oracle.groups[storage.RaftGroupID(g)]
	last := t.first + uint64(len(t.applied)) - 1
	for _, r := range w.oracle.view.DesiredReplicas(storage.RaftGroupID(g)) {
		i := w.machineOf(r.Node)
		x := w.group(i, g)
		if x == nil || x.replica != r.ID {
			return fmt.Sprintf("replica %d of group %d does not run on node %d", r.ID, g, i)
		}
		leads = leads || x.leaderTerm != 0
		if s := x.core.Status(); x.applied != last || s.Last != last {
			return fmt.Sprintf("group %d is applied to %d of %d on node %d", g, x.applied, last, i)
		}
	}
	if !leads {
		return fmt.Sprintf("group %d has no leader", g)
	}
	return ""
}

package sim

import (
	"math"
	"math/rand/v2"

	"github.com/waystation/waystation/internal/protocol/feature"
)

// driver chooses the next op. Its weights and rates also depend on the seed, so each run has a
// different mix of faults (swarm testing).
type driver struct {
	w       *world
	r       *rand.Rand
	weights [opKindCount]float64
	total   float64
	// By node: the step until which the node is paused, or rarely uses its disk.
	pausedUntil, slowDiskUntil []int
	hungUntil                  []int // by client: the step until which a worker does nothing
	stallRate                  float64
	truncateEagerly            bool    // truncate logs before all replicas have the entries
	tickBurstRate              float64 // probability that several ticks arrive at once
	hangRate                   float64 // probability that a worker starts to hang
	falseExitRate              float64 // probability that a running node is reported as exited
	leaderHintRate             float64 // probability that a client goes straight to the leader
	pace                       splitPace
}

func newDriver(w *world) *driver {
	r := rand.New(rand.NewPCG(w.settings.Seed, 3))
	d := &driver{w: w, r: r, pausedUntil: make([]int, len(w.nodes)), slowDiskUntil: make([]int, len(w.nodes)), hungUntil: make([]int, len(w.clients))}
	d.weights = [opKindCount]float64{
		opTick: 4, opDeliver: 40, opWrite: 12, opSync: 12, opApply: 16, opPropose: 10,
		opSend: 8, opRequest: 12, opReply: 14, opStart: 4,
		opPull: 6, opSettle: 8, opRenew: 3,
		opMove: 2, opReconcile: 2, opPlace: 0.5, opCall: 6, opDeliverCall: 8, opJoin: 0.5, opSnapshot: 4, opDeliverSnapshot: 4, opInstall: 8, opMaintain: 1, opPeerExited: 8, opRead: 1, opVerify: 0.2,
	}
	for k := range opKillWorker { // vary the rates of the ops
		d.weights[k] *= math.Exp(r.Float64()*2 - 1)
	}
	faults := []struct {
		kind opKind
		most float64
	}{
		{opDrop, 10},
		{opDuplicate, 6},
		{opCut, 1.5},
		{opSpill, 10},
		{opTruncate, 4},
		{opFlush, 3},
		{opCrash, 2},
		{opPowerLoss, 0.6},
		{opClock, 0.5},
		{opBreakStream, 2},
		{opRestart, 0.5},
		{opTransfer, 0.5},
		{opAdmin, 0.3},
		{opRollback, 6},
	}
	for _, f := range faults {
		if r.IntN(3) > 0 {
			d.weights[f.kind] = f.most * math.Exp(-3*r.Float64())
		}
	}
	if f := rand.New(rand.NewPCG(w.settings.Seed, 4)); w.settings.Flips > 0 && f.IntN(2) == 0 {
		d.weights[opFlip] = 4 * math.Exp(-3*f.Float64())
	}
	if w.settings.Fetches > 0 {
		d.weights[opFetch] = 20 * math.Exp(-2*rand.New(rand.NewPCG(w.settings.Seed, 11)).Float64())
	}
	if w.settings.Restores > 0 {
		d.weights[opRestore] = 20
	}
	if w.settings.Policies > 0 {
		d.weights[opDeadLetter] = 5
	}
	if w.settings.Unruly > 0 && len(w.workers) > 0 {
		u := rand.New(rand.NewPCG(w.settings.Seed, 8))
		d.weights[opKillWorker] = 0.5 * math.Exp(-4*u.Float64())
		d.weights[opUseForeignLease] = 6 * math.Exp(-4*u.Float64())
		d.weights[opDeleteGroup] = 0.5 * math.Exp(-4*u.Float64()) * float64(u.IntN(2))
		d.hangRate = 0.01 * u.Float64()
	}
	if m := rand.New(rand.NewPCG(w.settings.Seed, 15)); w.settings.Managed > 0 {
		d.weights[opManage] = 2 * math.Exp(-2*m.Float64())
		d.weights[opDeadLetter] /= 4
		d.weights[opMaintain] = 4 * math.Exp(-2*m.Float64())
	}
	if w.settings.Costly > 0 {
		d.weights[opDeliverLoan], d.weights[opWriteOutput], d.weights[opFollow], d.weights[opSendUnordered] = 30, 6, 4, 0.3
		// With group limits and superseding, each lease and each seek takes extra steps. Run the ops for these steps
		// more often; otherwise few packets would be delivered between the faults.
		for _, k := range []opKind{opPull, opRequest, opReply, opPropose, opApply, opWrite, opSync, opMaintain} {
			d.weights[k] *= 2.5
		}
		for _, k := range []opKind{opSend, opManage, opTick} {
			d.weights[k] /= 2
		}
	}
	if w.settings.Stateful > 0 {
		d.weights[opStateful] = 8
		for _, k := range []opKind{opPropose, opApply, opWrite, opSync} { // its entries come on top of the others
			d.weights[k] *= 2
		}
	}
	if z := rand.New(rand.NewPCG(w.settings.Seed, 21)); w.settings.Zones > 0 {
		d.weights[opZoneFault], d.weights[opSetZones] = 0.5*math.Exp(-3*z.Float64()), 0.3*math.Exp(-2*z.Float64())
		d.weights[opTick] *= 4 // tick more often, because messages between zones arrive only after a delay
	}
	if w.settings.Splits > 0 {
		d.planSplits()
	}
	if w.startLevel() < feature.Newest {
		d.weights[opRaise] = 0.3 * math.Exp(-2*rand.New(rand.NewPCG(w.settings.Seed, 26)).Float64())
	}
	d.weights[opReconnect] = 2 * d.weights[opCut]
	if d.weights[opTruncate] > 0 {
		d.weights[opSpill], d.weights[opFlush] = max(d.weights[opSpill], 4), max(d.weights[opFlush], 1)
	}
	d.stallRate = 0.003 * r.Float64() * float64(r.IntN(2))
	d.truncateEagerly = r.IntN(2) == 0
	late := rand.New(rand.NewPCG(w.settings.Seed, 6))
	d.tickBurstRate = 0.1 * late.Float64() * float64(late.IntN(2))
	d.falseExitRate = math.Exp(-5*late.Float64()) * float64(late.IntN(2))
	d.leaderHintRate = 0.5 + r.Float64()/2
	for _, x := range d.weights {
		d.total += x
	}
	return d
}

func (d *driver) randomKind() opKind {
	x := d.r.Float64() * d.total
	for k, weight := range d.weights {
		if x -= weight; x < 0 {
			return opKind(k)
		}
	}
	return opTick
}

func (d *driver) randomNode() int { return 1 + d.r.IntN(d.w.settings.Nodes) }

// randomPartition returns the raft group of a live partition.
func (d *driver) randomPartition() int {
	l := d.w.layout()
	return 1 + l.Splits + d.r.IntN(l.Count())
}

// randomGroup returns a raft group that may run on a node. After a split, that includes a parent which only this node still has.
func (d *driver) randomGroup(l *process) int {
	if d.w.layout().Splits > 0 && len(l.groups) > 0 {
		return int(oneOf(d.r, l.groups...).id)
	}
	return d.r.IntN(d.w.settings.Groups + 1)
}

// next chooses an op that is likely to be possible.
func (d *driver) next() op {
	w, r := d.w, d.r
	if r.Float64() < d.stallRate {
		d.pausedUntil[d.randomNode()] = w.steps + r.IntN(2000)
	}
	if r.Float64() < d.stallRate {
		d.slowDiskUntil[d.randomNode()] = w.steps + r.IntN(4000)
	}
	if a := w.settings.Absent; w.isKeptDown(a) && w.nodes[a].proc != nil {
		return op{kind: opCrash, a: a, n: r.Uint64()}
	}
	for attempt := 1; ; attempt++ {
		if attempt%maxImpossibleOps == 0 {
			clear(d.pausedUntil) // pauses end by step count, which stands still if all nodes are paused
		}
		o := op{kind: d.randomKind(), a: d.randomNode(), n: 1}
		if w.settings.Splits > 0 {
			o.kind = d.paceSplits(o.kind)
		}
		if !d.fill(&o) {
			continue
		}
		return o
	}
}

// maxImpossibleOps is the number of impossible ops in a row after which the driver resumes all
// paused nodes.
const maxImpossibleOps = 100_000

func (d *driver) awake(n int) bool { return d.pausedUntil[n] <= d.w.steps }

func (d *driver) diskReady(n int) bool {
	return d.awake(n) && (d.slowDiskUntil[n] <= d.w.steps || d.r.IntN(40) == 0)
}

// fill draws the arguments of an op. It returns false if the op is not possible now.
func (d *driver) fill(o *op) bool {
	w, r := d.w, d.r
	proc := w.nodes[o.a].proc
	switch o.kind {
	case opDeliver, opDrop, opDuplicate:
		return d.fillLink(o)
	case opCut, opReconnect:
		o.b = d.randomNode()
		return o.a != o.b && w.linkDown[w.linkIndex(o.a, o.b)] == (o.kind == opReconnect)
	case opSend, opRequest, opReply, opBreakStream, opRestart, opPull, opSettle, opRenew, opKillWorker, opUseForeignLease, opWriteOutput:
		return d.fillClient(o)
	case opZoneFault, opSetZones:
		return d.fillZones(o)
	case opPowerLoss:
		o.n = r.Uint64()
		return true
	case opAdmin:
		o.n = r.Uint64()
		return true
	case opJoin:
		o.b, o.n = d.randomNode(), r.Uint64()
		return !w.nodes[o.a].member
	case opDeliverCall:
		if len(w.callMessages) == 0 {
			return false
		}
		o.a, o.b = 0, 0
		if r.IntN(4) == 0 {
			o.a = r.IntN(len(w.callMessages))
		}
		if d.weights[opDrop] > 0 && r.IntN(10) == 0 {
			o.b = 1
		}
		return true
	case opDeliverSnapshot:
		if len(w.snapshots) == 0 {
			return false
		}
		o.a, o.b = r.IntN(len(w.snapshots)), 0
		if d.weights[opDrop] > 0 && r.IntN(5) == 0 {
			o.b = 1
		}
		return true
	case opDeliverLoan:
		o.a, o.b, o.c = r.IntN(max(len(w.loans), 1)), oneOf(r, loanArrives, loanArrives, loanArrives, loanArrives, loanLost, loanRepeated), o.a
		return len(w.loans) > 0
	case opFollow:
		o.n = r.Uint64()
		return len(w.readers) > 0
	case opRollback:
		o.n = r.Uint64()
		return proc == nil && len(w.nodes[o.a].olderLogs) > 1
	case opRestore:
		o.n = r.Uint64()
		return proc == nil && len(w.nodes[o.a].folderCopies) > 1
	case opFlip:
		o.b, o.n = 1+r.IntN(w.settings.Groups), r.Uint64()
		return w.nodes[o.a].member
	case opStart:
		return proc == nil && w.nodes[o.a].member && !w.isKeptDown(o.a)
	case opClock:
		ms := int64(math.Exp(r.Float64()*15)) * int64(1-2*r.IntN(2)) // up to 54 minutes
		o.n = uint64(ms + 1<<32)
		return true
	}
	if proc == nil || !d.awake(o.a) {
		return false
	}
	o.b = d.randomGroup(proc)
	if o.kind == opPropose {
		o.b = d.randomPartition()
	}
	g := w.group(o.a, o.b)
	switch o.kind {
	case opAskForSplits:
		o.b = int(oneIf(proc.store.View().Cluster.WantsSplit())) // withdraw the request, but rarely
		return w.steps >= d.pace.askFrom && w.layout().Splits < w.settings.Splits && (o.b == 0 || r.IntN(200) == 0)
	case opRaise:
		o.b = 0
		return w.level() < feature.Newest
	case opReconcile, opSplit:
		o.b, o.n = 0, 5
		if d.weights[opCrash] > 0 {
			o.n = r.Uint64()
		}
		return true
	case opPlace:
		o.b = 0
		x := w.group(o.a, 0)
		return x != nil && x.metaLeaderTerm != 0
	case opCall:
		o.b = proc.nextIdleCall()
		return o.b >= 0
	case opSnapshot:
		o.b = 0
		return len(proc.snapshotRequests) > 0
	case opWrite:
		o.b, o.n = 0, uint64(1+r.IntN(6))
		return d.diskReady(o.a) && proc.written == 0 && len(proc.writes) > 0
	case opSync:
		o.b = 0
		return d.diskReady(o.a) && proc.written > 0
	case opApply:
		o.b, o.n = 0, uint64(1+r.IntN(4))
		return len(proc.applies) > 0
	case opFetch:
		o.b = r.IntN(max(1, len(proc.fetches)))
		return d.diskReady(o.a) && len(proc.fetches) > 0
	case opFlush:
		o.b = 0
		return d.diskReady(o.a)
	case opCrash:
		o.b, o.n = 0, r.Uint64()
		return true
	case opTick:
		o.b = 0
		if r.Float64() < d.tickBurstRate {
			o.n = 1 + r.Uint64N(maxTickBurst)
		}
		return true
	case opPeerExited:
		return d.fillPeerExited(o)
	case opManage, opMaintain, opSendUnordered, opStateful:
		if w.catalog != nil {
			return d.fillManaged(o)
		}
	case opPropose:
		if g := d.w.newestLeader(o.b); g != nil && r.IntN(4) > 0 {
			o.a = g.proc.id
		}
		g = w.group(o.a, o.b)
		return g != nil && g.leader != nil
	}
	if g == nil {
		return false
	}
	switch o.kind {
	case opInstall:
		return d.diskReady(o.a) && g.install != nil
	case opDeleteGroup:
		o.n = r.Uint64() >> 1
		return g.leader != nil
	case opMaintain:
		o.n = uint64(1 + r.IntN(8))
		return g.leader != nil
	case opDeadLetter:
		o.n = r.Uint64()
		return g.leader != nil
	case opTransfer:
		o.c = d.randomNode()
		return g.leaderTerm != 0
	case opMove:
		return g.leaderTerm != 0
	case opSpill:
		o.n = uint64(1 + r.IntN(10))
		return true
	case opTruncate:
		o.n = uint64(r.IntN(101))
		if d.truncateEagerly {
			o.c = r.IntN(2)
		}
		return true
	case opRead:
		o.n = r.Uint64()
		return true
	}
	return true
}

// fillManaged chooses a leader for the operator or for maintenance. Sometimes it is a deposed one.
func (d *driver) fillManaged(o *op) bool {
	o.b, o.n = d.randomPartition(), d.r.Uint64()
	if o.kind == opMaintain {
		o.n = oneOf[uint64](d.r, 1, 2, 3, 5, 9, 20, 50)
	}
	if g := d.w.newestLeader(o.b); g != nil && d.r.IntN(4) > 0 {
		o.a = g.proc.id
	}
	g := d.w.group(o.a, o.b)
	return g != nil && g.leader != nil && len(g.leader.commands) < maxQueuedRequests
}

// fillPeerExited chooses a node to report as exited, among the leaders that node o.a follows.
// Sometimes the chosen node is still running.
func (d *driver) fillPeerExited(o *op) bool {
	wrong := d.r.Float64() < d.falseExitRate
	for _, g := range d.w.nodes[o.a].proc.groups {
		for b := 1; b <= d.w.settings.Nodes; b++ {
			if g.leaderOn(b) != 0 && (wrong || d.w.nodes[b].proc == nil) {
				o.b = b
				return true
			}
		}
	}
	return false
}

// maxTickBurst is the largest number of ticks in one op.
const maxTickBurst = 20

func (d *driver) fillLink(o *op) bool {
	w, r := d.w, d.r
	o.b = d.randomNode()
	q := w.links[w.linkIndex(o.a, o.b)]
	if w.arrived(q) == 0 || !d.awake(o.b) {
		return false
	}
	if r.IntN(10) == 0 || o.kind != opDeliver {
		o.c = r.IntN(len(q))
	}
	if o.kind == opDeliver {
		o.n = uint64(1 + r.IntN(3))
	}
	return true
}

// workerSilent reports whether a worker skips the op because it is dead or hangs.
func (d *driver) workerSilent(o *op) bool {
	if d.w.workers[o.a-len(d.w.producers)].dead {
		return o.kind != opKillWorker && o.kind != opRequest
	}
	if d.hangRate > 0 && d.r.Float64() < d.hangRate {
		d.hungUntil[o.a] = d.w.steps + d.r.IntN(3000)
	}
	return d.hungUntil[o.a] > d.w.steps
}

func (d *driver) fillClient(o *op) bool {
	w, r := d.w, d.r
	switch o.kind {
	case opSend, opRestart:
		o.a = r.IntN(len(w.producers))
	case opPull, opSettle, opRenew, opKillWorker, opUseForeignLease, opWriteOutput:
		if len(w.workers) == 0 {
			return false
		}
		o.a = len(w.producers) + r.IntN(len(w.workers))
	default:
		o.a = r.IntN(len(w.clients))
	}
	c := w.clients[o.a]
	if o.a >= len(w.producers) && d.workerSilent(o) {
		return false
	}
	if o.kind != opReply && o.kind != opBreakStream && o.kind != opRestart && d.w.newestLeader(c.nearest()) == nil && r.IntN(10) > 0 {
		return false // no leader: the client backs off
	}
	switch o.kind {
	case opKillWorker:
		o.n = r.Uint64() >> 1
		return true
	case opSend, opPull, opSettle, opRenew, opUseForeignLease, opWriteOutput:
		o.n = r.Uint64() >> 1
		return len(c.stream.requests) < maxQueuedRequests
	case opRequest:
		if len(c.brokenStreams) > 0 && r.IntN(4) == 0 {
			o.b = 1 + r.IntN(len(c.brokenStreams))
			return d.awake(c.brokenStreams[o.b-1].node)
		}
		if g := d.w.newestLeader(c.nearest()); g != nil && !c.anywhere && g.proc.id != c.stream.node && r.Float64() < d.leaderHintRate {
			*o = op{kind: opBreakStream, a: o.a, b: g.proc.id} // follow a leader hint
			return true
		}
		return len(c.stream.requests) > 0 && d.awake(c.stream.node)
	case opReply:
		return len(c.stream.replies) > 0
	case opBreakStream, opRestart:
		o.b = d.randomNode()
		return o.kind == opBreakStream || w.producers[o.a].usesPositions
	}
	return true
}

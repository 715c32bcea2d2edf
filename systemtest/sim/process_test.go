package sim

import (
	"errors"
	"io"
	"log"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// process is a running node, from its start to its next crash.
type process struct {
	*node
	w           *world
	boot        uint64
	logs        *raftlog.Log
	states      *storage.State
	store       *meta.Store
	groups      []*raftGroup
	quarantined map[storage.RaftGroupID]storage.ReplicaID
	clock       *logclock.Core
	// writes is the log writer's queue. Its first written items are in the log's memory and wait
	// for a sync.
	writes           []logWrite
	written          int
	applies          []pendingApply
	fetches          []pendingFetch
	snapshotRequests []snapshotRequest
	peerClocks       map[int]clockReading // by machine
	routes           map[storage.ReplicaID]int
	tickCount        uint64
	receives         []*receive // pulls that are open, or whose leases are being taken back
	job              *splitJob  // nil while no children are being built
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
	for _, r := range l.store.View().DesiredReplicas(meta.MetaGroup) {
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

// self returns the node's record for meta.
func (l *process) self() meta.Node {
	return l.node.self()
}

func (l *process) group(id storage.RaftGroupID) *raftGroup {
	for _, g := range l.groups {
		if g.id == id {
			return g
		}
	}
	return nil
}

// open starts a replica, unless the raft group already has one on this node.
func (l *process) open(id storage.RaftGroupID, r storage.ReplicaID, join bool) {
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
func (l *process) tryPrepare(id storage.RaftGroupID, r storage.ReplicaID, join bool) (g *raftGroup, err error) {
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
func (l *process) prepare(id storage.RaftGroupID, r storage.ReplicaID, join bool) (*raftGroup, error) {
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
	b, some := l.logs.NewBatch(), start.Fresh || start.RedoInstallLog || start.DropInstallMarker
	switch {
	case start.Fresh:
		b.PutReplica(storage.ReplicaRecord{Group: id, Replica: r, State: storage.ReplicaLive, Truncated: start.Truncated})
		b.SetHardState(id, start.HardState)
	case start.RedoInstallLog:
		b.Reset(id, start.Truncated, start.HardState)
	case start.DropInstallMarker:
		b.DropInstallMarker(id)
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
		g.appliedAt = storage.LogPosition{Index: start.Applied, Term: term}
	}
	c := replica.DefaultConfig()
	c.Group, c.ID, c.Start, c.Log, c.Cache = id, r, start, l.logs, g.cache
	c.MaxMessageBytes, c.MaxInflightMessages, c.MaxApplyingBytes = 1000, 8, 2000
	c.DelayCommits, c.Logger = true, &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}
	if w.settings.Restores > 0 {
		c.HoldAtStart, c.Acked = true, l.acked[id]
	}
	c.ElectionTicks, c.HeartbeatTicks = engineConfig.ElectionTicks, engineConfig.HeartbeatTicks
	g.core, err = replica.New(c)
	return g, err
}

// readReplica reads what the log and the state record about a replica.
func (l *process) readReplica(logs *raftlog.Log, g *raftGroup, join bool) (f replica.StoredState, err error) {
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

func readReplicaLog(logs *raftlog.Log, g storage.RaftGroupID) (f replica.StoredState, err error) {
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
	terms, err := logs.NodeRecord(termsKey(g))
	if err == nil {
		f.Terms, err = replica.ParseTerms(terms)
	}
	if err != nil && !errors.Is(err, storage.ErrNotFound) {
		return f, err
	}
	all, err := logs.InstallMarkers()
	for _, i := range all {
		if i.Group == g && i.Replica == f.Replica {
			f.InstallMarker = i.To
		}
	}
	return f, err
}

func (l *process) step(o op) bool {
	switch o.kind {
	case opTick:
		l.tick(int(min(max(o.n, 1), maxTickBurst)))
		return true
	case opPeerExited:
		return o.b > 0 && o.b < len(l.w.nodes) && l.peerExited(o.b)
	case opWrite:
		return l.write(max(int(o.n), 1))
	case opSync:
		return l.sync()
	case opApply:
		return l.apply(max(int(o.n), 1))
	case opFetch:
		return l.stepFetch(o.b)
	case opFlush:
		l.flush()
		return true
	case opCrash:
		l.crash(o.n)
		return true
	case opSnapshot:
		return l.takeSnapshot()
	case opReconcile:
		return l.reconcile(o.n)
	case opSetZones:
		return l.setZones(o.b, o.c)
	case opAskForSplits:
		return l.askForSplits(o.b != 0)
	case opRaise:
		return l.raiseLevel()
	case opSplit:
		return l.stepSplit(o.n)
	case opPlace:
		return l.planPlacement()
	case opCall:
		return l.tryCall(o.b)
	}
	g := l.group(storage.RaftGroupID(o.b))
	if g == nil {
		return false
	}
	switch o.kind {
	case opPropose:
		return g.leader != nil && g.leader.proposeNext()
	case opDeadLetter:
		return g.leader != nil && g.leader.queueDeadLetterCommand(o.n, o.c != 0)
	case opDeleteGroup:
		return g.leader != nil && g.leader.deleteGroup(o.n)
	case opManage:
		return g.leader != nil && l.w.catalog != nil && g.leader.manage(o.n)
	case opSendUnordered:
		return g.leader != nil && g.leader.sendUnordered(o.n)
	case opStateful:
		return g.leader != nil && g.leader.stepStateful(newRand(o.n))
	case opMaintain:
		return g.leader != nil && g.leader.maintain(uint32(o.n))
	case opSpill:
		return g.spill(max(int(o.n), 1))
	case opTruncate:
		return g.truncate(o.n, o.c != 0)
	case opRead:
		return g.install == nil && g.part != nil && g.w.oracle.checkRandomPayload(g, o.n)
	case opVerify:
		if g.install != nil {
			return false // the state is being replaced
		}
		g.w.oracle.verify(g)
		return true
	case opTransfer:
		for _, id := range g.core.Conf().Voters {
			if g.w.machineWith(id) == o.c {
				g.catchUpTicks()
				_ = g.core.TransferLeader(id)
				g.drain()
				return true
			}
		}
	case opMove:
		return g.move()
	case opInstall:
		return g.installStep()
	}
	return false
}

// write puts queued writes into one batch, as the engine's log writer does. If the batch needs a
// sync, a separate op performs it.
func (l *process) write(most int) bool {
	if l.written > 0 || len(l.writes) == 0 {
		return false
	}
	batch := l.logs.NewBatch()
	touched := map[*raftGroup]bool{}
	sync, some, n := false, false, 0
	for ; n < min(most, len(l.writes)); n++ {
		it := &l.writes[n]
		if g := it.group; g.install != nil || it.job != nil && it.job.Install != nil {
			if n > 0 {
				break // write the earlier items first
			}
			if g.install == nil {
				g.install = &snapshotInstall{job: it.job, transfer: g.incoming}
			} else {
				g.install.deferredWrites = append(g.install.deferredWrites, *it)
			}
			l.writes = append([]logWrite(nil), l.writes[1:]...)
			batch.Discard()
			return true
		}
		if it.job == nil {
			batch.Truncate(it.group.id, it.truncate)
			some = true
			continue
		}
		if it.job.StaleFrom != 0 && touched[it.group] {
			break
		}
		touched[it.group] = true
		if it.job.StaleFrom != 0 {
			batch.DeleteFrom(it.group.id, it.job.StaleFrom, it.job.StaleTo)
		}
		batch.Append(it.group.id, it.job.Entries)
		if it.job.Terms != nil {
			batch.PutNodeRecord(termsKey(it.group.id), it.job.Terms.Marshal())
		}
		if it.job.HardState != nil {
			batch.SetHardState(it.group.id, *it.job.HardState)
		}
		sync, some = sync || it.job.Sync, some || !it.job.Empty()
	}
	if some {
		l.w.must(batch.Commit(false))
		for i := range l.writes[:n] {
			l.w.oracle.recordWrite(l.node, &l.writes[i])
		}
	} else {
		batch.Discard()
	}
	l.written = n
	if !sync {
		l.reportWrites()
	}
	return true
}

func (l *process) sync() bool {
	if l.written == 0 {
		return false
	}
	l.w.must(l.log.Flush())
	l.markSynced()
	l.reportWrites()
	return true
}

// markSynced records in the log models that all writes so far are durable.
func (l *process) markSynced() {
	for _, m := range l.logModels {
		if m != nil {
			m.syncedHardState = m.writtenHardState
			m.synced = logTerms{m.written.truncated, append([]uint64(nil), m.written.list...)}
		}
	}
}

// reportWrites notifies the cores of their completed writes.
func (l *process) reportWrites() {
	done := append([]logWrite(nil), l.writes[:l.written]...)
	l.writes, l.written = append([]logWrite(nil), l.writes[l.written:]...), 0
	for _, it := range done {
		if it.job != nil {
			it.group.catchUpTicks()
			it.group.core.Appended(it.job)
			it.group.drain()
		}
	}
}

// apply runs one iteration of the apply loop, over a limited number of entries.
func (l *process) apply(most int) bool {
	if len(l.applies) == 0 {
		return false
	}
	for ; most > 0 && len(l.applies) > 0; most-- {
		it := &l.applies[0]
		g, job := it.group, it.job
		g.applyOne(job.Entries[it.done])
		if it.done++; it.done == len(job.Entries) {
			l.applies = append([]pendingApply(nil), l.applies[1:]...)
			g.catchUpTicks()
			g.core.Applied(job)
			g.drain()
		}
	}
	return true
}

// flush makes the state durable, then truncates the logs whose spill is complete.
func (l *process) flush() {
	l.w.must(l.states.Flush())
	r, release := l.states.Durable()
	defer release()
	for _, g := range l.groups {
		if g.truncation == nil || !g.truncation.spilled || g.install != nil {
			continue
		}
		if !g.sm.durable(r, g.truncation.upTo) {
			g.w.violate("node %d: the flushed state of group %d is not durable at %d", l.id, g.id, g.truncation.upTo)
		}
		g.catchUpTicks()
		job, ok, err := g.core.Truncate(g.truncation.upTo, g.truncation.floor)
		l.w.must(err)
		if ok {
			l.writes = append(l.writes, logWrite{group: g, truncate: job.To})
		}
		g.truncation = nil
		g.drain()
	}
}

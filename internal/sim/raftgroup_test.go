package sim

import (
	"encoding/binary"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
)

// raftGroup is a running replica together with the state that the engine keeps for it.
type raftGroup struct {
	proc    *process
	w       *world
	id      storage.GroupID
	replica storage.ReplicaID
	core    *replica.Replica
	sm      stateMachine
	part    *partitionMachine // sm, or nil
	meta    *metaMachine      // sm, or nil
	cache   *entrycache.Cache

	applied        uint64
	appliedAt      storage.Position // index and term of the last applied entry
	conf           replica.Conf     // as seen by the apply loop
	install        *snapshotInstall
	incoming       *snapshotTransfer // a snapshot that is completely staged
	accepted       bool              // raft has accepted the incoming snapshot
	leaderTerm     uint64            // the term in which this replica leads, or 0
	leader         *partitionLeader
	metaLeaderTerm uint64 // the term in which it leads meta, once its first entry is applied
	proposals      uint64
	waiters        map[proposalKey]*proposalWaiter
	truncation     *logTruncation
	tickState
}

// proposalWaiter holds the callbacks for the result of a proposal.
type proposalWaiter struct {
	key     proposalKey
	decided func(index, term uint64, res any)
	unknown func()
}

type proposalKey struct{ term, proposal uint64 }

// logTruncation is a truncation in progress.
type logTruncation struct {
	upTo    uint64
	floor   uint64 // entries below it are not kept for lagging replicas
	spilled bool
}

type logWrite struct {
	group    *raftGroup
	job      *replica.AppendJob
	truncate storage.Position
}

type pendingApply struct {
	group *raftGroup
	job   *replica.ApplyJob
	done  int
}

// drain takes all ready jobs from the core and queues or executes them.
func (g *raftGroup) drain() {
	l := g.proc
	for {
		jobs, ok := g.core.Ready()
		if !ok {
			g.updateCalm()
			return
		}
		if jobs.Change != nil {
			g.onLeaderChange(*jobs.Change)
		}
		if jobs.Append != nil && jobs.Append.Install != nil {
			g.accepted = true
		}
		for _, m := range jobs.Snapshots {
			l.snapshotRequests = append(l.snapshotRequests, snapshotRequest{g, g.leaderTerm, m})
		}
		if jobs.Append != nil {
			l.writes = append(l.writes, logWrite{group: g, job: jobs.Append})
		}
		if jobs.Apply != nil {
			l.applies = append(l.applies, pendingApply{group: g, job: jobs.Apply})
		}
		l.send(g.id, jobs.Send)
		for _, r := range jobs.Reads {
			if g.leader != nil {
				g.leader.onQuorumConfirmed(r.ID)
			}
		}
	}
}

// onLeaderChange stops the work of an ended leadership and fails its open proposals.
func (g *raftGroup) onLeaderChange(c replica.Change) {
	leads := uint64(0)
	if c.Leads {
		leads = c.Term
		g.proc.timesLed[g.id]++
		g.w.oracle.checkSingleLeader(g, c.Term)
	}
	g.w.trace("%d.%d term %d leader %d", g.proc.id, g.id, c.Term, c.Leader)
	if old := g.leaderTerm; old != leads && g.leader != nil {
		g.leader.stop()
		g.leader = nil
	}
	if g.metaLeaderTerm != leads {
		g.metaLeaderTerm = 0
	}
	g.leaderTerm = leads
	for _, x := range g.sortedWaiters() {
		if k := x.key; k.term != c.Term || leads == 0 {
			delete(g.waiters, k)
			x.unknown()
		}
	}
}

// sortedWaiters lists the waiters in the order of their proposals.
func (g *raftGroup) sortedWaiters() (list []*proposalWaiter) {
	for p := uint64(1); p <= g.proposals && len(list) < len(g.waiters); p++ {
		for k, e := range g.waiters {
			if k.proposal == p {
				list = append(list, e)
			}
		}
	}
	return list
}

// propose hands an entry to raft. e is nil for a command to meta.
func (g *raftGroup) propose(x *proposalWaiter, data []byte, e *proposedEntry) error {
	g.proposals++
	x.key.proposal = g.proposals
	env := envelope.Envelope{Version: envelope.Version1, Kind: data[1], Term: x.key.term, Proposal: g.proposals, TimeMs: g.w.logNow(g)}
	env.Put(data)
	g.catchUpTicks()
	if err := g.core.Propose(x.key.term, data); err != nil {
		return err
	}
	g.w.oracle.recordProposal(data, e)
	g.waiters[x.key] = x
	return nil
}

// proposeConf proposes a configuration change.
func (g *raftGroup) proposeConf(x *proposalWaiter, cc *pb.ConfChangeV2) error {
	g.proposals++
	x.key.proposal = g.proposals
	cc.Context = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, x.key.term), x.key.proposal)
	g.catchUpTicks()
	if err := g.core.ProposeConf(x.key.term, cc); err != nil {
		return err
	}
	g.waiters[x.key] = x
	return nil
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
	case opPlace:
		return l.planPlacement()
	case opCall:
		return l.tryCall(o.b)
	}
	g := l.group(storage.GroupID(o.b))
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
			batch.PutNode(termsKey(it.group.id), it.job.Terms.Marshal())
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

func (g *raftGroup) applyOne(e storage.Entry) {
	if replica.IsConfChange(&e) {
		g.applyConf(e)
		return
	}
	res := g.sm.apply(g, e)
	g.applied, g.appliedAt = e.Index, storage.Position{Index: e.Index, Term: e.Term}
	if len(e.Data) == 0 {
		switch {
		case g.leaderTerm != e.Term:
		case g.part != nil && (g.leader == nil || g.leader.term != e.Term): // ignore later empty entries of the term
			g.leader = newLeader(g, e.Term)
		case g.part != nil:
		default:
			g.metaLeaderTerm = e.Term
		}
		return
	}
	env, _, err := envelope.Parse(e.Data)
	g.w.must(err)
	if env.Term != e.Term {
		return
	}
	k := proposalKey{env.Term, env.Proposal}
	if x := g.waiters[k]; x != nil {
		delete(g.waiters, k)
		x.decided(e.Index, e.Term, res)
	}
}

func (g *raftGroup) applyConf(e storage.Entry) {
	cc, err := replica.ConfChange(&e)
	g.w.must(err)
	next, refused := g.conf.Next(cc)
	g.sm.applyConf(g, e, next)
	g.applied, g.appliedAt, g.conf = e.Index, storage.Position{Index: e.Index, Term: e.Term}, next
	if c := cc.GetContext(); len(c) == 16 {
		k := proposalKey{binary.BigEndian.Uint64(c), binary.BigEndian.Uint64(c[8:])}
		if x := g.waiters[k]; x != nil && k.term == e.Term {
			delete(g.waiters, k)
			x.decided(e.Index, e.Term, refused)
		}
	}
}

// truncate starts a truncation of the given percentage of the applied entries.
func (g *raftGroup) truncate(percent uint64, harsh bool) bool {
	s := g.core.Status()
	if g.truncation != nil || g.install != nil || g.applied < s.First {
		return false
	}
	g.truncation = &logTruncation{upTo: s.First + (g.applied-s.First)*min(percent, 100)/100}
	if harsh {
		g.truncation.floor = g.truncation.upTo
	}
	return true
}

// spill copies the next payloads that the pending truncation would lose.
func (g *raftGroup) spill(most int) bool {
	if g.truncation == nil || g.truncation.spilled || g.install != nil {
		return false
	}
	g.truncation.spilled = g.sm.spill(g, g.truncation.upTo, most)
	return true
}

// entryData returns the bytes of an applied entry, from the cache or the log.
func (g *raftGroup) entryData(index uint64) ([]byte, error) {
	if data, ok := g.cache.Data(index); ok {
		return data, nil
	}
	ents, err := g.proc.logs.Entries(g.id, index, index+1, 0)
	if err != nil {
		return nil, err
	}
	return ents[0].Data, nil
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

package sim

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/storage"
)

// raftGroup is a running replica together with the state that the engine keeps for it.
type raftGroup struct {
	proc    *process
	w       *world
	id      storage.RaftGroupID
	replica storage.ReplicaID
	core    *replica.Replica
	sm      stateMachine
	part    *partitionMachine // sm, or nil
	meta    *metaMachine      // sm, or nil
	cache   *entrycache.Cache

	applied        uint64
	appliedAt      storage.LogPosition // index and term of the last applied entry
	conf           replica.Conf        // as seen by the apply loop
	install        *snapshotInstall
	incoming       *snapshotTransfer // a snapshot that is completely staged
	accepted       bool              // raft has accepted the incoming snapshot
	leaderTerm     uint64            // the term in which this replica leads, or 0
	leader         *partitionLeader
	metaLeaderTerm uint64 // the term in which it leads meta, once its first entry is applied
	proposals      uint64
	waiters        map[proposalKey]*proposalWaiter
	truncation     *logTruncation
	firstElection  firstElection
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
	truncate storage.LogPosition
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
		if jobs.LeadershipChange != nil {
			g.onLeaderChange(*jobs.LeadershipChange)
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
		for _, job := range jobs.Fetch {
			g.queueFetch(job)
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
func (g *raftGroup) onLeaderChange(c replica.Leadership) {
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

func (g *raftGroup) applyOne(e storage.Entry) {
	if replica.IsConfChange(&e) {
		g.applyConf(e)
		return
	}
	res := g.sm.apply(g, e)
	g.applied, g.appliedAt = e.Index, storage.LogPosition{Index: e.Index, Term: e.Term}
	if g.leader != nil && g.isSealed() {
		g.leader.stop()
		g.leader = nil
	}
	if len(e.Data) == 0 {
		switch {
		case g.leaderTerm != e.Term || g.isSealed():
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
	g.applied, g.appliedAt, g.conf = e.Index, storage.LogPosition{Index: e.Index, Term: e.Term}, next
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

// name returns the raft group's id as text.
func (g *raftGroup) name() string { return fmt.Sprint(g.id) }

package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// Replica is one raft replica. It is not safe for concurrent use. The package documentation gives
// the order of calls.
type Replica struct {
	cfg Config
	rn  *raft.RawNode
	log *logView

	// hardState is the newest hard state. hardStateDirty is set until an append job includes it.
	hardState      storage.HardState
	hardStateDirty bool
	leadership     Change
	// termStart is the index of the first entry of this replica's term, while it leads.
	termStart uint64
	// pendingReads wait until termStart is committed.
	pendingReads []uint64
	// outbox holds the messages for the next Jobs.Send.
	outbox []*pb.Message
	// delayedAppends holds appends without entries, at most one per peer. See sendNowOrDelay.
	delayedAppends []*pb.Message

	// conf is raft's current configuration.
	conf *Conf // replaced, never modified
	// confChangeIndex and confChangeTerm locate the last configuration change that the caller or
	// raft proposed.
	confChangeIndex, confChangeTerm uint64
	// removalIndex is the last index of the log when a voter's removal was applied, or 0. See
	// removalConfirmed.
	removalIndex uint64
	// leavingJoint is set if raft may have proposed to leave the joint configuration since the last
	// Ready.
	leavingJoint bool
	// ticks counts all ticks. lastHeard holds the tick of each peer's last message.
	ticks     uint64
	lastHeard map[uint64]uint64
	// durableState is the highest index up to which the state is known to be durable.
	// leaderTruncateBound is how far the leader allows its followers to truncate.
	durableState, leaderTruncateBound uint64
	// fastElection is set for a short time after the leader's process has ended.
	fastElection *fastElection
	// snapshotAfter is the tick before which no snapshot is requested.
	snapshotAfter uint64

	// heldAtStart is set until Admit; see Config.Held.
	heldAtStart bool
	// termUntrusted is set from a restart until the replica hears from a leader or raises its term,
	// which it does at termJumpTick at the latest. See maybeJumpTerm.
	termUntrusted bool
	termJumpTick  uint64
	// acked records what the other replicas have acknowledged. ackedShared is an immutable copy for
	// Status, or nil if that is outdated.
	acked, ackedShared []Acked
	// terms holds the terms of all entries returned in append jobs.
	terms Terms
	// rejections counts consecutive calls of rejectAppend.
	rejections int
}

// New creates a replica. It fails if cfg is invalid.
func New(cfg Config) (*Replica, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("make replica: %w", err)
	}
	if cfg.Logger == nil {
		cfg.Logger = discardLogger{}
	}
	log := &logView{
		group: cfg.Group, reader: cfg.Log, cache: cfg.Cache,
		truncated: cfg.Start.Truncated, written: cfg.Start.Last.Index, start: cfg.Start,
	}
	r := &Replica{cfg: cfg, log: log, hardState: cfg.Start.HardState, conf: &cfg.Start.Conf, lastHeard: map[uint64]uint64{}}
	log.snapshot = r.snapshot
	rn, err := raft.NewRawNode(&raft.Config{
		ID:                        uint64(cfg.ID),
		ElectionTick:              cfg.ElectionTicks,
		HeartbeatTick:             cfg.HeartbeatTicks,
		Storage:                   log,
		Applied:                   cfg.Start.Applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             cfg.MaxMessageBytes,
		MaxCommittedSizePerReady:  cfg.MaxApplyingBytes,
		MaxUncommittedEntriesSize: cfg.MaxUncommittedBytes,
		MaxInflightMsgs:           cfg.MaxInflightMessages,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    cfg.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("make replica: %w", err)
	}
	r.rn = rn
	r.leadership.Term = r.hardState.Term
	r.acked = slices.Clone(cfg.Acked)
	r.terms = cfg.Start.Terms
	r.heldAtStart = cfg.Held && !cfg.Start.Fresh && !r.Alone()
	// Unapplied entries may have added other replicas.
	r.termUntrusted = r.heldAtStart || cfg.Held && !cfg.Start.Fresh && cfg.Start.Applied < cfg.Start.Last.Index
	r.termJumpTick = uint64(cfg.ElectionTicks) - 2
	return r, nil
}

// Propose appends a copy of data as one entry, if this replica leads in term. After ErrNotLeader or
// ErrDropped nothing was proposed.
func (r *Replica) Propose(term uint64, data []byte) error {
	if s := r.rn.BasicStatus(); s.RaftState != raft.StateLeader || s.GetTerm() != term {
		return ErrNotLeader
	}
	err := r.rn.Propose(data)
	if errors.Is(err, raft.ErrProposalDropped) {
		return ErrDropped
	}
	return err
}

// TransferLeader transfers the leadership to another voter as soon as that voter has the whole log.
// Proposals are dropped until then, for at most one election timeout.
func (r *Replica) TransferLeader(to storage.ReplicaID) error {
	if r.rn.BasicStatus().RaftState != raft.StateLeader {
		return ErrNotLeader
	}
	r.rn.TransferLeader(uint64(to))
	return nil
}

// ReadIndex requests a read that sees every entry committed so far. The read appears in Jobs.Reads
// under id. It never appears if the leadership is lost, so the caller must fail its open reads on
// Jobs.Change.
func (r *Replica) ReadIndex(id uint64) error {
	if r.rn.BasicStatus().RaftState != raft.StateLeader {
		return ErrNotLeader
	}
	r.pendingReads = append(r.pendingReads, id)
	r.releaseReads()
	return nil
}

// Step processes a message from another replica of the group and takes ownership of it. Snapshot
// messages must go to StepSnapshot.
func (r *Replica) Step(m *pb.Message) error {
	if m.GetType() == pb.MsgSnap {
		return fmt.Errorf("step message from replica %d: %w", m.GetFrom(), ErrSnapshot)
	}
	return r.step(m)
}

func (r *Replica) step(m *pb.Message) error {
	if m.GetTo() != uint64(r.cfg.ID) {
		// Raft does not check the recipient, and would accept a message for an earlier replica on
		// this node.
		return fmt.Errorf("step message from replica %d: %w: it is for replica %d", m.GetFrom(), ErrMisdirected, m.GetTo())
	}
	if r.heldAtStart {
		return fmt.Errorf("step message from replica %d: %w", m.GetFrom(), errHeld)
	}
	r.markHeard(m.GetFrom())
	r.maybeJumpTerm(m)
	r.relaxVoteCheck(m)
	err := r.checkDivergence(m)
	if err == nil {
		err = r.rn.Step(m)
	}
	if err != nil {
		return fmt.Errorf("step message from replica %d: %w", m.GetFrom(), err)
	}
	r.recordAcked(m)
	if m.GetType() == pb.MsgHeartbeat && r.rn.BasicStatus().Lead == m.GetFrom() {
		r.leaderTruncateBound = m.GetIndex()
	}
	return nil
}

func (r *Replica) markHeard(from uint64) { r.lastHeard[from] = r.ticks }

// Tick counts n ticks, but at most a fifth of an election timeout per call: a stalled process could
// not receive heartbeats during the stall.
func (r *Replica) Tick(n int) { r.tick(min(n, r.cfg.maxTicks())) }

// Calm reports whether the next ticks may be deferred and counted later. That holds for a follower
// that has just heard from its leader, and for a leader without delayed appends.
func (r *Replica) Calm() bool {
	switch {
	case r.leadership.Leads:
		return len(r.delayedAppends) == 0
	case r.leadership.Leader == 0:
		return false
	}
	at, heard := r.lastHeard[uint64(r.leadership.Leader)]
	return heard && at == r.ticks
}

// Late counts n deferred ticks. Call it before stepping the input that arrived meanwhile. It never
// counts enough ticks to start an election, because that input may include a heartbeat.
func (r *Replica) Late(n int) { r.tick(min(n, max(0, r.cfg.ElectionTicks-2))) }

func (r *Replica) tick(n int) {
	if r.heldAtStart {
		return
	}
	for range n {
		r.ticks++
		r.maybeJumpTerm(nil)
		r.rn.Tick()
		r.tickFastElection()
	}
	r.proposeRemovalBarrier()
	if n > 0 && len(r.delayedAppends) > 0 {
		r.outbox = append(r.outbox, r.delayedAppends...)
		r.delayedAppends = nil
	}
}

// Campaign starts an election now. A sole voter calls it at startup, because waiting for another
// leader would be pointless.
func (r *Replica) Campaign() error {
	if r.heldAtStart {
		return errHeld
	}
	at := r.termJumpTick
	r.termJumpTick = 0
	r.maybeJumpTerm(nil)
	r.termJumpTick = at
	if err := r.rn.Campaign(); err != nil {
		return fmt.Errorf("campaign: %w", err)
	}
	return nil
}

// SoleVoter reports whether this replica is the group's only voter.
func (r *Replica) SoleVoter() bool {
	return len(r.conf.Voters) == 1 && r.conf.Voters[0] == r.cfg.ID && !r.conf.Joint()
}

// Alone reports whether this replica is the group's only replica, and so sends no heartbeats.
func (r *Replica) Alone() bool { return r.SoleVoter() && len(r.conf.Learners) == 0 }

// Conf returns raft's current configuration, that of the last change reported to Applied.
func (r *Replica) Conf() Conf { return *r.conf }

// Fault returns the last disk error. Raft's panic keeps only its text.
func (r *Replica) Fault() error { return r.log.fault }

// Appended reports that job and all earlier append jobs are on disk.
func (r *Replica) Appended(job *AppendJob) {
	if n := len(job.Entries); n > 0 && invariant.Broken(invariant.StaleTail) {
		r.log.confirmed = job.Entries[n-1].Index
	}
	r.deliverResponses(job.responses)
}

// Applied reports that job and all earlier apply jobs are applied.
func (r *Replica) Applied(job *ApplyJob) {
	for i := range job.Entries {
		if IsConfChange(&job.Entries[i]) {
			r.applyConf(&job.Entries[i])
		}
	}
	r.transferIfOutgoing()
	r.deliverResponses(job.responses)
	r.leavingJoint = r.conf.Joint() && r.conf.AutoLeave
}

func (r *Replica) deliverResponses(ms []*pb.Message) {
	for _, m := range ms {
		if m.GetTo() != uint64(r.cfg.ID) {
			r.outbox = append(r.outbox, m)
			continue
		}
		// Step fails only for messages that are invalid from the network; these are local.
		_ = r.rn.Step(m)
	}
}

// Ready returns the next jobs, or false if there are none. After any other call, the caller calls
// Ready until it returns false.
func (r *Replica) Ready() (Jobs, bool) {
	r.leavingJoint = false
	if !r.rn.HasReady() {
		return r.flushOutbox()
	}
	rd := r.rn.Ready()
	var jobs Jobs
	sync := r.takeHardState(rd.HardState) || len(rd.Entries) > 0
	jobs.Change = r.takeChange(rd)
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			jobs.Append = r.appendJob(m, sync)
		case raft.LocalApplyThread:
			jobs.Apply = &ApplyJob{Entries: fromRaft(m.GetEntries()), responses: m.GetResponses()}
		default:
			r.routeMessage(m, &jobs)
		}
	}
	r.syncCommitOfConfChange(&jobs)
	for _, s := range rd.ReadStates {
		jobs.Reads = append(jobs.Reads, Read{ID: binary.BigEndian.Uint64(s.RequestCtx), Index: s.Index})
	}
	jobs.Send, r.outbox = r.outbox, nil
	r.releaseReads()
	return jobs, true
}

// routeMessage adds an outgoing raft message to jobs, the outbox or the delayed appends.
func (r *Replica) routeMessage(m *pb.Message, jobs *Jobs) {
	switch m.GetType() {
	case pb.MsgSnap:
		jobs.Snapshots = append(jobs.Snapshots, m)
		return
	case pb.MsgHeartbeat:
		// Raft does not use a heartbeat's Index and LogTerm. They carry the truncation bound and
		// the end of the leader's synced log.
		m.Index, m.LogTerm = new(r.truncateBound()), new(r.ownDurableIndex())
	case pb.MsgApp:
		if r.cfg.LateCommits && !r.sendNowOrDelay(m) {
			return
		}
	}
	r.outbox = append(r.outbox, m)
}

// sendNowOrDelay reports whether an append must be sent at once. It delays an append without
// entries until the next tick. Most of those only carry the commit index. Under load the next
// entries carry it sooner, which saves a message, its response and two wake-ups. The few empty
// appends with which raft probes a peer's log follow a heartbeat response, and lose one tick.
func (r *Replica) sendNowOrDelay(m *pb.Message) bool {
	at := slices.IndexFunc(r.delayedAppends, func(l *pb.Message) bool { return l.GetTo() == m.GetTo() })
	switch empty := len(m.Entries) == 0; {
	case empty && at >= 0:
		r.delayedAppends[at] = m
		return false
	case empty:
		r.delayedAppends = append(r.delayedAppends, m)
		return false
	case at >= 0:
		r.delayedAppends = slices.Delete(r.delayedAppends, at, at+1)
	}
	return true
}

func (r *Replica) flushOutbox() (Jobs, bool) {
	if len(r.outbox) == 0 {
		return Jobs{}, false
	}
	jobs := Jobs{Send: r.outbox}
	r.outbox = nil
	return jobs, true
}

// takeHardState records hs and reports whether the term or the vote has changed, which requires a
// sync.
func (r *Replica) takeHardState(hs *pb.HardState) bool {
	if raft.IsEmptyHardState(hs) {
		return false
	}
	next := storage.HardState{Term: hs.GetTerm(), Vote: hs.GetVote(), Commit: hs.GetCommit()}
	mustSync := next.Term != r.hardState.Term || next.Vote != r.hardState.Vote
	r.hardState, r.hardStateDirty = next, true
	return mustSync
}

func (r *Replica) takeChange(rd raft.Ready) *Change {
	next := r.leadership
	next.Term = r.hardState.Term
	if rd.SoftState != nil {
		next.Leader = storage.ReplicaID(rd.Lead)
		next.Leads = rd.RaftState == raft.StateLeader
	}
	if next == r.leadership {
		return nil
	}
	r.leadership = next
	r.termStart, r.removalIndex, r.pendingReads, r.delayedAppends = 0, 0, nil, nil
	if next.Leads {
		// A leader's first entry is in the same Ready that announces its leadership.
		r.termStart = firstOfTerm(rd.Entries, next.Term)
	}
	return &next
}

func firstOfTerm(ents []*pb.Entry, term uint64) uint64 {
	for _, e := range ents {
		if e.GetTerm() == term {
			return e.GetIndex()
		}
	}
	return 0
}

// appendJob converts raft's storage message into a job. It returns nil if only the commit index has
// changed and no response waits for the write. The next job then writes the commit index.
func (r *Replica) appendJob(m *pb.Message, sync bool) *AppendJob {
	snap := m.GetSnapshot()
	sync = sync || !raft.IsEmptySnap(snap)
	if !sync && len(m.GetResponses()) == 0 {
		return nil
	}
	job := &AppendJob{Entries: fromRaft(m.GetEntries()), Sync: sync, responses: m.GetResponses()}
	if invariant.Broken(invariant.AckEarly) {
		job.responses = nil
		r.deliverResponses(m.GetResponses())
	}
	if !raft.IsEmptySnap(snap) {
		in := InstallOf(snap)
		job.Install, r.conf, r.hardStateDirty = &in, &in.Conf, true
		r.log.install(in.To)
		r.terms, job.Terms = in.Terms, in.Terms
	}
	r.recordConfChange(job.Entries)
	job.StaleFrom, job.StaleTo = r.log.append(m.GetEntries())
	if terms, changed := r.terms.withAppended(job.Entries); changed {
		r.terms, job.Terms = terms, terms
	}
	if sync && r.hardStateDirty {
		hard := r.hardState
		job.HardState, r.hardStateDirty = &hard, false
	}
	return job
}

// releaseReads passes the pending reads to raft once an entry of this replica's term is committed.
// Raft enforces that wait only in groups with several voters.
func (r *Replica) releaseReads() {
	if len(r.pendingReads) == 0 || r.termStart == 0 || r.hardState.Commit < r.termStart {
		return
	}
	for _, id := range r.pendingReads {
		r.rn.ReadIndex(binary.BigEndian.AppendUint64(nil, id))
	}
	r.pendingReads = r.pendingReads[:0]
}

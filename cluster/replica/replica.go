package replica

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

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
	leadership     Leadership
	// termStart is the index of the first entry of this replica's term, while it leads.
	termStart uint64
	// pendingReads wait until termStart is committed. The first of them arrived at the tick pendingSince.
	pendingReads []uint64
	pendingSince uint64
	// outbox holds the messages for the next Jobs.Send.
	outbox []*pb.Message
	// delayedAppends holds appends without entries, at most one per peer. See sendNowOrDelay.
	delayedAppends []*pb.Message

	// fetchJobs holds the jobs for the next Jobs.Fetch. applyFetch is the fetch of the next entries
	// to apply.
	fetchJobs  []*FetchJob
	applyFetch fetch
	catchUps   catchUps
	// pastCommits holds the last two samples of the commit index, oldest first. A sample is taken twice per election timeout.
	pastCommits [2]uint64
	// inReady is set during raft's Ready.
	inReady bool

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
	// extraTicks extends the election timeout for distant voters. Raft then ticks more slowly than the replica, and
	// tickCredit accumulates the fractions of a raft tick. leaderHeardAt is the tick of a leader's last message.
	extraTicks, tickCredit, leaderHeardAt uint64
	// durableState is the highest index up to which the state is known to be durable.
	// leaderTruncateBound is how far the leader allows its followers to truncate.
	durableState, leaderTruncateBound uint64
	// fastElection is set for a short time after this replica has detected the loss of its leader.
	fastElection *fastElection
	// snapshotAfter is the tick before which no snapshot is requested.
	snapshotAfter uint64

	// heldAtStart is set until EndStartupHold; see Config.HoldAtStart.
	heldAtStart bool
	// termUntrusted is true after a restart, until the replica hears from a leader or raises its term. A sole voter raises
	// its term at termJumpTick. See maybeJumpTerm.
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
	log := &logView{
		group: cfg.Group, reader: cfg.Log, cache: cfg.Cache,
		truncated: cfg.Start.Truncated, written: cfg.Start.Last.Index, changesEnd: cfg.Start.Last.Index, start: cfg.Start,
	}
	r := &Replica{cfg: cfg, log: log, hardState: cfg.Start.HardState, conf: &cfg.Start.Conf, lastHeard: map[uint64]uint64{}}
	r.terms = cfg.Start.Terms
	log.terms, log.uncached, log.snapshot = &r.terms, r.uncached, r.snapshot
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
		MaxInflightBytes:          inflightFullMessages * cfg.MaxMessageBytes,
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
	r.heldAtStart = cfg.HoldAtStart && !cfg.Start.Fresh && !r.Alone()
	// Unapplied entries may have added other replicas.
	r.termUntrusted = r.heldAtStart || cfg.HoldAtStart && !cfg.Start.Fresh && cfg.Start.Applied < cfg.Start.Last.Index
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
// Jobs.LeadershipChange, and those that ExpireReads returns.
func (r *Replica) ReadIndex(id uint64) error {
	if r.rn.BasicStatus().RaftState != raft.StateLeader {
		return ErrNotLeader
	}
	if len(r.pendingReads) == 0 {
		r.pendingSince = r.ticks
	}
	r.pendingReads = append(r.pendingReads, id)
	r.releaseReads()
	return nil
}

// pendingReadTimeouts is how many election timeouts a read waits for its leader's first entry to be committed.
const pendingReadTimeouts = 10

// ExpireReads gives up the reads that have waited too long for this leader's first entry, and returns their ids. Followers on
// full disks answer heartbeats but accept no entries, so a leader can stay in office without ever committing.
func (r *Replica) ExpireReads() (ids []uint64) {
	if len(r.pendingReads) > 0 && r.ticks-r.pendingSince >= uint64(pendingReadTimeouts*r.cfg.ElectionTicks) {
		ids, r.pendingReads = r.pendingReads, nil
	}
	return ids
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
	r.lastHeard[m.GetFrom()] = r.ticks
	r.markLeaderHeard(m)
	r.joinElection(m)
	if r.giveWay(m) || r.jumpTermBeforeCandidacy(m) {
		return nil
	}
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
	if m.GetType() == pb.MsgHeartbeatResp {
		r.recordUnapplied(m)
	}
	if m.GetType() == pb.MsgHeartbeat && r.rn.BasicStatus().Lead == m.GetFrom() {
		r.leaderTruncateBound = m.GetIndex()
	}
	return nil
}

// active reports whether a replica has sent a message within the last election timeout.
func (r *Replica) active(id uint64) bool {
	at, heard := r.lastHeard[id]
	return heard && r.ticks-at <= r.electionTicks()
}

// Tick counts n ticks, but at most a fifth of an election timeout per call: a stalled process could
// not receive heartbeats during the stall.
func (r *Replica) Tick(n int) { r.tick(min(n, r.cfg.maxTicks())) }

// CanDeferTicks reports whether the next ticks may be deferred and counted later. That holds for a
// follower that has just heard from its leader, and for a leader without delayed appends.
func (r *Replica) CanDeferTicks() bool {
	switch {
	case r.leadership.Leads:
		return len(r.delayedAppends) == 0
	case r.leadership.Leader == 0:
		return false
	}
	at, heard := r.lastHeard[uint64(r.leadership.Leader)]
	return heard && at == r.ticks
}

// TickDeferred counts n deferred ticks. Call it before stepping the input that arrived meanwhile.
// It never counts enough ticks to start an election, because that input may include a heartbeat.
func (r *Replica) TickDeferred(n int) { r.tick(min(n, max(0, r.cfg.ElectionTicks-2))) }

func (r *Replica) tick(n int) {
	if r.heldAtStart {
		return
	}
	for range n {
		r.ticks++
		r.markCommit()
		r.maybeJumpTerm(nil)
		r.tickRaft()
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
	r.jumpTerm()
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

// LastDiskError returns the last disk error. Raft's panic keeps only its text.
func (r *Replica) LastDiskError() error { return r.log.lastDiskError }

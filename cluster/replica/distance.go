package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/distance"
	"github.com/waystation/waystation/storage"
)

// Raft's election timeout is fixed when a replica starts, and suits a local network. If voters are far apart, the
// replica extends the timeout by passing only some of its ticks to raft:
//
//   - A follower passes no ticks. When its leader has been silent for the extended timeout, the follower takes turns
//     with the other voters to campaign, as after ReportExit. Without turns, raft's random timeouts would often split
//     the vote, because they differ by little more than a round trip.
//   - A leader or candidate passes ElectionTicks ticks in each extended timeout. This delays the quorum check, the
//     timeout of a leadership transfer, and the next campaign. A leader still sends heartbeats every HeartbeatTicks.

// SetRoundTrip sets the round-trip time to the farthest other voter. The second argument is the interval between two ticks.
func (r *Replica) SetRoundTrip(roundTrip, tick time.Duration) {
	r.extraTicks = uint64((distance.Allow(0, roundTrip) + tick/2) / tick)
}

// electionTicks returns the election timeout in ticks, including the extension for far voters.
func (r *Replica) electionTicks() uint64 { return uint64(r.cfg.ElectionTicks) + r.extraTicks }

// tickRaft advances raft's timers by one of the replica's ticks.
func (r *Replica) tickRaft() {
	if r.extraTicks == 0 {
		r.rn.Tick()
		return
	}
	switch s := r.rn.BasicStatus(); {
	case s.RaftState == raft.StateLeader:
		r.tickSlowly()
		r.keepHeartbeatPace()
	case s.Lead != 0:
		if r.ticks-r.leaderHeardAt >= r.electionTicks() {
			r.startFastElection(storage.ReplicaID(s.Lead))
		}
	case r.fastElection == nil:
		r.tickSlowly()
	}
}

func (r *Replica) tickSlowly() {
	if r.tickCredit += uint64(r.cfg.ElectionTicks); r.tickCredit >= r.electionTicks() {
		r.tickCredit %= r.electionTicks()
		r.rn.Tick()
	}
}

func (r *Replica) keepHeartbeatPace() {
	if r.ticks%uint64(r.cfg.HeartbeatTicks) == 0 {
		// Make raft send heartbeats. It accepts this message only from a local sender, and ignores it if the replica no longer leads.
		_ = r.rn.Step(&pb.Message{Type: pb.MsgBeat.Enum(), From: new(raft.LocalAppendThread)})
	}
}

// joinElection lets this replica give up on its leader up to two round trips early, if another voter is already
// campaigning. Otherwise this replica would refuse its vote, because the voters' timeouts expire at different times.
func (r *Replica) joinElection(m *pb.Message) {
	if m.GetType() != pb.MsgPreVote || r.extraTicks == 0 || r.ticks-r.leaderHeardAt < r.electionTicks()-r.extraTicks/2 {
		return
	}
	if s := r.rn.BasicStatus(); s.Lead != 0 && s.RaftState != raft.StateLeader {
		r.startFastElection(storage.ReplicaID(s.Lead))
	}
}

// giveWay keeps far voters from splitting the vote, and reports whether m must be dropped. Voters take turns to campaign, but the
// turns overlap if the voters noticed the leader's loss at different times. A voter therefore pauses its turns when it receives a
// pre-vote request that it could grant. If two voters request pre-votes at once, the voter with the higher id abandons its
// campaign. Voters never yield to a former leader that fell silent, because that leader may be unable to receive their answers.
func (r *Replica) giveWay(m *pb.Message) bool {
	h := r.fastElection
	if h == nil || r.extraTicks == 0 {
		return false
	}
	mayBeDeaf := m.GetFrom() == h.formerLeader && !h.exited
	if m.GetType() == pb.MsgPreVote && !mayBeDeaf && m.GetTerm() > r.hardState.Term && r.candidateHas(m, r.log.written) {
		h.pausedUntil = max(h.pausedUntil, r.ticks+r.extraTicks)
		h.yielded = h.yielded || m.GetFrom() < uint64(r.cfg.ID)
	}
	return h.yielded && m.GetType() == pb.MsgPreVoteResp && !m.GetReject()
}

// markLeaderHeard records the current tick if m has a type that only a leader sends. Other types do not count,
// because a leader that has stepped down still sends vote requests.
func (r *Replica) markLeaderHeard(m *pb.Message) {
	t := m.GetType()
	if (t == pb.MsgHeartbeat || t == pb.MsgApp || t == pb.MsgSnap) && m.GetTerm() >= r.hardState.Term {
		r.leaderHeardAt = r.ticks
	}
}

package replica

import (
	"slices"

	"github.com/waystation/waystation/storage"
)

// fastElection is the state of a voter after it has learned that its leader is gone. The voter then campaigns without waiting for raft's election timeout.
type fastElection struct {
	formerLeader uint64
	exited       bool   // true if the former leader has exited, false if it is only silent
	since        uint64 // the tick at which the election began
	turnTicks    uint64 // the length of a turn in the first round
	term         uint64 // the last term seen
	pausedUntil  uint64 // the tick until which this replica lets another candidate finish its campaign
	yielded      bool   // true if this replica has abandoned its pre-vote in favour of another voter
	turn, voters uint64 // this replica's turn, and the number of remaining voters
}

// ReportExit reports that the process of replica id has certainly ended; it is not merely
// unreachable. If id was the leader, this replica forgets it, so that it can grant its vote at
// once. A voter also campaigns within a few ticks. The remaining voters take turns, because one of
// them may lack committed entries or be notified later than the others.
//
// A false report is harmless: replicas that still hear the leader grant no vote, and this replica
// follows the leader again after a later heartbeat.
func (r *Replica) ReportExit(id storage.ReplicaID) {
	if id == 0 || id == r.cfg.ID || r.leadership.Leader != id {
		return
	}
	if h := r.startFastElection(id); h != nil {
		h.exited = true
	}
}

// startFastElection makes raft forget the given leader, and starts a fast election. It returns nil if this replica is not a voter.
func (r *Replica) startFastElection(id storage.ReplicaID) *fastElection {
	_ = r.rn.ForgetLeader() // fails only with lease-based reads, which are off
	left := slices.DeleteFunc(slices.Clone(r.conf.Voters), func(v storage.ReplicaID) bool { return v == id })
	slices.Sort(left)
	at := slices.Index(left, r.cfg.ID)
	if at < 0 {
		return nil
	}
	// The order of turns depends on the group, so that one node does not take over all leaderships
	// of the ended node.
	n := uint64(len(left))
	r.fastElection = &fastElection{
		formerLeader: uint64(id), since: r.ticks, term: r.rn.BasicStatus().GetTerm(),
		turnTicks: 2 + r.extraTicks/2, turn: (uint64(at) + uint64(r.cfg.Group)) % n, voters: n,
	}
	return r.fastElection
}

// lateMessageTicks is how long messages that the ended leader had already sent may still arrive.
const lateMessageTicks = 2

// tickFastElection starts a campaign whenever it is this replica's turn. It stops once there is a leader, or after about two rounds.
func (r *Replica) tickFastElection() {
	h := r.fastElection
	if h == nil {
		return
	}
	s, waited := r.rn.BasicStatus(), r.ticks-h.since
	if h.exited && s.Lead == h.formerLeader && waited <= lateMessageTicks {
		_ = r.rn.ForgetLeader()
		s = r.rn.BasicStatus()
	}
	if s.GetTerm() != h.term {
		// Pause, because a far candidate needs a round trip and two fsyncs to win, and a new campaign would interrupt that candidate.
		h.term, h.pausedUntil = s.GetTerm(), r.ticks+2*r.extraTicks
	}
	switch {
	case s.Lead == 0 && r.ticks < h.pausedUntil:
		h.since++
	case s.Lead != 0 || waited > uint64(r.cfg.ElectionTicks)+4*r.extraTicks:
		r.fastElection = nil
	case h.isTurn(waited):
		h.yielded = false
		_ = r.rn.Campaign() // fails while a configuration change is unapplied
	}
}

// isTurn reports whether this replica campaigns after the given number of ticks. Voters take turns, because
// simultaneous candidates split the vote. A turn lasts two ticks plus two round trips. Its length doubles in each
// further round, in case messages or disks are slower than that.
func (h *fastElection) isTurn(waited uint64) bool {
	length := h.turnTicks
	for waited >= length*h.voters {
		waited -= length * h.voters
		length *= 2
	}
	return waited == length*h.turn+1
}

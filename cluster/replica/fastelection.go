package replica

import (
	"slices"

	"github.com/waystation/waystation/storage"
)

// fastElection is a voter whose leader is gone, and who is to take its place before an
// election timeout has passed.
type fastElection struct {
	exitedLeader uint64
	since        uint64 // ticks
	rank, voters uint64 // which of how many voters are left it is
}

// Gone says that the process of replica id has ended, and not only that nobody
// hears it. If it led, this replica forgets it, so that it gives its vote at once,
// and campaigns within a few ticks, if it votes. The voters that are left do that in
// turn: one may lack what was committed, or be told later than the others. Nothing
// is lost if it was a mistake: who still hears a leader gives no vote, and the
// leader's next heartbeat is believed.
func (r *Replica) Gone(id storage.ReplicaID) {
	if id == 0 || id == r.cfg.ID || r.leadership.Leader != id {
		return
	}
	_ = r.rn.ForgetLeader() // errs only where reads rely on leases
	left := slices.DeleteFunc(slices.Clone(r.conf.Voters), func(v storage.ReplicaID) bool { return v == id })
	slices.Sort(left)
	at := slices.Index(left, r.cfg.ID)
	if at < 0 {
		return
	}
	// Whose turn it is first differs from group to group, so that one node does not
	// get all that another one led.
	n := uint64(len(left))
	r.fastElection = &fastElection{exitedLeader: uint64(id), since: r.ticks, rank: (uint64(at) + uint64(r.cfg.Group)) % n, voters: n}
}

// lateMessageTicks is for how many ticks the last words of who is gone may still come in.
const lateMessageTicks = 2

// tickFastElection campaigns when it is this replica's turn, until there is a leader, or an
// election timeout has passed.
func (r *Replica) tickFastElection() {
	h := r.fastElection
	if h == nil {
		return
	}
	s, waited := r.rn.BasicStatus(), r.ticks-h.since
	if s.Lead == h.exitedLeader && waited <= lateMessageTicks {
		_ = r.rn.ForgetLeader()
		s = r.rn.BasicStatus()
	}
	switch {
	case s.Lead != 0 || waited > uint64(r.cfg.ElectionTicks):
		r.fastElection = nil
	case h.isTurn(waited):
		_ = r.rn.Campaign() // it cannot as long as a change of voters is not applied
	}
}

// isTurn says whether a replica campaigns after that many ticks. Each is given two
// ticks, then four, and so on: candidates that stood at once have split the votes
// and wait for good, and where messages or disks take longer than a isTurn, they do
// so again.
func (h *fastElection) isTurn(waited uint64) bool {
	length := uint64(2)
	for waited >= length*h.voters {
		waited -= length * h.voters
		length *= 2
	}
	return waited == length*h.rank+1
}

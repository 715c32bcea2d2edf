package replica

import (
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestTermJumpsOnceAndOnlyUpwards(t *testing.T) {
	one := []storage.ReplicaID{1}
	for name, c := range map[string]struct {
		change func(*Config)
		heard  uint64 // the term of an earlier response
		want   uint64
	}{
		"a term beyond the start time": {func(c *Config) { c.Start.HardState.Term = 5*termJump + 1 }, 0, 6 * termJump},
		"a higher term was heard of":   {func(*Config) {}, 3*termJump + 1, 3*termJump + 1},
		"an outgoing voter":            {func(c *Config) { c.Start.Conf = Conf{Voters: one, Outgoing: []storage.ReplicaID{1, 2}} }, 0, 3 * termJump},
		"a learner":                    {func(c *Config) { c.Start.Conf = Conf{Voters: one, Learners: []storage.ReplicaID{2}} }, 0, 3 * termJump},
		"alone":                        {func(c *Config) { c.Start.Conf, c.Start.Applied, c.Start.HardState.Commit = SoleVoter(1), 10, 10 }, 0, 9},
		"the highest id":               {func(c *Config) { c.ID = 3 }, 0, 3 * termJump},
		"never held":                   {func(c *Config) { c.HoldAtStart = false }, 0, 9},
	} {
		r := restarted(t, func(cfg *Config) { cfg.HoldAtStart, cfg.StartedAt = true, 3; c.change(cfg) })
		r.EndStartupHold()
		if c.heard != 0 {
			testkit.Prints(t, "response", "<nil>", r.Step(messageTo(r, pb.MsgHeartbeatResp, 2, c.heard, 0, 0)))
		}
		_ = r.Step(messageTo(r, pb.MsgPreVote, 2, 10, 10, 8))
		testkit.Prints(t, name+": term, untrusted", fmt.Sprint(c.want, " false"), r.rn.BasicStatus().GetTerm(), r.termUntrusted)
	}
}

// The group started with a single replica, and its unapplied entries add a second replica.
func TestTermJumpWaitsForALeaderFirst(t *testing.T) {
	for _, campaigned := range []bool{false, true} {
		r := restarted(t, func(c *Config) { c.HoldAtStart, c.Start.Conf = true, SoleVoter(1) })
		if campaigned {
			testkit.Prints(t, "campaign", "<nil>", r.Campaign())
		}
		r.Applied(&ApplyJob{Entries: []storage.Entry{changeEntryOf(t, 10, "l2")}})
		r.TickDeferred(7)
		testkit.Prints(t, "at first", "9", r.rn.BasicStatus().GetTerm())
		r.Tick(1)
		testkit.Prints(t, "before the election timeout", fmt.Sprint(termJump), r.rn.BasicStatus().GetTerm())
	}
}

// A restarted node that is far from its leader, or disconnected from it, must not raise its term, because that would depose the leader.
func TestTermJumpsOnlyWhenAnotherVoterHasNoLeaderEither(t *testing.T) {
	r := restarted(t, func(c *Config) { c.HoldAtStart = true })
	r.EndStartupHold()
	for range 100 {
		r.Tick(1)
	}
	testkit.Prints(t, "after a long silence", "9", r.rn.BasicStatus().GetTerm())
	testkit.Prints(t, "after a granted pre-vote", fmt.Sprint("<nil> ", termJump), r.Step(messageTo(r, pb.MsgPreVoteResp, 2, 10, 0, 0)), r.rn.BasicStatus().GetTerm())
}

func TestReplicaThatFollowsALeaderKeepsItsTermWhenAskedForAVote(t *testing.T) {
	r := restarted(t, func(c *Config) { c.HoldAtStart = true })
	r.EndStartupHold()
	testkit.Prints(t, "messages", "<nil> <nil>", r.Step(messageTo(r, pb.MsgHeartbeat, 2, 9, 0, 0)), r.Step(messageTo(r, pb.MsgPreVote, 3, 10, 10, 8)))
	testkit.Prints(t, "term, leader", "9 2", r.rn.BasicStatus().GetTerm(), r.rn.BasicStatus().Lead)
}

func TestCampaignBeforeTheTimeoutJumpsTheTermFirst(t *testing.T) {
	r := restarted(t, func(c *Config) { c.HoldAtStart = true })
	r.EndStartupHold()
	r.Tick(2)
	testkit.Prints(t, "campaign, term", fmt.Sprint("<nil> ", termJump), r.Campaign(), r.rn.BasicStatus().GetTerm())
}

func TestCommittedButUnappliedEntriesMayAddReplicasToo(t *testing.T) {
	r := restarted(t, func(c *Config) { c.HoldAtStart, c.Start.Conf, c.Start.HardState.Commit = true, SoleVoter(1), 10 })
	testkit.Prints(t, "held, untrusted", "false true", r.Held(), r.termUntrusted)
}

package replica

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

func TestUncommittedBytesAreLimited(t *testing.T) {
	g := &fetchRig{t: t, disk: &fakeLog{entries: map[uint64]storage.Entry{}}, applied: 10}
	g.Replica = restarted(t, func(c *Config) {
		c.MaxUncommittedBytes, c.Start.Applied, c.Start.HardState.Commit, c.Start.Conf = 100, 10, 10, SoleVoter(1)
	})
	equal(t, "before the election", ErrNotLeader.Error(), g.Propose(9, nil))
	g.must(g.Campaign())
	g.drain()
	equal(t, "60, 40 and 1 byte", "<nil> <nil> proposal dropped", g.Propose(10, make([]byte, 60)), g.Propose(10, make([]byte, 40)), g.Propose(10, make([]byte, 1)))
}

func TestFollowerForwardsNoProposalAndLogsNothing(t *testing.T) {
	r := three(t).nodes[2].core
	equal(t, "raft's answer, logger", "true true", errors.Is(r.rn.Propose(nil), raft.ErrProposalDropped), r.cfg.Logger == discardLogger{})
}

func TestWhoMayDeferTicks(t *testing.T) {
	leader, unheard := three(t).nodes[1].core, restarted(t, nil)
	unheard.leadership.Leader = 2
	equal(t, "a leader, a follower that has heard nothing", "true false", leader.CanDeferTicks(), unheard.CanDeferTicks())
}

func TestStatusSaysWhoIsAlone(t *testing.T) {
	one := []storage.ReplicaID{1}
	for want, conf := range map[string]Conf{
		"true true 9": SoleVoter(1), "true false 0": {Voters: one, Learners: []storage.ReplicaID{2}}, "false false 0": {Voters: []storage.ReplicaID{2}, Learners: one},
	} {
		r := restarted(t, func(c *Config) { c.Start.Conf = conf })
		job, _, _ := r.Truncate(9, 0)
		equal(t, "sole voter, alone, truncates without a leader", want, r.Status().SoleVoter, r.Status().Alone, job.To.Index)
	}
}

func TestSuccessorIsTheVoterWithTheLongestLog(t *testing.T) {
	r := three(t).nodes[1].core
	equal(t, "proposed, acknowledged", "<nil> <nil>", r.Propose(6, []byte("a")), r.Step(messageTo(r, pb.MsgAppResp, 2, 6, 7, 0)))
	equal(t, "the first is ahead", "2", r.Successor())
	r.Applied(&ApplyJob{Entries: []storage.Entry{changeEntryOf(t, 7, "l2")}})
	equal(t, "it has become a learner", "3", r.Successor())
}

func TestCandidateIsComparedByTermAndThenByIndex(t *testing.T) {
	r := restarted(t, nil)
	has := func(index, term uint64) bool { return r.candidateHas(messageTo(r, pb.MsgVote, 2, 10, index, term), 9) }
	equal(t, "has entry 9 of term 7", "true true false false", has(8, 8), has(9, 7), has(8, 7), has(12, 6))
}

func TestVoteCheckIsNotRelaxedInDoubt(t *testing.T) {
	for name, change := range map[string]func(*Replica){
		"no configuration": func(r *Replica) { r.conf = &Conf{} },
		"a pending Ready":  func(r *Replica) { _ = r.rn.Step(messageTo(r, pb.MsgHeartbeat, 2, 9, 0, 0)) },
		"unapplied entries": func(r *Replica) {
			m := messageTo(r, pb.MsgApp, 2, 9, 10, 8)
			m.Commit, m.Entries = new(uint64(10)), toRaft(entriesOf(11, 9))
			_ = r.Step(m)
			for ok := true; ok; {
				var jobs Jobs
				if jobs, ok = r.Ready(); len(jobs.Fetch) > 0 {
					_ = r.Fetched(jobs.Fetch[0], entriesOf(10, 8), nil)
				}
			}
		},
	} {
		r := restarted(t, func(c *Config) { c.Start.Conf = SoleVoter(2) })
		r.Ready()
		change(r)
		index := r.rn.BasicStatus().GetCommit()
		term, _ := r.log.Term(index)
		m := messageTo(r, pb.MsgVote, 2, 10, index, term)
		r.relaxVoteCheck(m)
		equal(t, name, fmt.Sprint(index, term), m.GetIndex(), m.GetLogTerm())
	}
}

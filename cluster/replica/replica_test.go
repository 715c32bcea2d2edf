package replica

import (
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestUncommittedBytesAreLimited(t *testing.T) {
	g := &fetchRig{t: t, disk: &fakeLog{entries: map[uint64]storage.Entry{}}, applied: 10}
	g.Replica = restarted(t, func(c *Config) {
		c.MaxUncommittedBytes, c.Start.Applied, c.Start.HardState.Commit, c.Start.Conf = 100, 10, 10, SoleVoter(1)
	})
	testkit.Prints(t, "before the election", ErrNotLeader.Error(), g.Propose(9, nil))
	g.must(g.Campaign())
	g.drain()
	testkit.Prints(t, "60, 40 and 1 byte", "<nil> <nil> proposal dropped", g.Propose(10, make([]byte, 60)), g.Propose(10, make([]byte, 40)), g.Propose(10, make([]byte, 1)))
}

func TestStatusSaysWhoIsAlone(t *testing.T) {
	one := []storage.ReplicaID{1}
	for want, conf := range map[string]Conf{
		"true true 9": SoleVoter(1), "true false 0": {Voters: one, Learners: []storage.ReplicaID{2}}, "false false 0": {Voters: []storage.ReplicaID{2}, Learners: one},
	} {
		r := restarted(t, func(c *Config) { c.Start.Conf = conf })
		job, _, _ := r.Truncate(9, 0)
		testkit.Prints(t, "sole voter, alone, truncates without a leader", want, r.Status().SoleVoter, r.Status().Alone, job.To.Index)
	}
}

func TestSuccessorIsTheVoterWithTheLongestLog(t *testing.T) {
	r := three(t).nodes[1].core
	testkit.Prints(t, "proposed, acknowledged", "<nil> <nil>", r.Propose(6, []byte("a")), r.Step(messageTo(r, pb.MsgAppResp, 2, 6, 7, 0)))
	testkit.Prints(t, "the first is ahead", "2", r.Successor())
	r.Applied(&ApplyJob{Entries: []storage.Entry{changeEntryOf(t, 7, "l2")}})
	testkit.Prints(t, "it has become a learner", "3", r.Successor())
}

func TestVoteCheckIsNotRelaxedInDoubt(t *testing.T) {
	for name, change := range map[string]func(*Replica){
		"no configuration": func(r *Replica) { r.conf = &Conf{} },
		"a pending Ready":  func(r *Replica) { _ = r.rn.Step(messageTo(r, pb.MsgHeartbeat, 2, 9, 0, 0)) },
		"unapplied entries": func(r *Replica) {
			m := messageTo(r, pb.MsgApp, 2, 9, 10, 8)
			m.Commit, m.Entries = new(uint64(10)), RaftEntries(entriesOf(11, 9))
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
		testkit.Prints(t, name, fmt.Sprint(index, term), m.GetIndex(), m.GetLogTerm())
	}
}

func TestLeaderProposesOnlyInItsOwnTerm(t *testing.T) {
	r := three(t).nodes[1].core
	for _, term := range []uint64{5, 7} {
		testkit.Prints(t, fmt.Sprint("refused in term ", term), "true true",
			errors.Is(r.Propose(term, nil), ErrNotLeader), errors.Is(r.ProposeConf(term, changeOf(t, "l4")), ErrNotLeader))
	}
}

func TestMessageForAnotherReplicaChangesNothing(t *testing.T) {
	r := restarted(t, func(c *Config) { c.ID = 2 })
	for _, to := range []uint64{1, 4} {
		m := messageTo(r, pb.MsgHeartbeat, 3, 10, 0, 0)
		m.To = &to
		testkit.Prints(t, "refused, term, the sender is active", "true 9 false", errors.Is(r.Step(m), ErrMisdirected), r.rn.BasicStatus().GetTerm(), r.active(3))
	}
}

// Entry 7 is applied, 9 is committed, and 10 is the last one.
func TestCommittedEntriesAreNotTakenForAppliedOnes(t *testing.T) {
	r := restarted(t, func(c *Config) { c.Start.Applied = 7 })
	testkit.Prints(t, "snapshot", "{7 6}", InstallOf(r.snapshot()).To)
	m := messageTo(r, pb.MsgSnap, 2, 12, 0, 0)
	m.Snapshot = SnapshotOf(storage.LogPosition{Index: 20, Term: 11}, r.Conf(), Terms{{6, 6}, {7, 8}, {11, 9}})
	testkit.Prints(t, "a snapshot with another entry 9", "{9 false 9 10 2 12}", contradiction(r.StepSnapshot(m)))
	m = messageTo(r, pb.MsgApp, 3, 13, 8, 7)
	m.Entries = RaftEntries(entriesOf(9, 11))
	testkit.Prints(t, "an append with another entry 9", "{9 false 9 10 3 13}", contradiction(r.Step(m)))
	job, _, err := r.Truncate(10, 10)
	status := r.Status()
	testkit.Prints(t, "truncation, committed terms", "{7 6} <nil> [{5 5} {6 6} {7 8}]", job.To, err, status.CommittedTerms())
}

package replica

import (
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func messageTo(r *Replica, typ pb.MessageType, from, term, index, logTerm uint64) *pb.Message {
	return &pb.Message{Type: &typ, To: new(uint64(r.cfg.ID)), From: &from, Term: &term, Index: &index, LogTerm: &logTerm}
}

// restarted is replica 1 of three in term 9. Its entries 6 to 10 are of the terms 6, 6, 7, 7, 8; 9 is committed and applied.
func restarted(t *testing.T, change func(*Config)) *Replica {
	t.Helper()
	d := &fakeLog{entries: map[uint64]storage.Entry{}, truncated: InitialPosition()}
	d.write(&AppendJob{Entries: entriesOf(6, 6, 6, 7, 7, 8)})
	c := quietConfig()
	c.ID, c.Log, c.Cache = 1, d, entrycache.New(1<<20)
	c.Start = Start{
		Truncated: d.truncated, Last: d.last(), Applied: 9, HardState: storage.HardState{Term: 9, Commit: 9},
		Conf: Conf{Voters: []storage.ReplicaID{1, 2, 3}}, Terms: Terms{{5, 5}, {6, 6}, {7, 8}, {8, 10}},
	}
	if change != nil {
		change(&c)
	}
	r, err := New(c)
	testkit.NoError(t, err)
	return r
}

func TestOnlyPromisesAreRemembered(t *testing.T) {
	r := restarted(t, func(c *Config) { c.Acked = []Acked{{2, 8, 20}, {4, 8, 1}} })
	shown := r.Status().Acked
	r.recordAcked(messageTo(r, pb.MsgAppResp, 3, 9, 7, 0)) // not the leader
	r.leadership.Leads = true
	rejected := messageTo(r, pb.MsgAppResp, 3, 9, 7, 0)
	rejected.Reject = new(true)
	for _, m := range []*pb.Message{
		rejected, messageTo(r, pb.MsgAppResp, 3, 8, 7, 0), messageTo(r, pb.MsgAppResp, 3, 10, 7, 0),
		messageTo(r, pb.MsgHeartbeat, 3, 8, 0, 7), messageTo(r, pb.MsgHeartbeat, 3, 9, 7, 0), messageTo(r, pb.MsgVote, 3, 9, 7, 7),
	} {
		r.recordAcked(m)
	}
	testkit.Prints(t, "without promises", "[{2 8 20}]", r.Status().Acked)
	r.recordAcked(messageTo(r, pb.MsgAppResp, 2, 9, 7, 0))
	r.recordAcked(messageTo(r, pb.MsgAppResp, 2, 9, 6, 0))
	r.recordAcked(messageTo(r, pb.MsgHeartbeat, 3, 9, 0, 8))
	testkit.Prints(t, "now, and as shown before", "[{2 9 7} {3 9 8}] [{2 8 20}]", r.Status().Acked, shown)
}

func TestHeldReplicaWaitsAndLeaps(t *testing.T) {
	r := restarted(t, func(c *Config) { c.HoldAtStart, c.StartedAt = true, 3 })
	for a, want := range map[Acked]string{{1, 9, 10}: "false", {1, 9, 11}: "true", {1, 8, 99}: "false", {1, 10, 1}: "true", {2, 10, 99}: "false"} {
		testkit.Prints(t, fmt.Sprint("rolled back behind ", a), want, errors.Is(r.CheckAcked(a), ErrRolledBack))
	}
	r.Tick(1)
	testkit.Prints(t, "held", "0 true true", r.ticks, errors.Is(r.Campaign(), errHeld), errors.Is(r.Step(messageTo(r, pb.MsgHeartbeat, 2, 9, 0, 0)), errHeld))
	r.EndStartupHold()
	r.TickDeferred(7)
	r.EndStartupHold()
	testkit.Prints(t, "admitted", "<nil> 9", r.CheckAcked(Acked{1, 10, 1}), r.rn.BasicStatus().GetTerm())
	testkit.Prints(t, "term before its election", "<nil> 3145728", r.Campaign(), r.rn.BasicStatus().GetTerm())
	for typ, want := range map[pb.MessageType]string{pb.MsgHeartbeat: "9", pb.MsgPreVote: "1048576", pb.MsgVote: "1048576", pb.MsgHup: "1048576"} {
		r := restarted(t, func(c *Config) { c.HoldAtStart = true })
		r.EndStartupHold()
		if typ == pb.MsgHup {
			r.Campaign()
		} else {
			r.Step(messageTo(r, typ, 2, 9, 0, 0))
		}
		r.Tick(1)
		testkit.Prints(t, "term after "+typ.String(), want+" false", r.rn.BasicStatus().GetTerm(), r.termUntrusted)
	}
	r = restarted(t, func(c *Config) { c.HoldAtStart, c.Start.Conf = true, SoleVoter(1) })
	r.TickDeferred(8)
	testkit.Prints(t, "alone, with entries that may add others", "false true", r.Held(), r.termUntrusted)
	r = restarted(t, func(c *Config) { c.HoldAtStart, c.Start.Fresh = true, true })
	testkit.Prints(t, "new", "false false", r.Held(), r.termUntrusted)
	r = restarted(t, func(c *Config) {
		c.HoldAtStart, c.Start.Conf = true, Conf{Voters: []storage.ReplicaID{1}, Learners: []storage.ReplicaID{2}}
	})
	r.EndStartupHold()
	testkit.Prints(t, "an admitted sole voter", "StatePreCandidate", r.rn.BasicStatus().RaftState)
}

func TestFollowerTrustsOnlyItsLeader(t *testing.T) {
	r := restarted(t, nil)
	testkit.Prints(t, "calm without a leader", "false", r.CanDeferTicks())
	beat := func(from, term, bound, commit uint64) error {
		m := messageTo(r, pb.MsgHeartbeat, from, term, bound, 0)
		m.Commit = &commit
		return r.Step(m)
	}
	testkit.Prints(t, "heartbeats", "<nil> <nil> true", beat(2, 9, 7, 10), beat(3, 8, 9, 99), errors.Is(beat(2, 9, 9, 11), ErrRolledBack))
	r.Ready()
	job := r.CommitJob()
	testkit.Prints(t, "the commit index is written once", "10 true true", job.HardState.Commit, job.Sync, r.CommitJob() == nil)
	for _, c := range []struct {
		upTo, floor uint64
		want        string
	}{{8, 0, "7 6 true"}, {8, 0, "0 0 false"}, {1, 99, "8 7 true"}, {99, 99, "9 7 true"}} {
		job, ok, _ := r.Truncate(c.upTo, c.floor)
		testkit.Prints(t, "truncation", c.want, job.To.Index, job.To.Term, ok)
	}
	r.ReportExit(3)
	testkit.Prints(t, "calm, leader", "true 2", r.CanDeferTicks(), r.rn.BasicStatus().Lead)
	r.TickDeferred(99)
	testkit.Prints(t, "late ticks", "8 false", r.ticks, r.CanDeferTicks())
	testkit.Prints(t, "snapshot without data", "true", errors.Is(r.Step(messageTo(r, pb.MsgSnap, 2, 9, 0, 0)), ErrSnapshot))
	testkit.Prints(t, "for another replica", "true", errors.Is(r.Step(&pb.Message{To: new(uint64(4))}), ErrMisdirected))
}

func contradiction(err error) string {
	if c, ok := errors.AsType[*DivergenceError](err); ok {
		return fmt.Sprint(*c)
	}
	return "none"
}

func TestRefusalsAreCountedInARow(t *testing.T) {
	r := restarted(t, nil)
	step := func(index, term uint64, terms ...uint64) string {
		m := messageTo(r, pb.MsgApp, 2, 11, index, term)
		m.Entries = RaftEntries(entriesOf(index+1, terms...))
		return contradiction(r.checkDivergence(m))
	}
	for range 2 {
		testkit.Prints(t, "an uncommitted entry differs", "none", step(9, 7, 11))
		for range maxRejections {
			testkit.Prints(t, "refused", "none", step(9, 6))
		}
	}
	m := r.outbox[0]
	testkit.Prints(t, "refusal", "2 1 11 9 true 7 6", m.GetTo(), m.GetFrom(), m.GetTerm(), m.GetIndex(), m.GetReject(), m.GetRejectHint(), m.GetLogTerm())
	testkit.Prints(t, "one too many", "{6 true 9 10 2 11}", step(9, 6))
	testkit.Prints(t, "the last committed entry differs", "{9 false 9 10 2 11}", step(7, 6, 7, 11))
	testkit.Prints(t, "the first entry differs", "{6 false 9 10 2 11}", step(5, 5, 11))
	testkit.Prints(t, "outside the committed log", "none none", step(10, 11), step(4, 1))
	testkit.Prints(t, "at the truncation", "{6 true 9 10 2 11}", step(5, 4))
}

func TestCompareWithAgreedTerms(t *testing.T) {
	for _, own := range []Terms{{{5, 5}, {6, 6}, {7, 8}, {8, 10}}, {{8, 10}}} {
		r := restarted(t, func(c *Config) { c.Start.Terms = own })
		for _, c := range []struct {
			to    uint64
			terms Terms
			want  string
		}{
			{20, nil, "none"},
			{20, Terms{{6, 6}, {7, 8}, {11, 10}}, "none"},
			{20, Terms{{6, 6}, {7, 8}, {11, 9}}, "{9 false 9 10 2 11}"},
			{7, Terms{{6, 6}}, "none"},
			{8, Terms{{6, 6}}, "{8 false 9 10 2 11}"},
			{20, Terms{{11, 8}}, "{6 true 9 10 2 11}"},
			{20, Terms{{7, 15}}, "none"},
			{20, Terms{{6, 15}}, "{6 true 9 10 2 11}"},
			{5, Terms{{4, 2}}, "{6 true 9 10 2 11}"},
		} {
			testkit.Prints(t, fmt.Sprint(own, c), c.want, contradiction(r.CompareCommitted(CommittedLog{To: c.to, Terms: c.terms, Reporter: 2, Term: 11})))
		}
	}
	s := restarted(t, nil).Status()
	testkit.Prints(t, "agreed terms", "[{5 5} {6 6} {7 8}]", s.CommittedTerms())
}

func TestFormerVoterJudgesByCommittedEntries(t *testing.T) {
	for name, c := range map[string]struct {
		index, term uint64
		change      func(*Config)
		want        string
	}{
		"has the committed": {9, 7, func(*Config) {}, "10 8"},
		"lacks one":         {8, 7, func(*Config) {}, "8 7"},
		"older term":        {12, 6, func(*Config) {}, "12 6"},
		"has more":          {12, 8, func(*Config) {}, "12 8"},
		"still votes":       {9, 7, func(c *Config) { c.Start.Conf.Outgoing = []storage.ReplicaID{1} }, "9 7"},
		"not all applied":   {9, 7, func(c *Config) { c.Start.Applied = 8 }, "9 7"},
		"a change follows":  {9, 7, func(c *Config) { c.Log.(*fakeLog).entries[10] = storage.Entry{Index: 10, Term: 8, Type: 2} }, "9 7"},
	} {
		r := restarted(t, func(cfg *Config) { cfg.Start.Conf = SoleVoter(2); c.change(cfg) })
		r.Ready()
		for _, typ := range []pb.MessageType{pb.MsgVote, pb.MsgPreVote} {
			m := messageTo(r, typ, 2, 10, c.index, c.term)
			r.relaxVoteCheck(m)
			testkit.Prints(t, name, c.want, m.GetIndex(), m.GetLogTerm())
		}
	}
}

func TestVoteAndCommittedChangeAreSynced(t *testing.T) {
	r := restarted(t, nil)
	r.Step(messageTo(r, pb.MsgVote, 2, 9, 10, 8))
	jobs, _ := r.Ready()
	testkit.Prints(t, "a vote in a known term", "true 2 0", jobs.Append.Sync, jobs.Append.HardState.Vote, len(jobs.Send))
	for _, job := range []*AppendJob{nil, {}} {
		r.hardStateDirty = true
		jobs := Jobs{Append: job, Apply: &ApplyJob{Entries: []storage.Entry{{}, {Type: 2}}}}
		r.syncCommitOfConfChange(&jobs)
		testkit.Prints(t, "a committed change", "true 9 false", jobs.Append.Sync, jobs.Append.HardState.Commit, r.hardStateDirty)
	}
}

func TestRedoneInstallKeepsOnlyACurrentVote(t *testing.T) {
	for term, want := range map[uint64]string{6: "7 0 20", 7: "7 2 20", 8: "8 2 20"} {
		s, err := Reconcile(1, StoredState{
			Recorded: true, Replica: 1, Applied: 20, InstallMarker: storage.LogPosition{Index: 20, Term: 7}, HardState: storage.HardState{Term: term, Vote: 2},
		})
		testkit.Prints(t, "hard state", want+" true false <nil>", s.HardState.Term, s.HardState.Vote, s.HardState.Commit, s.RedoInstallLog, s.DropInstallMarker, err)
	}
	for _, f := range []StoredState{{Applied: 1}, {HardState: storage.HardState{Vote: 1}}, {Last: storage.LogPosition{Index: 1}}, {Recorded: true, Replica: 1}, {Recorded: true, Replica: 2, Conf: []byte{0xff}}} {
		_, err := Reconcile(2, f)
		testkit.Prints(t, fmt.Sprintf("%+v is quarantined", f), "true", errors.Is(err, ErrQuarantined))
	}
}

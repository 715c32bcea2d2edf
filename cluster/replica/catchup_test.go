package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/entrycache"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// fetchRig is replica 1 of three, restarted with the entries 6 to 205 on disk and none cached. A
// message holds two entries. The rig completes append and apply jobs at once, and collects fetch
// jobs and the messages to replica 3.
type fetchRig struct {
	*Replica
	t       *testing.T
	disk    *fakeLog
	fetches []*FetchJob
	sent    []*pb.Message
	applied uint64
}

const rigEntryBytes = 1000

func newFetchRig(t *testing.T, applied uint64, changes ...func(*Config)) *fetchRig {
	g := &fetchRig{t: t, applied: applied, disk: &fakeLog{entries: map[uint64]storage.Entry{}, truncated: InitialPosition()}}
	for i := uint64(6); i <= 205; i++ {
		g.disk.entries[i] = storage.Entry{Index: i, Term: 6, Data: make([]byte, rigEntryBytes)}
	}
	g.Replica = restarted(t, func(c *Config) {
		c.Log, c.Cache = forbiddenLog{t}, entrycache.New(4*rigEntryBytes)
		c.MaxMessageBytes, c.MaxApplyingBytes = 2*rigEntryBytes, 40*rigEntryBytes
		c.Start.Last, c.Start.Applied, c.Start.Terms = g.disk.last(), applied, Terms{{5, 5}, {6, 6}}
		c.Start.HardState = storage.HardState{Term: 6, Commit: 205}
		for _, change := range changes {
			change(c)
		}
	})
	return g
}

// forbiddenLog fails the test if the core reads the disk itself.
type forbiddenLog struct{ t *testing.T }

func (l forbiddenLog) Entries(_ storage.RaftGroupID, lo, _, _ uint64) ([]storage.Entry, error) {
	l.t.Fatalf("the core reads entry %d", lo)
	return nil, nil
}

func (l forbiddenLog) Term(_ storage.RaftGroupID, index uint64) (uint64, error) {
	l.t.Fatalf("the core reads the term of entry %d", index)
	return 0, nil
}

// leadingRig leads in term 7. Replica 2 is up to date. Replica 3 has the entries up to match, and
// the fetch of its probe is open.
func leadingRig(t *testing.T, match uint64) *fetchRig { return newFetchRig(t, 205).lead(match) }

func (g *fetchRig) lead(match uint64) *fetchRig {
	g.must(g.Campaign())
	g.drain()
	g.receive(pb.MsgPreVoteResp, 2, 0)
	g.receive(pb.MsgVoteResp, 2, 0)
	g.receive(pb.MsgAppResp, 2, 206)
	g.sent = nil
	m := messageTo(g.Replica, pb.MsgAppResp, 3, 7, 205, 6)
	m.Reject, m.RejectHint = new(true), &match
	g.must(g.Step(m))
	g.drain()
	return g
}

// replicatingRig is leadingRig after replica 3 has acknowledged the probe.
func replicatingRig(t *testing.T, match uint64) *fetchRig {
	g := leadingRig(t, match)
	g.runFetch()
	g.receive(pb.MsgAppResp, 3, match+1)
	g.sent = nil
	return g
}

func (g *fetchRig) must(err error) {
	g.t.Helper()
	testkit.NoError(g.t, err)
}

func (g *fetchRig) drain() {
	for range 1000 {
		jobs, ok := g.Ready()
		if !ok {
			return
		}
		g.fetches = append(g.fetches, jobs.Fetch...)
		g.sent = append(g.sent, slices.DeleteFunc(jobs.Send, func(m *pb.Message) bool { return m.GetTo() != 3 })...)
		if jobs.Append != nil {
			g.disk.write(jobs.Append)
			g.Appended(jobs.Append)
		}
		if jobs.Apply != nil {
			for _, e := range jobs.Apply.Entries {
				g.applied++
				testkit.Prints(g.t, "applied entry", fmt.Sprint(g.applied), e.Index)
			}
			g.Applied(jobs.Apply)
		}
	}
	g.t.Fatal("Ready never returns false")
}

func (g *fetchRig) receive(typ pb.MessageType, from, index uint64) {
	g.must(g.Step(messageTo(g.Replica, typ, from, 7, index, 0)))
	g.drain()
}

// runFetch executes the oldest fetch job.
func (g *fetchRig) runFetch() {
	j := g.fetches[0]
	g.fetches = g.fetches[1:]
	entries, err := g.disk.Entries(0, j.From, j.To, j.MaxBytes)
	g.must(g.Fetched(j, entries, err))
	g.drain()
}

// open describes the open fetch jobs.
func (g *fetchRig) open() (jobs []string) {
	for _, j := range g.fetches {
		jobs = append(jobs, fmt.Sprint(j.From, map[bool]string{true: " paced"}[j.Paced]))
	}
	return jobs
}

// appends describes the appends to replica 3 since the last call, as previous index + entries.
func (g *fetchRig) appends() (list []string) {
	for _, m := range g.sent {
		if m.GetType() == pb.MsgApp {
			list = append(list, fmt.Sprintf("%d+%d", m.GetIndex(), len(m.GetEntries())))
		}
	}
	g.sent = nil
	return list
}

func (g *fetchRig) propose() {
	g.must(g.Propose(7, make([]byte, rigEntryBytes)))
	g.drain()
}

// pass counts n ticks, in each of which the given replicas answer a heartbeat.
func (g *fetchRig) pass(n int, answering ...uint64) {
	for range n {
		g.Tick(1)
		g.drain()
		for _, id := range answering {
			g.receive(pb.MsgHeartbeatResp, id, 0)
		}
	}
}

func TestProbeWaitsForItsEntry(t *testing.T) {
	g := leadingRig(t, 10)
	g.pass(3, 2, 3)
	testkit.Prints(t, "before the fetch", "[11 paced] []", g.open(), g.appends())
	g.runFetch()
	testkit.Prints(t, "after it", "[] [10+1]", g.open(), g.appends())
	testkit.Prints(t, "bytes that a probe leaves unacknowledged", "0", g.CatchUpBytes())
}

func TestPacedCatchUpWaitsForEachAcknowledgement(t *testing.T) {
	g := replicatingRig(t, 10)
	testkit.Prints(t, "first fetch", "[12 paced] true", g.open(), g.Progress()[1].CatchingUp)
	g.runFetch()
	testkit.Prints(t, "sent", "[] [11+2] 2000", g.open(), g.appends(), g.CatchUpBytes())
	g.receive(pb.MsgAppResp, 3, 13)
	testkit.Prints(t, "acknowledged", "[14 paced] 0", g.open(), g.CatchUpBytes())
}

func TestCatchUpEnds(t *testing.T) {
	g := replicatingRig(t, 10)
	for len(g.fetches) > 0 {
		g.runFetch()
		g.receive(pb.MsgAppResp, 3, g.peers()[1].Next-1)
	}
	g.receive(pb.MsgAppResp, 3, 206)
	testkit.Prints(t, "next index, catching up, bytes", "207 false 0", g.peers()[1].Next, g.Progress()[1].CatchingUp, g.CatchUpBytes())
}

func TestReplicaJustBehindTheCacheIsNotPaced(t *testing.T) {
	testkit.Prints(t, "17 entries", "[189 paced]", replicatingRig(t, 187).open())
	g := replicatingRig(t, 188)
	testkit.Prints(t, "16 entries", "[190]", g.open())
	for len(g.fetches) > 0 {
		g.runFetch()
	}
	testkit.Prints(t, "sent without an acknowledgement", "[189+2 191+2 193+2 195+2]", g.appends())
}

func TestNeededReplicaIsNotPaced(t *testing.T) {
	for name, need := range map[string]func(*fetchRig){
		"the other voter is silent":      func(g *fetchRig) { g.pass(11, 3) },
		"the other voter is unreachable": func(g *fetchRig) { g.ReportUnreachable(2) },
		"the other voter writes nothing": func(g *fetchRig) { g.propose(); g.pass(10, 2, 3) },
		"the leadership is transferred":  func(g *fetchRig) { g.must(g.TransferLeader(3)) },
	} {
		g := replicatingRig(t, 10)
		g.pass(30, 2, 3)
		testkit.Prints(t, "idle", "[12 paced]", g.open())
		need(g)
		g.drain()
		testkit.Prints(t, name, "[12 paced 12]", g.open())
		g.sent = nil
		g.runFetch()
		testkit.Prints(t, "the replaced job", "[]", g.appends())
		g.runFetch()
		testkit.Prints(t, "the new job", "[11+2] [14]", g.appends(), g.open())
	}
}

// Only one paced job is run here.
func TestCatchUpOutrunsProposals(t *testing.T) {
	g := replicatingRig(t, 10)
	for range 80 {
		g.propose()
		g.receive(pb.MsgAppResp, 2, g.Status().Last)
	}
	g.runFetch()
	for len(g.fetches) > 0 && !g.fetches[0].Paced {
		g.runFetch()
		g.receive(pb.MsgAppResp, 3, g.peers()[1].Next-1)
	}
	testkit.Prints(t, "100 entries later", "[112 paced]", g.open())
}

func TestFetchedEntriesDoNotKeepALeaderInOffice(t *testing.T) {
	g := replicatingRig(t, 10)
	g.pass(10) // raft's quorum check passes, and forgets who was active
	g.sent = nil
	g.runFetch()
	testkit.Prints(t, "sent to a replica that may be gone", "[]", g.appends())
	g.pass(10)
	testkit.Prints(t, "leads, bytes", "false 0", g.Status().Leads, g.CatchUpBytes())
}

func TestNothingIsKeptForASilentReplica(t *testing.T) {
	g := replicatingRig(t, 10)
	g.runFetch()
	g.pass(11, 2)
	g.propose()
	testkit.Prints(t, "fetches, bytes", "[] 0", g.open(), g.CatchUpBytes())
}

func TestLostCatchUpMessageIsFetchedAgain(t *testing.T) {
	g := replicatingRig(t, 10)
	g.runFetch()
	g.pass(1, 2, 3)
	testkit.Prints(t, "the message, and an empty one that shows its loss", "[11+2 13+0]", g.appends())
	m := messageTo(g.Replica, pb.MsgAppResp, 3, 7, 13, 6)
	m.Reject, m.RejectHint = new(true), new(uint64(11))
	g.must(g.Step(m))
	g.drain()
	testkit.Prints(t, "fetches, bytes", "[12 paced] 0", g.open(), g.CatchUpBytes())
}

func TestFetchErrors(t *testing.T) {
	g := replicatingRig(t, 10)
	testkit.Prints(t, "damaged", "true", errors.Is(g.Fetched(g.fetches[0], nil, storage.ErrCorrupt), storage.ErrCorrupt))
	g = replicatingRig(t, 10)
	testkit.Prints(t, "truncated", "<nil>", g.Fetched(g.fetches[0], nil, storage.ErrCompacted))
	g = replicatingRig(t, 10)
	g.must(g.Step(messageTo(g.Replica, pb.MsgHeartbeat, 2, 8, 0, 0)))
	g.drain()
	testkit.Prints(t, "of an ended leadership", "<nil>", g.Fetched(g.fetches[0], nil, storage.ErrUnavailable))
	g = newFetchRig(t, 5)
	g.drain()
	testkit.Prints(t, "truncated before it is applied", "true", g.Fetched(g.fetches[0], nil, storage.ErrCompacted) != nil)
}

func TestEntriesToApplyAreFetched(t *testing.T) {
	g := newFetchRig(t, 5)
	g.drain()
	g.drain()
	testkit.Prints(t, "before the fetch", "[6] 5", g.open(), g.applied)
	g.runFetch()
	testkit.Prints(t, "after it", "[16] 15", g.open(), g.applied)
	for len(g.fetches) > 0 {
		g.runFetch()
	}
	testkit.Prints(t, "in the end", "205", g.applied)
}

func TestSnapshotEndsTheFetchForApply(t *testing.T) {
	g := newFetchRig(t, 5)
	g.drain()
	m := messageTo(g.Replica, pb.MsgSnap, 2, 7, 0, 0)
	m.Snapshot = SnapshotOf(storage.LogPosition{Index: 300, Term: 6}, g.Conf(), g.terms)
	g.must(g.StepSnapshot(m))
	g.drain()
	testkit.Prints(t, "result", "<nil>", g.Fetched(g.fetches[0], nil, storage.ErrCompacted))
}

// appendCommitted makes the rig a follower that is sent n committed entries, the first of type typ.
func (g *fetchRig) appendCommitted(n uint64, typ pb.EntryType) {
	m := messageTo(g.Replica, pb.MsgApp, 3, 7, 205, 6)
	for i := range n {
		m.Entries = append(m.Entries, &pb.Entry{Index: new(206 + i), Term: new(uint64(7)), Data: make([]byte, rigEntryBytes)})
	}
	m.Entries[0].Type, m.Commit = &typ, new(205+n)
	g.must(g.Step(m))
	g.drain()
}

func TestCampaignFindsUnappliedChanges(t *testing.T) {
	for typ, want := range map[pb.EntryType]string{pb.EntryNormal: "StatePreCandidate 0", pb.EntryConfChangeV2: "StateFollower 1"} {
		g := newFetchRig(t, 205)
		g.log.reader = g.disk
		g.appendCommitted(10, typ)
		g.must(g.Campaign())
		testkit.Prints(t, "state, disk reads", want, g.rn.BasicStatus().RaftState, g.disk.reads)
	}
}

func TestUnappliedEntriesAreReported(t *testing.T) {
	leader := leadingRig(t, 10)
	for _, c := range []struct {
		unapplied uint64
		want      string
	}{{65, "true"}, {64, "false"}} {
		g := newFetchRig(t, 205)
		g.appendCommitted(c.unapplied, pb.EntryNormal)
		g.sent = nil
		g.receive(pb.MsgHeartbeat, 3, 0)
		leader.receive(pb.MsgHeartbeatResp, 2, g.sent[0].GetIndex())
		testkit.Prints(t, "catching up", c.want, leader.Progress()[0].CatchingUp)
	}
}

func TestFetchedEntriesThatAreNoLongerNeededAreDropped(t *testing.T) {
	g := replicatingRig(t, 10)
	g.receive(pb.MsgAppResp, 3, 20)
	g.appends()
	g.runFetch()
	testkit.Prints(t, "sent, fetches, bytes", "[] [21 paced] 0", g.appends(), g.open(), g.CatchUpBytes())
}

func TestFarReplicaFillsItsWindow(t *testing.T) {
	g := newFetchRig(t, 205, func(c *Config) {
		c.Window = func(id storage.ReplicaID) int64 { return int64(id/3) * 20 * rigEntryBytes }
	}).lead(10)
	g.runFetch()
	g.receive(pb.MsgAppResp, 3, 11)
	g.sent = nil
	for len(g.fetches) > 0 {
		g.runFetch()
	}
	testkit.Prints(t, "messages, far and near bytes", "14 28000 0", len(g.appends()), g.FarCatchUpBytes(), g.CatchUpBytes())
}

func TestFarReplicaKeepsUpWithARoundTripOfEntriesInFlight(t *testing.T) {
	for window, want := range map[int64]string{1: "true false", 0: "false false"} {
		g := newFetchRig(t, 205, func(c *Config) { c.Window = func(storage.ReplicaID) int64 { return window } }).lead(204)
		g.receive(pb.MsgAppResp, 3, 206)
		g.pass(10, 2, 3)
		for range 100 {
			g.propose()
		}
		g.receive(pb.MsgAppResp, 2, 306)
		inFlight := g.Progress()[1].KeepsUp
		g.pass(10, 2, 3)
		testkit.Prints(t, "at first, and if it acknowledges nothing", want, inFlight, g.Progress()[1].KeepsUp)
	}
}

package backup_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

func (f folderContents) ends() (all []storage.LogPosition) {
	for g, last := range f.last {
		all = append(all, storage.LogPosition{Index: last, Term: f.hard[g].Term})
	}
	return all
}

func commit(t *testing.T, dir string, build func(*raftlog.LogBatch)) {
	t.Helper()
	withLog(t, dir, func(log *raftlog.Log) {
		b := log.NewBatch()
		build(b)
		testkit.NoError(t, b.Commit(true))
	})
}

func testRecover(t *testing.T, old folderContents, dir string) {
	// The node had joined, has started once more than the map knows, and has an uncommitted entry and a later term.
	from := old.ends()
	from[1] = storage.LogPosition{Index: old.last[1] + 1, Term: 70}
	old.id.Boot++
	old.of.Founder = false
	withLog(t, dir, func(log *raftlog.Log) {
		testkit.NoError(t, errors.Join(identity.Save(log, old.id), member.SaveMembership(log, old.of)))
	})
	commit(t, dir, func(b *raftlog.LogBatch) {
		b.Append(1, []storage.Entry{{Index: from[1].Index, Term: 60}})
		b.SetHardState(1, storage.HardState{Term: 70, Commit: old.last[1]})
	})
	p, err := backup.Recover([]string{dir}, nil, time.Hour, quiet)
	testkit.NoError(t, err)
	testkit.Equal(t, "plan", p, &backup.Plan{
		ClusterID: old.of.Cluster.String(), Cluster: "backup-test", Node: "one", Folder: dir, GivenUp: []backup.Member{},
		Groups: p.Groups, Done: true, Before: p.Before, Overdue: backup.Overdue{Retention: time.Hour},
	})
	testkit.Equal(t, "partition 0", p.Groups[1], backup.GroupPlan{
		From: dir, Applied: old.applied[1], Committed: old.last[1], Last: from[1].Index, Term: 60, LastHeard: p.Groups[1].LastHeard,
		Voters: []string{"one"}, Absent: []string{}, Lost: "nothing: a majority of its voters is here",
	})
	f := inspect(t, dir)
	f.continues(t, old, "one", from)
	was, _ := old.view.Node(old.id.Node)
	is, _ := f.view.Node(old.id.Node)
	testkit.Equal(t, "when the node joined", is.JoinedMs, was.JoinedMs)
	testkit.Equal(t, "ids", []any{f.id, f.of.Cluster}, []any{old.id, old.of.Cluster})
	testkit.Equal(t, "operation", strings.Contains(fmt.Sprint(f.view.Operations), "recovered on node one"), true)
	p, err = backup.Survey([]string{dir}, nil, quiet)
	testkit.NoError(t, err)
	testkit.Equal(t, "an empty log takes its time from the state", p.Groups[1].LastHeard != nil || p.Groups[2].LastHeard != nil, true)
}

func testEmptyPartition(t *testing.T, old folderContents, whole string) {
	dir := clone(t, whole)
	commit(t, dir, func(b *raftlog.LogBatch) {
		b.Reset(2, storage.LogPosition{Index: 5000, Term: 40}, storage.HardState{Term: 50, Commit: 5000})
	})
	_, err := backup.Survey([]string{dir}, nil, quiet)
	testkit.IsError(t, "the state is behind the log", err, backup.ErrNoCopy)
	testkit.Equal(t, "advice", strings.Contains(err.Error(), "--empty-partition 1 "), true)
	p, err := backup.Survey([]string{dir, whole}, nil, quiet)
	testkit.NoError(t, err)
	testkit.Equal(t, "sources", []string{p.Groups[1].From, p.Groups[2].From}, []string{dir, whole})
	_, err = backup.Recover([]string{dir}, []uint{2}, 0, quiet)
	testkit.IsError(t, "a partition too many", err, backup.ErrNoPartition)
	p, err = backup.Recover([]string{dir}, []uint{1}, 0, quiet)
	testkit.NoError(t, err)
	testkit.Equal(t, "outcome", p.Groups[2], backup.GroupPlan{Partition: 1, Voters: []string{}, Absent: []string{}, Lost: "everything: it restarts empty"})
	inspect(t, dir).continues(t, old, "one", append(old.ends()[:2], storage.LogPosition{Index: 5000, Term: 50}))
}

// Each refusal must release the folders for the next try.
func testForeignFolder(t *testing.T, old folderContents, dir string) {
	other := t.TempDir()
	survey := func(want error, change func(*raftlog.Log) error) {
		withLog(t, other, func(log *raftlog.Log) { testkit.NoError(t, change(log)) })
		_, err := backup.Survey([]string{dir, other}, nil, quiet)
		testkit.IsError(t, "Survey", err, want)
	}
	survey(backup.ErrNoFolder, func(log *raftlog.Log) error { return identity.Save(log, old.id) })
	foreign := []member.Membership{old.of, old.of, old.of, old.of, old.of}
	foreign[0].Cluster[0]++
	foreign[1].Partitions++
	foreign[2].HashSeed++
	foreign[3].Partitions--
	foreign[4].HashSeed--
	for _, b := range foreign {
		survey(backup.ErrDifferentClusters, func(log *raftlog.Log) error { return member.SaveMembership(log, b) })
	}
}

// Meta's log has two joins and a change of its configuration that the node has not applied. The
// first partition restarts empty, and the second keeps its packets.
func testUnappliedJoins(t *testing.T, old folderContents, dir string) {
	term, at := old.hard[0].Term, time.Now().Add(time.Hour).Truncate(time.Millisecond).UTC()
	change, err := proto.Marshal(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: new(pb.ConfChangeAddLearnerNode), NodeId: new(uint64(101))}}})
	testkit.NoError(t, err)
	entries := []storage.Entry{{Index: old.last[0] + 1, Term: term, Type: uint8(pb.EntryConfChangeV2), Data: change}}
	var joined []backup.Member
	for i, name := range []string{"two", "three"} {
		n := meta.Node{ID: identity.NodeID{byte(i + 1)}, Name: name, Boot: 1, Features: meta.Supported()}
		data := meta.EncodeEntry(&meta.JoinNode{Node: n})
		envelope.Envelope{Version: envelope.Version1, Kind: data[1], Term: term, TimeMs: at.UnixMilli()}.Put(data)
		entries = append(entries, storage.Entry{Index: entries[i].Index + 1, Term: term, Data: data})
		joined = append(joined, backup.Member{Name: name, ID: n.ID.String()})
	}
	commit(t, dir, func(b *raftlog.LogBatch) { b.Append(0, entries) })
	p, err := backup.Survey([]string{dir}, []uint{0}, quiet)
	testkit.NoError(t, err)
	testkit.Equal(t, "survey", []any{p.GivenUp, *p.Groups[0].LastHeard, p.Groups[1].From, p.Groups[2].From}, []any{joined, at, "", dir})

	p, err = backup.Recover([]string{dir}, []uint{0}, time.Millisecond, quiet)
	testkit.NoError(t, err)
	kept := 0
	for i := range 16 {
		kept += int(actors.PartitionOf(old.of.HashSeed, 2, fmt.Append(nil, "acme/r", i)))
	}
	testkit.Equal(t, "result", []any{p.GivenUp, p.Packets}, []any{joined, kept})
	f := inspect(t, dir)
	testkit.Equal(t, "operation", f.view.Operations[len(f.view.Operations)-1].Text, "recovered on node one, loss accepted; given up: two, three")
	testkit.Equal(t, "spilled", f.spilled, f.applied[1:])
	testkit.NoError(t, os.RemoveAll(p.Before))
	_, err = backup.Recover([]string{dir}, nil, 0, quiet) // reads every payload again
	testkit.NoError(t, err)
}

// Between the last two renames of a recovery the data folder has no log.
func TestRecoveryResumesWithoutALogFolder(t *testing.T) {
	dir, _ := stoppedNode(t)
	made := filepath.Join(dir, "recovering")
	testkit.NoError(t, errors.Join(
		os.Mkdir(made, 0o750),
		os.Rename(filepath.Join(dir, "log"), filepath.Join(made, "log")),
		os.WriteFile(filepath.Join(made, "COMPLETE"), []byte("before-recovery-1\n"), 0o600),
	))
	testkit.IsError(t, "a node's start", backup.Interrupted(dir), backup.ErrInterrupted)
	_, err := backup.Recover([]string{dir}, nil, 0, quiet)
	testkit.NoError(t, err)
	testkit.NoError(t, backup.Interrupted(dir))
}

// The partitions come from a newer folder than meta does.
func TestRecoverKeepsGroupsThatMetaLacks(t *testing.T) {
	older, _ := stoppedNode(t)
	newer := clone(t, older)
	c, _, stop := serve(t, newer)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_ = c.Work(ctx, "late", func(context.Context, *client.Delivery) error { cancel(); return nil }, client.WithRepos("*")) // creates the group
	stop()
	want, ok := inspect(t, newer).view.Group("late")
	testkit.Equal(t, "created", ok, true)
	commit(t, newer, func(b *raftlog.LogBatch) {
		b.Reset(0, storage.LogPosition{Index: 5000, Term: 40}, storage.HardState{Term: 50, Commit: 5000})
	})
	p, err := backup.Recover([]string{older, newer}, nil, 0, quiet)
	testkit.NoError(t, err)
	testkit.Equal(t, "sources", []string{p.Groups[0].From, p.Groups[1].From}, []string{older, newer})
	groups := inspect(t, older).view.Groups
	testkit.Equal(t, "groups", len(groups), 1)
	got := groups[0]
	testkit.Equal(t, "group", []any{got.ID, got.Name, got.Version}, []any{want.ID, "late", want.Version})
	testkit.NoError(t, new(repository.GroupConfig).Decode(got.Settings))
}

func TestSurveyCountsTheVoterOfEachFolder(t *testing.T) {
	first, _ := stoppedNode(t)
	old := inspect(t, first)
	last, term := old.last[1], old.hard[1].Term
	var changes []storage.Entry // partition 0 gets two more voters
	for _, id := range []uint64{101, 102} {
		for _, kind := range []pb.ConfChangeType{pb.ConfChangeAddLearnerNode, pb.ConfChangeAddNode} {
			data, err := proto.Marshal(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: &kind, NodeId: &id}}})
			testkit.NoError(t, err)
			last++
			changes = append(changes, storage.Entry{Index: last, Term: term, Type: uint8(pb.EntryConfChangeV2), Data: data})
		}
	}
	commit(t, first, func(b *raftlog.LogBatch) {
		b.Append(1, changes)
		b.SetHardState(1, storage.HardState{Term: term, Commit: last})
	})
	second := clone(t, first)
	withLog(t, second, func(log *raftlog.Log) {
		r := storage.ReplicaRecord{Group: 1, Replica: 101, State: storage.ReplicaLive, Truncated: log.Truncated(1)}
		b := log.NewBatch()
		b.PutReplica(r)
		testkit.NoError(t, b.Commit(true))
	})
	for _, c := range []struct {
		dirs, absent []string
		safe         bool
	}{
		{[]string{first}, []string{"replica 101", "replica 102"}, false},
		{[]string{first, second}, []string{"replica 102"}, true},
	} {
		p, err := backup.Survey(c.dirs, nil, quiet)
		testkit.NoError(t, err)
		testkit.Equal(t, "absent", p.Groups[1].Absent, c.absent)
		testkit.Equal(t, "nothing lost", strings.HasPrefix(p.Groups[1].Lost, "nothing"), c.safe)
	}
}

package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// The report with the highest term wins, however many entries an older one has. A report without terms is detected.
func TestNewestOf(t *testing.T) {
	t.Parallel()
	report := func(groups ...*peerv1.GroupReport) *peerv1.ReportResponse {
		return &peerv1.ReportResponse{Groups: groups}
	}
	group := func(replica, term, to uint64) *peerv1.GroupReport {
		return &peerv1.GroupReport{Group: 3, Replica: replica, Term: term, TermsTo: to, Terms: []byte{1}}
	}
	stopped := group(9, 90, 900)
	stopped.Error = "damaged"
	other := group(8, 80, 800)
	other.Group = 4
	for name, x := range map[string]struct {
		nodes  []*peerv1.ReportResponse
		best   uint64
		silent bool
	}{
		"nobody":               {nil, 0, false},
		"no answer":            {[]*peerv1.ReportResponse{nil}, 0, false},
		"the newest term":      {[]*peerv1.ReportResponse{report(group(1, 7, 100)), report(group(2, 8, 50), other), report(group(3, 8, 49))}, 2, false},
		"an earlier group":     {[]*peerv1.ReportResponse{report(&peerv1.GroupReport{Group: 2, Replica: 7, Term: 70, Terms: []byte{1}}, group(1, 7, 100))}, 1, false},
		"one that has stopped": {[]*peerv1.ReportResponse{report(stopped)}, 0, false},
		"no terms":             {[]*peerv1.ReportResponse{report(&peerv1.GroupReport{Group: 3, Replica: 1, Term: 7, Commit: 9})}, 0, true},
	} {
		all := map[identity.NodeID]*peerv1.ReportResponse{}
		for i, r := range x.nodes {
			all[identity.NodeID{byte(i + 1)}] = r
		}
		if best, silent := newestReport(3, all); best.GetReplica() != x.best || silent != x.silent {
			t.Errorf("%s: replica %d, silent %v", name, best.GetReplica(), silent)
		}
	}
}

func TestMetaReplicaIsAskedOfEachMemberInTurn(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(1).among(1).open()
		n.announce(f, gossip.Meta{Node: nodeID(2), Cluster: meta.ClusterID{8}, Peer: n.answering(nil, status.Error(codes.FailedPrecondition, "another cluster"))})
		n.announce(f, memberAt(3, "%")) // no valid address
		n.announce(f, memberAt(4, n.answering(nil, errInjected)))
		n.announce(f, memberAt(6, n.silent()))
		begin := time.Now()
		_, err := f.queryMetaReplica()
		wantText(t, "no answer", err, "connect to peer %", "n4: ", "n6: ")
		testkit.Equal(t, "refused, time", []any{errors.Is(err, ErrRefused), time.Since(begin)}, []any{false, 2 * time.Second})
		answers := make(chan error, 3)
		n.announce(f, memberAt(5, n.peer(func(_ context.Context, q any) (any, error) {
			testkit.Equal(t, "request", proto.Equal(q.(proto.Message), &peerv1.JoinRequest{Node: f.nodeProto(), ClusterName: "member-test", ClusterId: []byte{9, 15: 0}}), true)
			return &peerv1.JoinResponse{MetaReplica: 7}, <-answers
		})))
		answers <- nil
		id, err := f.queryMetaReplica()
		testkit.Equal(t, "replica", []any{id, err}, []any{storage.ReplicaID(7), nil})
		for code, text := range map[codes.Code]string{codes.AlreadyExists: "taken", codes.FailedPrecondition: "start 3: " + meta.ErrCopy.Error()} {
			answers <- status.Error(code, text)
			_, err = f.queryMetaReplica()
			testkit.Equal(t, code.String(), []any{fmt.Sprint(err), errors.Is(err, ErrRefused), errors.Is(err, meta.ErrCopy)}, []any{"the cluster refuses this node: " + text, true, code == codes.FailedPrecondition})
		}
	})
}

func TestCopiedReplicaWithoutASuccessorIsTriedAgain(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(2).among(2).open()
		f.wish(1, meta.Learner, 2)
		f.wish(1, meta.Learner)
		_, err := f.replaceCopiedReplica(f.p, 1, 5)
		wantError(t, "a replica that leaves", err, errRetryReplace)
		_, err = f.replaceCopiedReplica(f.p, 1, 99)
		wantError(t, "an unknown replica", err, meta.ErrNoReplica)
	})
}

func TestComparisonFindsEntriesThatTheGroupHasLost(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		var report atomic.Pointer[peerv1.ReportResponse]
		peer := n.peer(func(context.Context, any) (any, error) { return report.Load(), nil })
		report.Store(&peerv1.ReportResponse{})
		f := n.node(1).in(testNode(1, ""), testNode(2, peer)).open().lead()
		f.wish(1, meta.Learner, 2)
		f.apply(&meta.ReplaceReplica{Group: 1, Replica: 5})
		f.wish(1, meta.Learner)
		f.settle(1)
		wantError(t, "the other replicas are retired", f.compareWithGroup(f.p, 1), nil)
		own := f.p.Engine.Status(1)
		terms := replica.Terms{{Term: own.Term + 1, First: 1}}
		report.Store(&peerv1.ReportResponse{Groups: []*peerv1.GroupReport{{Group: 1, Replica: 5, Term: own.Term + 2, Terms: terms.Marshal(), TermsTo: own.Commit - 1}}})
		testkit.NoError(t, f.compareWithGroup(f.p, 1))
		lost, err := f.p.Engine.LostEntries(1)
		if err != nil || lost == nil || lost.Leader != 5 || lost.Term != own.Term+2 {
			t.Errorf("lost entries: %+v, %v", lost, err)
		}
	})
}

func TestStaleReplicaIsKeptWhileTheViewShowsTheCopys(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f, leader := n.node(2).among(2).open(), newFixture(t, 1).among(2)
		for _, x := range []*fixture{f, leader} {
			x.wish(1, meta.Learner, 2)
		}
		f.p.Calls = leader.p.Calls
		testkit.NoError(t, f.startReplica(f.p, 1, 2))
		f.quarantine(1)
		time.AfterFunc(time.Second, func() { f.apply(&meta.ReplaceReplica{Group: 1, Replica: 5}) })
		begin := time.Now()
		testkit.NoError(t, f.deleteStaleReplica(f.p, storage.ReplicaRecord{Group: 1, Replica: 2}))
		testkit.Equal(t, "time, groups", []any{time.Since(begin), len(f.p.Engine.Groups())}, []any{time.Second, 0})
	})
}

func TestSearchForStaleReplicasEndsWhenNoneIsLeft(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(2).among(2).open()
		f.startRecorded.Store(true)
		log := f.cfg.Log
		search := func(what string, done bool, failures int) {
			t.Helper()
			f.deleteStaleReplicas(f.p, f.current())
			testkit.Equal(t, what, []any{f.staleReplicasDeleted, f.logged(slog.LevelError, "replaced")}, []any{done, failures})
		}
		f.cfg.Log = closedLog(t)
		search("unreadable records", false, 1)
		f.cfg.Log = log
		f.wish(1, meta.Learner, 2)
		testkit.NoError(t, errors.Join(f.startReplica(f.p, 0, 2), f.startReplica(f.p, 1, 5), f.startReplica(f.p, 2, 1)))
		f.quarantine(2)
		f.asideErr = errInjected
		search("a replica that cannot be deleted", false, 2)
		f.asideErr = nil
		search("it is deleted", false, 2)
		search("only a tombstone, meta and a replica of the map", true, 2)
		f.cfg.Log = closedLog(t)
		search("no further search", true, 2)
		testkit.Equal(t, "groups", f.p.Engine.Groups(), []storage.RaftGroupID{0, 1})
	})
}

func TestRefusalStopsTheNodeEvenIfItsCounterIsNotSaved(t *testing.T) {
	f := newFixture(t, 1)
	f.failRefused(meta.ErrCopy)
	wantError(t, "ended", f.ended(), meta.ErrCopy)
	f.disk.FailSync(errInjected)
	f.failRefused(meta.ErrCopy)
	wantError(t, "ended", f.ended(), meta.ErrCopy)
	testkit.Equal(t, "errors", f.logged(slog.LevelError, "the next start may be refused, too"), 1)
}

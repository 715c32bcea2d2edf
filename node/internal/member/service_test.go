package member

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/cluster/transport"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
)

func TestJoinRefusals(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*peerv1.JoinRequest)
		want   codes.Code
	}{
		"nothing":       {func(*peerv1.JoinRequest) {}, codes.OK},
		"short node id": {func(q *peerv1.JoinRequest) { q.Node.NodeId = []byte{2} }, codes.InvalidArgument},
		"long node id":  {func(q *peerv1.JoinRequest) { q.Node.NodeId = []byte{2, 16: 0} }, codes.InvalidArgument},
		"cluster name":  {func(q *peerv1.JoinRequest) { q.ClusterName = "other" }, codes.FailedPrecondition},
		"same cluster":  {func(q *peerv1.JoinRequest) { q.ClusterId = []byte{9, 15: 0} }, codes.OK},
		"other cluster": {func(q *peerv1.JoinRequest) { q.ClusterId = []byte{8, 15: 0} }, codes.FailedPrecondition},
		"older format":  {func(q *peerv1.JoinRequest) { q.Node.Format-- }, codes.FailedPrecondition},
		"newer format":  {func(q *peerv1.JoinRequest) { q.Node.Format++ }, codes.FailedPrecondition},
		"name taken":    {func(q *peerv1.JoinRequest) { q.Node.Name = "n1" }, codes.AlreadyExists},
	} {
		f := newFixture(t, 1).among(1)
		q := &peerv1.JoinRequest{Node: newFixture(t, 2).nodeProto(), ClusterName: "member-test"}
		x.change(q)
		_, err := (&Service{m: f.Member}).Join(t.Context(), q)
		testkit.Equal(t, name, status.Code(err), x.want)
		testkit.Equal(t, name+": joined", len(f.current().Nodes) == 2, x.want == codes.OK)
	}
}

func codeOf[T any](_ T, err error) codes.Code { return status.Code(err) }

func TestStartingNodeIsUnavailable(t *testing.T) {
	s, ctx := &Service{m: &Member{}}, t.Context()
	for i, code := range []codes.Code{
		codeOf(s.Join(ctx, nil)), codeOf(s.Propose(ctx, nil)), codeOf(s.Report(ctx, nil)), codeOf(s.Promise(ctx, nil)),
	} {
		testkit.Equal(t, fmt.Sprint("call ", i), code, codes.Unavailable)
	}
	_, err := s.m.Forward(ctx, 0, nil)
	wantError(t, "forward", err, errStarting)
}

func TestReportHasTheEnginesStatus(t *testing.T) {
	f := newFixture(t, 1).among(1).open().lead()
	f.p.Problem, f.p.DiskFree = func() string { return "disk full" }, func() int64 { return 123 }
	for state, want := range map[gossip.State]string{gossip.Starting: "starting", gossip.Serving: "disk full", gossip.Draining: "draining"} {
		f.SetState(state)
		testkit.Equal(t, "state", f.localReport().GetState(), want)
		eventually(t, "state in gossip", func() bool { return f.gossip.Members()[0].State == state })
	}
	st := f.p.Engine.Status(1)
	f.commits.observe(1, st.Term, st.Commit-1, 0)
	f.movers.get(1).status = []string{"a", "b"}
	f.quarantine(2)
	r, err := (&Service{m: f.Member}).Report(t.Context(), &peerv1.ReportRequest{Terms: true})
	testkit.NoError(t, err)
	testkit.Equal(t, "free bytes", r.GetDiskFreeBytes(), 123)
	testkit.Equal(t, "group", r.Groups[1], &peerv1.GroupReport{
		Group: 1, Replica: 2, Leader: 2, Term: st.Term, Commit: st.Commit - 1, Applied: st.Applied, Voters: []uint64{2}, Learners: []uint64{},
		Moves: "a; b", Terms: st.Terms.Marshal(), TermsTo: st.Commit, BusyMs: r.Groups[1].BusyMs,
	})
	if g := r.Groups[2]; g.Error == "" || g.Terms != nil {
		t.Errorf("quarantined group: %v", g)
	}
	testkit.Equal(t, "voters during a change", AllVoters(&replica.Conf{Voters: []storage.ReplicaID{2, 4}, Outgoing: []storage.ReplicaID{1, 2}}), []storage.ReplicaID{1, 2, 4})
}

func TestCommandsGoToMembersThatOnlyGossipKnows(t *testing.T) {
	f := newFixture(t, 2).among(2).open()
	for n, cluster := range map[byte]meta.ClusterID{1: f.Membership().Cluster, 3: f.Membership().Cluster, 4: {8}} {
		other := newFixture(t, n).open()
		record := other.gossip.Members()[0].Meta
		record.Cluster = cluster
		testkit.NoError(t, other.gossip.UpdateMeta(record))
		eventually(t, "the new record", func() bool { // it is published in the background
			f.meet(other)
			return slices.ContainsFunc(f.gossip.Members(), func(x gossip.Member) bool { return x.Node == nodeID(n) && x.Cluster == cluster })
		})
	}
	asked := map[identity.NodeID]int{}
	for range 6 {
		n, err := f.MetaLeader()
		testkit.NoError(t, err)
		asked[n]++
	}
	testkit.Equal(t, "asked", asked, map[identity.NodeID]int{{1}: 3, {3}: 3})
}

func TestCommandsGoToEachVoterWithoutALeader(t *testing.T) {
	f := newFixture(t, 2).among(3).open()
	asked := func() map[identity.NodeID]int {
		count := map[identity.NodeID]int{}
		for range 4 {
			if n, err := f.MetaLeader(); err == nil {
				count[n]++
			}
		}
		return count
	}
	testkit.Equal(t, "one voter", asked(), map[identity.NodeID]int{{1}: 4})
	f.wish(0, meta.Voter, 2, 3)
	testkit.NoError(t, f.startReplica(f.p, 0, 4))
	both := map[identity.NodeID]int{{1}: 2, {3}: 2}
	testkit.Equal(t, "three voters", asked(), both)
	f.metaLeaderSeen.Store(true)
	testkit.Equal(t, "during an election", len(asked()), 0)
	f.quarantine(0)
	testkit.Equal(t, "with a quarantined replica", asked(), both)
}

func TestCertificateMustNameTheHosts(t *testing.T) {
	f := newFixture(t, 1).in(testNode(1, ""), testNode(2, "old.test:1"))
	for _, x := range []struct {
		node       byte
		at, hosts  string
		itself, ok bool
	}{
		{2, "old.test:2", "old.test", true, true},
		{2, "new.test:1", "old.test", true, false},
		{2, "new.test:1", "new.test", true, false},
		{2, "new.test:1", "old.test new.test", true, true},
		{3, "new.test:1", "new.test", true, true},
		{3, "new.test:1", "old.test", true, false},
		{2, "old.test:2", "other.test", false, true},
		{2, "new.test:1", "old.test new.test", false, false},
		{3, "new.test:1", "other.test", false, true},
	} {
		for _, f.cfg.TLS = range []*tls.Config{nil, {}} {
			err := f.verifyNodeRecord(&x509.Certificate{DNSNames: strings.Fields(x.hosts)}, testNode(x.node, x.at), x.itself)
			testkit.Equal(t, fmt.Sprint(x), err == nil, x.ok || f.cfg.TLS == nil)
		}
	}
	wantError(t, "hello without a certificate", f.admitPeer(transport.Hello{Node: nodeID(2), Format: storage.StateFormat}), errWrongCertificate)
	q := &peerv1.JoinRequest{Node: newFixture(t, 3).nodeProto(), ClusterName: "member-test"}
	testkit.Equal(t, "join without a certificate", codeOf((&Service{m: f.Member}).Join(t.Context(), q)), codes.FailedPrecondition)
}

func TestGossipMovesANodeToAnotherHostOnlyWithoutTLS(t *testing.T) {
	a, b := newFixture(t, 1).open(), newFixture(t, 2).open()
	a.meet(b)
	for recorded, secured := range map[string]string{"old.test:1": "old.test:1", "127.0.0.1:1": b.Addresses().Peer} {
		f := newFixture(t, 1).in(testNode(1, ""), testNode(2, recorded)) // has no network, and dials nothing
		at := func() string { return f.appendNodeAddresses(f.current(), nil)[1].peer }
		testkit.Equal(t, "without gossip", at(), recorded)
		f.gossip = a.gossip
		testkit.Equal(t, "without TLS", at(), b.Addresses().Peer)
		f.cfg.TLS = &tls.Config{}
		testkit.Equal(t, "with TLS", at(), secured)
	}
}

func TestCommandsAreForwardedToMetasLeader(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		leader := n.node(1).among(2).open().lead()
		leader.serve(leader.p)
		f, ctx := n.node(2).among(2).open(), within(t, time.Second)
		_, err := f.Forward(ctx, 0, nil)
		wantError(t, "without its address", err, peers.ErrNoAddress)
		_, err = leader.Forward(ctx, 0, nil)
		wantError(t, "on the leader itself", err, errNoLeader)
		f.meet(leader)
		calls := meta.NewCalls(f.newStore(), nil, f.Member)
		epoch, err := calls.OpenProducer(ctx, "p")
		testkit.Equal(t, "epoch", []any{epoch, err}, []any{uint64(1), nil})
		leader.cfg.TLS = &tls.Config{}
		wantError(t, "a start without a certificate", calls.StartNode(ctx, f.Self()), meta.ErrInvalid)
		leader.failures = math.MaxInt
		_, err = calls.OpenProducer(ctx, "p")
		wantText(t, "a failing leader", err, "code = Unavailable", errInjected.Error())
		_, err = newFixture(t, 1).anyMetaVoter(leader.p)
		wantError(t, "without another voter", err, errNoLeader)
	})
}

func TestAddressOfANodeThatOnlyOneSourceKnows(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f := n.node(1).in(testNode(1, ""), testNode(2, "recorded:1")).open()
		n.announce(f, memberAt(2, ""))
		n.announce(f, memberAt(3, "announced:1"))
		f.cfg.TLS = &tls.Config{}
		for id, want := range map[byte]string{2: "recorded:1", 3: "announced:1", 4: ""} {
			at, ok := f.PeerAddress(nodeID(id))
			raft, _ := f.transportAddress(nodeID(id))
			testkit.Equal(t, "for calls, known, for raft", []any{at, ok, raft}, []any{want, want != "", want})
		}
	})
}

func TestJoinWithAClusterIDOfTheWrongLength(t *testing.T) {
	s := &Service{m: newFixture(t, 1).among(1).Member}
	for _, id := range [][]byte{{9}, {9, 14: 0}, {9, 16: 0}} {
		q := &peerv1.JoinRequest{Node: newFixture(t, 2).nodeProto(), ClusterName: "member-test", ClusterId: id}
		testkit.Equal(t, fmt.Sprint(len(id), " bytes"), codeOf(s.Join(t.Context(), q)), codes.FailedPrecondition)
	}
}

func TestRefusedJoinNamesBothSides(t *testing.T) {
	s := &Service{m: newFixture(t, 1).among(1).Member}
	q := &peerv1.JoinRequest{Node: newFixture(t, 2).nodeProto(), ClusterName: "other"}
	_, err := s.Join(t.Context(), q)
	wantText(t, "cluster name", err, `this is cluster "member-test", not "other"`)
	q.ClusterName, q.Node.Format = "member-test", 99
	_, err = s.Join(t.Context(), q)
	wantText(t, "format", err, fmt.Sprintf("storage format 99 is not compatible with %d here", storage.StateFormat))
}

// A node that meta refuses gets advice, both when it joins and when it restarts.
func TestRefusalsSayWhatToDo(t *testing.T) {
	for _, x := range []struct {
		cause  error
		remedy string
		code   codes.Code
	}{
		{meta.ErrNameTaken, "--name", codes.AlreadyExists},
		{meta.ErrNameTaken, "first check that --data-dir", codes.AlreadyExists},
		{meta.ErrRemoved, "--data-dir", codes.FailedPrecondition},
		{meta.ErrCopy, "stop the copy for good and start this one again", codes.FailedPrecondition},
		{meta.ErrFeature, "update", codes.FailedPrecondition},
		{meta.ErrTooMany, "remove", codes.FailedPrecondition},
		{meta.ErrInvalid, "", codes.FailedPrecondition},
		{context.DeadlineExceeded, "", codes.Unavailable},
	} {
		err := fmt.Errorf("record start: %w", x.cause)
		if told := joinStatus(err); status.Code(told) != x.code || !strings.Contains(told.Error(), x.remedy) {
			t.Errorf("%v: %v", x.cause, told)
		}
		refused := permanentRefusal(err)
		if x.code == codes.Unavailable {
			if refused != nil {
				t.Errorf("%v is for good: %v", x.cause, refused)
			}
		} else if !errors.Is(refused, x.cause) || !strings.Contains(refused.Error(), x.remedy) {
			t.Errorf("%v: %v", x.cause, refused)
		}
	}
}

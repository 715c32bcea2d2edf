package member

import (
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/cluster/discovery/expect"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	"github.com/waystation/waystation/node/config"
)

func TestJoiningTakesTheNextFreeName(t *testing.T) {
	first := newFixture(t, 1).among(1).open()
	taken := testNode(3, "")
	taken.Name = "n1-2"
	first.apply(&meta.JoinNode{Node: taken})
	first.serve(first.p)
	f := newFixture(t, 2)
	f.cfg.Settings.Name = "n1"
	f.open().meet(first)
	got, err := f.JoinOrCreate(t.Context(), first.seed(), false)
	must(t, err)
	want := Membership{Cluster: meta.ClusterID{9}, Name: "member-test", Partitions: 2, HashSeed: 42, Replica: 5, Node: "n1-3"}
	equal(t, "cluster", got, want)
	eventually(t, "cluster in gossip", func() bool { return len(first.joinCandidates(t.Context(), nil)) == 1 })
	again := newFixture(t, 2)
	again.cfg.Log = f.cfg.Log
	got, err = again.open().JoinOrCreate(t.Context(), nil, true)
	equal(t, "after a restart", []any{got, again.Self().Name, err}, []any{want, "n1-3", nil})
}

func TestGivenNameIsKept(t *testing.T) {
	f := newFixture(t, 1).among(1)
	settings, err := config.Load([]string{"--name=mine", "--gossip=127.0.0.1:0"}, func(string) (string, bool) { return "", false })
	must(t, err)
	f.cfg.Settings = &settings
	equal(t, "renamed", f.open().useNextDefaultName(), false)
	equal(t, "name", f.Self().Name, "mine")
}

func TestNoClusterWithoutARecord(t *testing.T) {
	f := newFixture(t, 1).open()
	f.disk.FailSync(errInjected)
	_, err := f.JoinOrCreate(t.Context(), nil, true)
	wantError(t, "found", err, errInjected)
	equal(t, "cluster", f.Membership(), nil)
	if a, b := f.newClusterMembership(), f.newClusterMembership(); a.Cluster == b.Cluster || a.HashSeed == b.HashSeed {
		t.Errorf("two clusters are alike: %+v, %+v", a, b)
	}
}

func TestWhichJoinAnswersAreFinal(t *testing.T) {
	peer := newStubPeer(t, nil)
	f, to := newFixture(t, 1).open(), gossip.Member{Meta: gossip.Meta{Node: nodeID(2), Peer: peer.addr}}
	final := []codes.Code{codes.AlreadyExists, codes.FailedPrecondition, codes.PermissionDenied, codes.InvalidArgument, codes.ResourceExhausted}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		peer.set(nil, status.Error(code, "no"))
		_, err := f.requestJoin(t.Context(), to)
		equal(t, code.String(), []bool{err != nil, errors.Is(err, ErrRefused), errors.Is(err, errNameTaken)}, []bool{true, slices.Contains(final, code), code == codes.AlreadyExists})
	}
	for _, answer := range []*peerv1.JoinResponse{
		{ClusterId: []byte{1}, Partitions: 1, MetaReplica: 1},
		{ClusterId: []byte{15: 0}, Partitions: 1, MetaReplica: 1},
		{ClusterId: []byte{15: 1}, MetaReplica: 1},
		{ClusterId: []byte{15: 1}, Partitions: 1},
	} {
		peer.set(answer, nil)
		if _, err := f.requestJoin(t.Context(), to); err == nil || errors.Is(err, ErrRefused) {
			t.Errorf("%v: %v", answer, err)
		}
	}
}

func TestPromiseIsDurableBeforeItsEffects(t *testing.T) {
	promise := expect.ProposalOf([]identity.NodeID{{1}, {2}, {3}})
	for seed := range uint64(8) {
		f := newFixture(t, 1)
		x := &bootstrapState{create: make(chan expect.Proposal, 1), join: make(chan meta.ClusterID, 1), fail: make(chan error, 1)}
		f.bootstrap.Store(x)
		if seed == 0 {
			f.disk.FailSync(errInjected)
		}
		sent := f.stepBootstrap(func(*expect.Machine) expect.Effects {
			return expect.Effects{SavePromise: &promise, Create: &promise, Join: promise.Cluster, Send: make([]expect.Message, 1)}
		})
		got := []int{len(sent), len(x.create), len(x.join), len(x.fail)}
		if seed == 0 {
			equal(t, "effects without a record", got, []int{0, 0, 0, 1})
			continue
		}
		equal(t, "effects", got, []int{1, 1, 1, 0})
		f.stepBootstrap(func(*expect.Machine) expect.Effects {
			return expect.Effects{Err: expect.ErrConflictingPromises, Create: &promise}
		})
		equal(t, "failures", len(x.fail), 1)
		kept, err := discovery.LoadPromise(f.crash(seed))
		must(t, err)
		equal(t, "promise", kept, &promise)
	}
}

func TestConnectionWaitsForTheNextServer(t *testing.T) {
	l := loopbackListener(t)
	p, done := newSharedListener(l), make(chan struct{})
	go p.acceptLoop(done)
	dial := func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		must(t, err)
		t.Cleanup(func() { c.Close() })
		must(t, c.SetDeadline(time.Now().Add(time.Minute)))
		return c
	}
	first, second := p.newServerListener(), p.newServerListener()
	must(t, errors.Join(first.Close(), first.Close()))
	dial()
	_, err := first.Accept()
	wantError(t, "closed phase", err, net.ErrClosed)
	c, err := second.Accept()
	must(t, err)
	c.Close()
	close(done)
	_, err = dial().Read(make([]byte, 1))
	wantError(t, "connection that no server takes", err, io.EOF)
	l.Close()
	_, err = second.Accept()
	wantError(t, "closed port", err, net.ErrClosed)
}

package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
	"github.com/waystation/waystation/storage/raftlog"
)

var errInjected = errors.New("injected failure")

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testkit.Until(t, time.Minute, time.Millisecond, what, ok)
}

// rung takes the signal from a channel, if there is one.
func rung(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func nodeID(n byte) identity.NodeID { return identity.NodeID{n} }

func testNode(n byte, peer string) meta.Node {
	return meta.Node{ID: nodeID(n), Name: fmt.Sprint("n", n), Boot: 5, Life: 77, Features: meta.Supported(), Addresses: meta.Addresses{Peer: peer}}
}

func loopbackListener(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoError(t, err)
	return l
}

// fixture is a member whose loops do not run: a test calls their steps. Meta commands are applied at once, without raft.
type fixture struct {
	*Member
	t     *testing.T
	p     *Components
	disk  *memstore.Store
	fatal chan error
	lines testkit.Buffer // the log

	engineState *storage.State

	applying sync.Mutex
	failures int   // the next proposals that fail
	asideErr error // the result of Callbacks.SaveLostEntries
}

// newFixture returns node n, without a network or a cluster.
func newFixture(t *testing.T, n byte) *fixture {
	t.Helper()
	f := &fixture{t: t, disk: memstore.New(), fatal: make(chan error, 64)}
	logger, settings := slog.New(slog.NewTextHandler(&f.lines, &slog.HandlerOptions{Level: slog.LevelDebug})), config.Default()
	settings.Name, settings.ClusterName, settings.Gossip, settings.Zone = fmt.Sprint("n", n), "member-test", "127.0.0.1:0", "rack"
	log, err := raftlog.NewLog(f.disk)
	testkit.NoError(t, err)
	f.Member = &Member{log: logger, startedAt: time.Now(), mapChanged: make(chan struct{}, 1), cfg: Config{
		Settings: &settings, Identity: identity.Identity{Node: nodeID(n), Boot: 5, Life: 77}, Log: log, Format: storage.StateFormat,
		Logger: logger, Registerer: prometheus.NewRegistry(), Fatal: func(err error) { trySend(f.fatal, err) },
		View: func() *meta.View { return &meta.View{} }, WallClock: func() int64 { return time.Now().UnixNano() },
	}}
	f.ctx, f.cancel = context.WithCancel(t.Context())
	store := f.newStore()
	store.LeaderStart(1)
	f.p = &Components{Meta: store, Calls: meta.NewCalls(store, f, nil), Callbacks: Callbacks{
		Machine:          func(g storage.RaftGroupID) cluster.StateMachine { return testMachine{f.newStore(), g} },
		ShouldResign:     func() bool { return false },
		SaveLostEntries:  func(storage.RaftGroupID) error { return f.asideErr },
		RegisterServices: func(s *grpc.Server) { f.registerAlone(s) },
	}}
	f.components.Store(f.p)
	return f
}

// testMachine is the state machine of any group.
type testMachine struct {
	*meta.Store
	group storage.RaftGroupID
}

func (m testMachine) KeyRange() (lower, upper []byte) {
	return []byte{0xf0, byte(m.group)}, []byte{0xf0, byte(m.group) + 1}
}

func (f *fixture) newStore() *meta.Store {
	s, err := meta.Open(storage.NewState(memstore.New(), f.log))
	testkit.NoError(f.t, err)
	return s
}

// Propose implements meta.Proposer.
func (f *fixture) Propose(_ storage.RaftGroupID, _ uint64, data []byte, done func(any, error)) {
	f.applying.Lock()
	defer f.applying.Unlock()
	if f.failures > 0 {
		f.failures--
		done(nil, errInjected)
		return
	}
	data[0] = envelope.Version1
	done(f.p.Meta.Apply(storage.Entry{Data: data}))
}

func (f *fixture) apply(commands ...meta.Command) {
	f.t.Helper()
	for _, c := range commands {
		var failed error
		f.Propose(0, 0, meta.EncodeEntry(c), func(result any, err error) {
			r, _ := result.(meta.Result)
			failed = errors.Join(err, r.Err)
		})
		testkit.NoError(f.t, failed)
	}
}

func (f *fixture) current() *meta.View { return f.p.Meta.View() }

// in records a cluster of two partitions. Its first node has replicas 1 to 3; the others have meta replicas from 4 on.
func (f *fixture) in(nodes ...meta.Node) *fixture {
	f.t.Helper()
	b := Membership{Cluster: meta.ClusterID{9}, Name: "member-test", Partitions: 2, HashSeed: 42, Node: f.Self().Name, Founder: nodes[0].ID == f.Self().ID}
	f.apply(&meta.Init{Cluster: b.Cluster, Name: b.Name, Partitions: 2, FeatureLevel: feature.Oldest, Node: nodes[0]})
	for _, n := range nodes[1:] {
		f.apply(&meta.JoinNode{Node: n})
	}
	b.Replica, _ = f.current().ReplicaOn(meta.MetaGroup, f.Self().ID)
	testkit.NoError(f.t, SaveMembership(f.cfg.Log, b))
	f.membership.Store(&b)
	return f
}

// among calls in with nodes 1 to count, which have no addresses.
func (f *fixture) among(count byte) *fixture {
	var nodes []meta.Node
	for n := range count {
		nodes = append(nodes, testNode(n+1, ""))
	}
	return f.in(nodes...)
}

// wish maps a group to node 1 as its leader, and to other nodes in a role.
func (f *fixture) wish(g storage.RaftGroupID, role meta.Role, others ...byte) {
	f.t.Helper()
	w := meta.DesiredRaftGroup{Group: g, Replicas: []meta.DesiredReplica{{Replica: storage.ReplicaID(g) + 1, Node: nodeID(1), Role: meta.Voter, Leader: true}}}
	for _, n := range others {
		f.apply(&meta.SetNodeState{Node: nodeID(n), State: meta.NodeActive})
		id, _ := f.current().ReplicaOn(g, nodeID(n))
		w.Replicas = append(w.Replicas, meta.DesiredReplica{Replica: id, Node: nodeID(n), Role: role})
	}
	f.apply(&meta.SetMap{Generation: f.current().Cluster.Generation, Groups: []meta.DesiredRaftGroup{w}})
}

// settle reports that a group is as the map wants it.
func (f *fixture) settle(g storage.RaftGroupID) {
	f.t.Helper()
	at, _ := f.current().Placement(g)
	report := &meta.ReportRaftGroup{Group: g, Version: at.Version, Term: 9}
	for _, r := range f.current().DesiredReplicas(g) {
		if r.Role == meta.Voter {
			report.Voters = append(report.Voters, r.ID)
		} else {
			report.Learners = append(report.Learners, r.ID)
		}
	}
	f.apply(report)
}

func (f *fixture) removeNode(n byte) {
	f.t.Helper()
	f.settle(meta.MetaGroup)
	f.apply(&meta.SetNodeState{Node: nodeID(n), State: meta.NodeRemoved})
}

// open gives the member its ports, and an engine without groups. The engine reaches other nodes only on a memoryNetwork.
func (f *fixture) open() *fixture {
	f.t.Helper()
	cfg := f.cfg
	if cfg.Dial == nil { // not on a memoryNetwork
		cfg.Listener = loopbackListener(f.t)
	}
	cfg.Addresses.Peer = cfg.Listener.Addr().String()
	var err error
	f.Member, err = Open(cfg)
	testkit.NoError(f.t, err)
	f.engineState = storage.NewState(memstore.New(), f.log)
	f.startEngine(false)
	f.components.Store(f.p)
	f.t.Cleanup(func() {
		_ = f.gossip.Stop() // leaving would take a round of gossip
		f.Stop(context.Background())
		_ = f.p.Engine.Stop(context.Background()) // its log may have been made to fail
	})
	return f
}

func (f *fixture) startEngine(hold bool) {
	f.t.Helper()
	c := cluster.DefaultConfig()
	c.HoldAtStart, c.OnLeaderChange = hold, f.NotifyLeaderChanged
	c.Log, c.State, c.Logger, c.Registerer = f.cfg.Log, f.engineState, f.log, prometheus.NewRegistry()
	c.Clock, c.Fatal = func() int64 { return 1 }, func(error) {}
	if f.cfg.Dial != nil {
		c.Transport = f.Transport()
	}
	var err error
	f.p.Engine, err = cluster.Open(c)
	testkit.NoError(f.t, err)
	f.p.Engine.Start()
}

// lead starts the founder's replicas, and waits until they lead.
func (f *fixture) lead() *fixture {
	f.t.Helper()
	for g := range storage.RaftGroupID(3) {
		testkit.NoError(f.t, f.startReplica(f.p, g, storage.ReplicaID(g)+1))
		eventually(f.t, "leading", func() bool {
			st := f.p.Engine.Status(g)
			return st.Established && st.Applied == st.Last && st.Commit == st.Last
		})
	}
	return f
}

// meet joins the gossip of another member.
func (f *fixture) meet(other *fixture) {
	f.t.Helper()
	eventually(f.t, "gossip", func() bool {
		_, err := f.gossip.Join(f.t.Context(), other.seed())
		_, there := other.transportAddress(f.Self().ID)
		_, here := f.transportAddress(other.Self().ID)
		return err == nil && here && there
	})
}

func (f *fixture) seed() []string { return []string{f.Addresses().Gossip} }

func (f *fixture) quarantine(g storage.RaftGroupID) {
	f.t.Helper()
	f.p.Engine.ReportDamage(storage.Damage{Group: g, Err: storage.ErrCorrupt})
	eventually(f.t, "quarantine", func() bool { return errors.Is(f.p.Engine.Status(g).Err, cluster.ErrQuarantined) })
}

// logged counts the log lines of a level that contain text.
func (f *fixture) logged(level slog.Level, text string) (n int) {
	for line := range strings.Lines(f.lines.String()) {
		if strings.Contains(line, " level="+level.String()+" ") && strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// ended returns the next error that was passed to Config.Fatal, or nil.
func (f *fixture) ended() error {
	select {
	case err := <-f.fatal:
		return err
	default:
		return nil
	}
}

// crash returns the log after a loss of power.
func (f *fixture) crash(seed uint64) *raftlog.Log {
	log, err := raftlog.NewLog(f.disk.Crash(seed))
	testkit.NoError(f.t, err)
	return log
}

// stubPeer answers every call of the peer port with what was set last.
type stubPeer struct {
	addr   string
	mu     sync.Mutex
	answer proto.Message
	err    error
}

func newStubPeer(t *testing.T, answer proto.Message) *stubPeer {
	l := loopbackListener(t)
	p := &stubPeer{addr: l.Addr().String(), answer: answer}
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.err != nil {
			return p.err
		}
		return stream.SendMsg(p.answer)
	}))
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	t.Cleanup(func() { s.Stop(); serving.Wait() })
	return p
}

func (p *stubPeer) set(answer proto.Message, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer, p.err = answer, err
}

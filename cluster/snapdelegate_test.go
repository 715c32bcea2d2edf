package cluster_test

import (
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// geography simulates distances by giving each node a position on a line. Node 1 is the only voter, so it always leads.
type geography struct {
	zones     [4]string
	positions [4]time.Duration
	crowded   bool // if true, all links are congested
	// If this function is set and returns true for a snapshot or a delegation, that transfer fails.
	refuse func(from int, m *pb.Message) bool

	mu      sync.Mutex
	senders []int // the nodes that have sent a snapshot which node 3 then installed
}

// placedTransport is a memTransport that implements cluster.Links.
type placedTransport struct {
	memTransport
	*geography
}

func (p placedTransport) RoundTripTo(_ storage.RaftGroupID, r storage.ReplicaID) (time.Duration, bool) {
	return (p.positions[p.node] - p.positions[nodeOf(r)]).Abs(), true
}

func (p placedTransport) Window(g storage.RaftGroupID, r storage.ReplicaID) int64 {
	if p.crowded {
		return 1 << 20
	}
	d, _ := p.RoundTripTo(g, r)
	return d.Milliseconds() / 5 << 20
}

func (p placedTransport) SendSnapshot(g storage.RaftGroupID, m *pb.Message, open func() (*pb.Snapshot, error), body func(io.Writer) error, done func(error)) {
	if p.refuse != nil && p.refuse(p.node, m) {
		done(errors.New("refused"))
		return
	}
	p.memTransport.SendSnapshot(g, m, open, body, func(err error) {
		if err == nil && m.GetTo() == 33 {
			p.mu.Lock()
			p.senders = append(p.senders, p.node)
			p.mu.Unlock()
		}
		done(err)
	})
}

// start returns a group with the voter 11 and the learner 22, and an empty node 3.
func (x *geography) start(t *testing.T) *testCluster {
	c := newTestCluster(t, smallLogs, func(cfg *cluster.Config) {
		cfg.Tick, cfg.Transport = 20*time.Millisecond, placedTransport{cfg.Transport.(memTransport), x}
		cfg.Zone = func(_ storage.RaftGroupID, r storage.ReplicaID) string { return x.zones[nodeOf(r)] }
	})
	c.open(2, newDisk(), 22, true)
	c.change("l22")
	for range 10 {
		c.propose(1000)
	}
	c.agree()
	return c
}

func TestNearestReplicaSendsTheSnapshot(t *testing.T) {
	const ms = time.Millisecond
	site := [4]string{1: "a", 2: "c", 3: "c"}
	for name, test := range map[string]struct {
		x    *geography
		want string
	}{
		"in the receiver's zone":     {&geography{zones: site}, "2"},
		"much nearer":                {&geography{positions: [4]time.Duration{2: 75 * ms, 3: 80 * ms}}, "2"},
		"as far, but somewhere else": {&geography{positions: [4]time.Duration{2: -80 * ms, 3: 80 * ms}}, "1"},
		"all in one zone":            {&geography{zones: [4]string{1: "a", 2: "a", 3: "a"}}, "1"},
		"no zones":                   {&geography{}, "1"},
		"the delegation is refused":  {&geography{zones: site, refuse: func(_ int, m *pb.Message) bool { return replica.IsDelegation(m) }}, "1"},
		"its snapshot is refused":    {&geography{zones: site, refuse: func(from int, _ *pb.Message) bool { return from == 2 }}, "1"},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				c := test.x.start(t)
				c.open(3, newDisk(), 33, true)
				c.change("l33")
				c.agree()
				eventually(t, "the sender's result", func() bool { return len(c.nodes[1].engine.Status(0).Snapshots) == 0 })
				test.x.mu.Lock()
				defer test.x.mu.Unlock()
				testkit.Prints(t, "senders", "["+test.want+"]", test.x.senders)
			})
		})
	}
}

func TestDelegateDeclinesWhatDoesNotFit(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := new(geography).start(t)
		c.open(3, newDisk(), 33, true)
		s := c.nodes[2].engine.Status(0)
		for want, change := range map[string]func(*replica.Delegation){
			"does not fit":               func(*replica.Delegation) {}, // the receiver is not in the configuration
			"has not applied":            func(d *replica.Delegation) { d.Index++ },
			cluster.ErrNotLeader.Error(): func(d *replica.Delegation) { d.Term-- },
		} {
			d := replica.Delegation{Leader: 11, Delegate: 22, Receiver: 33, Term: s.Term, Index: s.Applied}
			change(&d)
			if err := c.nodes[2].engine.ReceiveSnapshot(0, d.Message(), nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestOnlyALocalReceiverSlowsProposals(t *testing.T) {
	for name, test := range map[string]struct {
		x     *geography
		slows bool
	}{
		"far":                           {&geography{positions: [4]time.Duration{3: 80 * time.Millisecond}}, false},
		"a narrow link to another zone": {&geography{zones: [4]string{1: "a", 2: "a", 3: "c"}, crowded: true}, false},
		"a busy local network":          {&geography{crowded: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				c := test.x.start(t)
				stalled, resume := make(chan struct{}), make(chan struct{})
				stall := sync.OnceFunc(func() { close(stalled) })
				c.mesh.mu.Lock()
				c.mesh.sending = func(_ int, body func() error) {
					stall()
					<-resume
					_ = body()
				}
				c.mesh.mu.Unlock()
				c.open(3, newDisk(), 33, true)
				c.change("l33")
				<-stalled
				for range 200 { // twice what logs may hold
					c.propose(1000)
				}
				testkit.Equal(t, "pressure", c.nodes[1].engine.LogHoldPressure(0) > 0, test.slows)
				close(resume)
				c.agree()
			})
		})
	}
}

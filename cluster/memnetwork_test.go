package cluster_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/storage"
)

// memNetwork carries messages between the engines of one process, with injected faults.
type memNetwork struct {
	mu      sync.Mutex
	engines map[int]*cluster.Engine
	cut     map[[2]int]bool                   // from, to
	lossy   bool                              // every fifth message is lost, every fifth doubled
	sending func(from int, body func() error) // wraps the sending of a snapshot's body; may be nil
	rng     *rand.Rand
	queues  map[[2]int]chan messageBatch
	quit    chan struct{}
	running sync.WaitGroup
}

type messageBatch struct {
	g  storage.RaftGroupID
	ms []*pb.Message
}

// nodeOf returns a replica's node, which the tests encode in its id.
func nodeOf(id storage.ReplicaID) int { return int(id) % 10 }

func newMesh(t testing.TB) *memNetwork {
	m := &memNetwork{
		engines: map[int]*cluster.Engine{}, cut: map[[2]int]bool{}, queues: map[[2]int]chan messageBatch{},
		rng: rand.New(rand.NewPCG(1, 2)), quit: make(chan struct{}),
	}
	t.Cleanup(func() {
		close(m.quit)
		m.running.Wait()
	})
	return m
}

// memTransport is one node's Transport.
type memTransport struct {
	mesh *memNetwork
	node int
}

func (p memTransport) Send(g storage.RaftGroupID, ms []*pb.Message) {
	for _, m := range ms {
		p.mesh.send(p.node, nodeOf(storage.ReplicaID(m.GetTo())), g, m)
	}
}

func (p memTransport) Flush() {}

func (m *memNetwork) send(from, to int, g storage.RaftGroupID, x *pb.Message) {
	m.mu.Lock()
	defer m.mu.Unlock()
	copies := 1
	if m.lossy {
		copies = []int{0, 1, 1, 1, 2}[m.rng.IntN(5)]
	}
	if m.cut[[2]int{from, to}] {
		copies = 0
	}
	q := m.queues[[2]int{from, to}]
	if q == nil {
		q = make(chan messageBatch, 4096)
		m.queues[[2]int{from, to}] = q
		m.running.Go(func() { m.deliver(to, q) })
	}
	for range copies {
		select {
		case q <- messageBatch{g, []*pb.Message{proto.Clone(x).(*pb.Message)}}:
		default:
		}
	}
}

func (m *memNetwork) deliver(to int, q chan messageBatch) {
	for {
		select {
		case <-m.quit:
			return
		case p := <-q:
			if e := m.engine(to); e != nil {
				e.Receive(p.g, p.ms)
			}
		}
	}
}

func (m *memNetwork) engine(node int) *cluster.Engine {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.engines[node]
}

func (m *memNetwork) attach(node int, e *cluster.Engine) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.engines[node] = e
}

// isolate cuts a node off from all others, or joins it again.
func (m *memNetwork) isolate(node int, cut bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for other := range 10 {
		m.cut[[2]int{node, other}], m.cut[[2]int{other, node}] = cut, cut
	}
}

func (m *memNetwork) loses(lossy bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lossy = lossy
}

func (m *memNetwork) blocked(from, to int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cut[[2]int{from, to}]
}

var errCut = errors.New("the line is cut")

func (p memTransport) SendSnapshot(g storage.RaftGroupID, x *pb.Message, open func() (*pb.Snapshot, error), body func(io.Writer) error, done func(error)) {
	m, to := p.mesh, nodeOf(storage.ReplicaID(x.GetTo()))
	e := m.engine(to)
	if e == nil || m.blocked(p.node, to) {
		done(errCut)
		return
	}
	var err error
	if x.Snapshot, err = open(); err != nil {
		done(err)
		return
	}
	m.mu.Lock()
	sending := m.sending
	m.mu.Unlock()
	r, w := io.Pipe()
	m.running.Go(func() {
		send := func() error {
			err := body(breakableWriter{w, func() bool { return m.blocked(p.node, to) }})
			_ = w.CloseWithError(err)
			return err
		}
		if sending == nil {
			_ = send() // the receiver has the error
			return
		}
		sending(p.node, send)
	})
	m.running.Go(func() {
		err := e.ReceiveSnapshot(g, proto.Clone(x).(*pb.Message), r)
		_ = r.CloseWithError(errCut)
		done(err)
	})
}

// breakableWriter fails once its link is cut.
type breakableWriter struct {
	io.Writer
	cut func() bool
}

func (l breakableWriter) Write(b []byte) (int, error) {
	if l.cut() {
		return 0, errCut
	}
	return l.Writer.Write(b)
}

// quickTicks shortens the tick, so that elections take 50 to 100 ms.
func quickTicks(c *cluster.Config) { c.Tick = 5 * time.Millisecond }

// Package fakerelay is an in-memory node for the client's tests. It numbers, deduplicates, grants
// and settles by the rules of docs/internals/replication.md, and has hooks to inject faults. It stores
// nothing on disk, and is not a reference for a node's behaviour. Start with relay.go; cluster.go
// adds nodes and partition leaders.
package fakerelay

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Stored is a packet that was accepted.
type Stored struct {
	Repo, ID string
	Sequence uint64
	Producer string
	Raw      []byte // the CodePacket as it was sent
}

// Packet decodes the stored packet.
func (s *Stored) Packet() *waystationv1.CodePacket {
	p := new(waystationv1.CodePacket)
	if err := proto.Unmarshal(s.Raw, p); err != nil {
		panic(fmt.Sprintf("unmarshal stored packet: %v", err)) // it was parsed before
	}
	return p
}

// Relay is the fake node. Set its hooks before the first call.
type Relay struct {
	endpoint

	// OnPacket may refuse a packet by returning a result with a Code. With the code
	// "ACCEPT_UNKNOWN", the packet is stored but answered with UNKNOWN.
	OnPacket func(p *wire.Packet) *wire.ResultView
	// OnFrame and OnAnswer may end the stream with an error: OnFrame before a frame is processed,
	// OnAnswer after that but before the answer is sent.
	OnFrame, OnAnswer func(frame int) error
	// OnDescribe, if set, answers DescribeCluster.
	OnDescribe func() *waystationv1.DescribeClusterResponse
	// OnProducer is called after OpenProducer has raised the epoch, and before it answers.
	OnProducer func()
	// OnOpen may refuse a stream.
	OnOpen func(method string) error
	// OnSettle may refuse a settlement.
	OnSettle func(s *waystationv1.Settlement) *waystationv1.Error
	// OnRenew may refuse a renewal.
	OnRenew func(l *waystationv1.LeaseRef) *waystationv1.Error
	// OnDelivery may change a delivery before it is sent.
	OnDelivery func(d *waystationv1.Delivery)
	// Returnable makes the node announce that it accepts returned leases.
	Returnable bool
	// Lease is the duration of a lease, 30 s by default. MaxBatch limits the packets of a grant, 32
	// by default.
	Lease    time.Duration
	MaxBatch int

	mu       sync.Mutex
	repos    map[string]*repo
	epochs   map[string]uint64
	records  map[producerKey]*producerRecord
	sessions map[string]*session // by group/worker
	lanes    map[string]*lane    // by group/repo
	token    uint64
	fail     error         // set by Fail
	cut      chan struct{} // closed to end all streams
	changed  chan struct{} // closed when there may be something to grant
	pool     *codec.Pool
	settled  []*waystationv1.Settlement
	opened   *waystationv1.WorkOpen
	renewals int
	frames   int
}

// callHook returns the result of a hook, or the zero value if the hook is not set.
func callHook[A, R any](hook func(A) R, arg A) (result R) {
	if hook != nil {
		result = hook(arg)
	}
	return result
}

type repo struct {
	stored []*Stored
	ids    map[string]*Stored
}

// Start starts a fake node. Stop ends it.
func Start() *Relay {
	r := &Relay{
		Lease: 30 * time.Second, MaxBatch: 32,
		repos: make(map[string]*repo), epochs: make(map[string]uint64), records: make(map[producerKey]*producerRecord),
		sessions: make(map[string]*session), lanes: make(map[string]*lane),
		cut: make(chan struct{}), changed: make(chan struct{}), token: 100,
		pool: codec.NewPoisonedPool(),
	}
	r.serve(r, r.pool)
	return r
}

// Opened returns the WorkOpen message of the latest worker.
func (r *Relay) Opened() *waystationv1.WorkOpen {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.opened
}

// Cut ends all streams, as a lost connection does.
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.cut)
	r.cut = make(chan struct{})
}

// Fail is called from OnPacket. It ends the current frame's stream with err. The frame is not
// answered, and its remaining packets are dropped.
func (r *Relay) Fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail = err
}

func (r *Relay) cutSignal() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cut
}

var errCut = status.Error(codes.Unavailable, "cut")

// Forget drops the producer records, as a node does after seven idle days.
func (r *Relay) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.records)
}

// Packets returns what a repository has accepted, in order.
func (r *Relay) Packets(name string) []*Stored {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rp := r.repos[name]; rp != nil {
		return slices.Clone(rp.stored)
	}
	return nil
}

// Settled returns the settlements that were accepted, in order.
func (r *Relay) Settled() []*waystationv1.Settlement {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.settled)
}

// Counts returns how many frames were received and leases renewed.
func (r *Relay) Counts() (frames, renewals int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.frames, r.renewals
}

// OpenProducer returns the next epoch of a producer name.
func (r *Relay) OpenProducer(_ context.Context, req *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error) {
	r.mu.Lock()
	r.epochs[req.GetProducer()]++
	epoch := r.epochs[req.GetProducer()]
	r.mu.Unlock()
	if r.OnProducer != nil {
		r.OnProducer()
	}
	return &waystationv1.OpenProducerResponse{Producer: req.GetProducer(), Epoch: epoch}, nil
}

// DescribeCluster returns the result of OnDescribe, or an empty description without it.
func (r *Relay) DescribeCluster(context.Context, *waystationv1.DescribeClusterRequest) (*waystationv1.DescribeClusterResponse, error) {
	if r.OnDescribe == nil {
		return &waystationv1.DescribeClusterResponse{}, nil
	}
	return r.OnDescribe(), nil
}

// Call stores a packet without any checks, and answers as if a worker had settled it as done.
func (r *Relay) Call(_ context.Context, req *waystationv1.CallRequest) (*waystationv1.CallResponse, error) {
	p := req.GetPacket()
	n := r.Add(p)
	return &waystationv1.CallResponse{
		Receipt: &waystationv1.Receipt{RepoId: p.GetRepoId(), PacketId: p.GetPacketId(), Sequence: n},
		Result:  &waystationv1.PacketResult{RepoId: p.GetRepoId(), Group: req.GetGroup(), Sequence: n, State: "done"},
	}, nil
}

// Add stores a packet without any checks, and returns its sequence.
func (r *Relay) Add(p *waystationv1.CodePacket) uint64 {
	raw, err := proto.Marshal(p)
	if err != nil {
		panic(fmt.Sprintf("marshal packet: %v", err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.store(p.GetRepoId(), p.GetPacketId(), p.GetPosition().GetProducer(), raw).Sequence
}

func (r *Relay) store(name, id, producer string, raw []byte) *Stored {
	rp := r.repos[name]
	if rp == nil {
		rp = &repo{ids: make(map[string]*Stored)}
		r.repos[name] = rp
	}
	s := &Stored{Repo: name, ID: id, Sequence: uint64(len(rp.stored) + 1), Producer: producer, Raw: raw}
	rp.stored = append(rp.stored, s)
	if id != "" {
		rp.ids[id] = s
	}
	r.notifyChange()
	return s
}

// notifyChange wakes all sessions. The caller holds r.mu.
func (r *Relay) notifyChange() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// LookupPacket finds a packet by its sequence or id.
func (r *Relay) LookupPacket(_ context.Context, req *waystationv1.LookupPacketRequest) (*waystationv1.LookupPacketResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rp := r.repos[req.GetRepoId()]
	if rp == nil {
		return nil, status.Error(codes.NotFound, "no such repository")
	}
	s := rp.ids[req.GetPacketId()]
	if n := req.GetSequence(); n > 0 && n <= uint64(len(rp.stored)) {
		s = rp.stored[n-1]
	}
	if s == nil {
		return nil, status.Error(codes.NotFound, "no such packet")
	}
	return &waystationv1.LookupPacketResponse{
		Packet: &waystationv1.StoredPacket{Packet: s.Packet(), Sequence: s.Sequence}, Sequence: s.Sequence,
		Groups: []*waystationv1.PacketState{{Group: "ci", State: "waiting"}},
	}, nil
}

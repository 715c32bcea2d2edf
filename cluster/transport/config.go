package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/storage"
)

// Config configures a Transport. Zero sizes and durations are not defaults: start from
// DefaultConfig. The callbacks are called concurrently from the transport's goroutines, and must
// not call Stop.
type Config struct {
	// Self, Boot and Life are this data folder's identity. Name is the node's label.
	Self       identity.NodeID
	Boot, Life uint64
	Name       string
	// Cluster is zero if this node has not joined a cluster yet. Until SetCluster, it then accepts
	// only gRPC connections.
	Cluster meta.ClusterID
	// Feature is the highest feature level that this build supports, and Format is its storage
	// format. Both are sent to peers, whose Admit checks them.
	Feature, Format uint32

	// Listener accepts all connections from peers. Stop closes it.
	Listener net.Listener
	// Dial connects to a peer's port. nil means net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS is used in both directions; nil disables it. With ClientAuth set it is mutual. Without a
	// ServerName, the dialled host is verified. See CurrentTLS for a configuration that changes.
	TLS *tls.Config
	// AcceptPlain also accepts connections without TLS, and DialPlain dials without it. They let a
	// running cluster change over.
	AcceptPlain, DialPlain bool

	// Resolve returns the node of a replica. It must be fast. For a replica that it does not know,
	// the transport uses the node that the replica's messages came from.
	Resolve func(storage.RaftGroupID, storage.ReplicaID) (identity.NodeID, bool)
	// Address returns a node's host:port. It is called before each attempt to connect, and may
	// block briefly.
	Address func(identity.NodeID) (string, bool)
	// Admit is the last check of a peer's hello, on both ends of a connection; nil admits all. Its
	// error is sent to the peer. An error that wraps ErrRemoved, ErrCopied or ErrIncompatible wraps
	// the same sentinel there.
	Admit func(Hello) error
	// Receive takes ownership of received messages of one group. It must not block.
	Receive func(storage.RaftGroupID, []*pb.Message)
	// BeginBatch, if set, is called before a network frame's messages are passed to Receive. The
	// function that it returns is called afterwards.
	BeginBatch func() (end func())
	// ReceiveSnapshot receives a snapshot. m is the MsgSnap as it was sent. body returns io.EOF
	// only if all data arrived intact. The result is sent to the sender; nil counts as success only
	// if body was read to its end. There is one call at a time.
	ReceiveSnapshot func(from identity.NodeID, g storage.RaftGroupID, m *pb.Message, body io.Reader) error
	// Entries returns entries in [lo, hi) of a group's log. The result is limited to maxBytes, but has at least one entry. The call
	// may block. The transport uses it if the appends for a far peer did not fit in memory. If Entries is nil, no peer counts as far.
	Entries func(g storage.RaftGroupID, lo, hi, maxBytes uint64) ([]*pb.Entry, error)
	// Unreachable, if set, is called for each dropped append message, for raft's ReportUnreachable.
	// It must not block. Send may call it too.
	Unreachable func(storage.RaftGroupID, storage.ReplicaID)
	// OnExit, if set, is called when the port of a previously connected node refuses connections,
	// which means that its process has ended. It must not block.
	OnExit func(identity.NodeID)
	// OnPathChange, if set, is called when a node has become unreachable, or when a detour to the node has begun or ended.
	// The callback should close the connections that DialPort has opened to that node. It must not block.
	OnPathChange func(identity.NodeID)
	// Acked, if set, returns this node's record of what a peer's replicas have acknowledged, in at
	// most MaxAcked bytes. It is sent in the hello. OnHello, if set, is called with the hello of
	// each accepted peer, before the first message of that connection. Both must be fast.
	Acked   func(peer identity.NodeID) string
	OnHello func(Hello)
	// Headroom returns how many bytes this node may write before it reaches its disk reserve,
	// negative if it is below the reserve. The value is sent to peers. It must be fast. nil means
	// no limit.
	Headroom func() int64
	// Wall returns this node's clock in Unix nanoseconds. nil means the system clock.
	Wall func() int64

	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// QueuedMessages and QueuedBytes limit the append messages queued for one near peer.
	// ControlMessages and ControlBytes limit all other messages.
	QueuedMessages, QueuedBytes   int
	ControlMessages, ControlBytes int
	// Receivers is the number of connections, up to 8, among which a near peer divides its appends for this node.
	// One goroutine reads each. Zero means one.
	Receivers int
	// FrameBytes is the size at which no more messages are added to a network frame.
	FrameBytes int
	// MessageBytes is the size limit of one message. The largest accepted network frame has
	// FrameBytes plus one such message.
	MessageBytes int

	// Keepalive is the interval between pings. A ping waits up to a quarter longer for a frame to
	// share a write with. A connection is closed if nothing arrives for Timeout, or if transferring
	// a frame takes longer than WriteTimeout.
	Keepalive, Timeout, WriteTimeout time.Duration
	// DialTimeout limits one attempt to connect. The delay between attempts starts at BackoffMin
	// and doubles up to BackoffMax, with jitter.
	DialTimeout, BackoffMin, BackoffMax time.Duration
	// DetourHold is how long a recovered link must keep working before its detour ends.
	DetourHold time.Duration

	// HelloTimeout is how long a new connection may take to identify itself. PendingConns limits
	// such connections; beyond it, the oldest is closed.
	HelloTimeout time.Duration
	PendingConns int
	// GRPCBacklog limits the gRPC connections that wait for GRPCListener's Accept.
	GRPCBacklog int
	// MaxPeers limits the number of known nodes.
	MaxPeers int

	// SnapshotBytesPerSecond limits the total rate of the snapshots that this node sends; 0 means
	// no limit. QueuedSnapshots limits the snapshots queued for one peer.
	SnapshotBytesPerSecond int64
	QueuedSnapshots        int
	// SnapshotStall is how long a live receiver may accept no bytes of a snapshot before the
	// transfer fails.
	SnapshotStall time.Duration
	// SnapshotWait is how long an incoming snapshot waits for its turn. After that time the
	// receiver answers that it is busy, and the sender retries.
	SnapshotWait time.Duration
}

// DefaultConfig returns limits suited to a local network. Timeout and DialTimeout are extended for each
// peer that is further away. The caller sets the other fields.
func DefaultConfig() Config {
	return Config{
		QueuedMessages:  8192,
		QueuedBytes:     64 << 20,
		ControlMessages: 8192,
		ControlBytes:    4 << 20,
		FrameBytes:      1 << 20,
		MessageBytes:    16 << 20,

		Keepalive:    400 * time.Millisecond,
		Timeout:      2 * time.Second,
		WriteTimeout: 5 * time.Second,
		DialTimeout:  time.Second,
		BackoffMin:   25 * time.Millisecond,
		BackoffMax:   500 * time.Millisecond,
		DetourHold:   10 * time.Second,

		HelloTimeout: 5 * time.Second,
		PendingConns: 128,
		GRPCBacklog:  64,
		MaxPeers:     1024,

		SnapshotBytesPerSecond: 64 << 20,
		QueuedSnapshots:        64,
		SnapshotStall:          time.Minute,
		SnapshotWait:           2 * time.Second,
	}
}

// Validate returns all errors in c, joined.
func (c *Config) Validate() error {
	var errs check.Faults
	errs.Need(!c.Self.IsZero(), "node id is missing")
	errs.Need(c.Listener != nil, "listener is missing")
	errs.Need(c.Resolve != nil && c.Address != nil, "resolver of replicas or of addresses is missing")
	errs.Need(c.Receive != nil && c.ReceiveSnapshot != nil, "receiver of messages or of snapshots is missing")
	errs.Need(c.Logger != nil, "logger is missing")
	errs.Need(c.Registerer != nil, "registerer is missing")
	errs.Need(len(c.Name) <= maxName, "name is too long")
	errs.Need(c.QueuedMessages > 0 && c.QueuedBytes > 0 && c.ControlMessages > 0 && c.ControlBytes > 0, "queue limits must be positive")
	errs.Need(c.FrameBytes > 0 && c.MessageBytes > 0, "frame and message bytes must be positive")
	errs.Need(c.FrameBytes+c.MessageBytes <= maxBody, "frame and message bytes must be at most %d together", maxBody)
	errs.Need(c.Keepalive > 0 && c.Timeout > c.Keepalive, "keepalive must be positive and less than the timeout")
	errs.Need(c.WriteTimeout > 0 && c.DialTimeout > 0 && c.HelloTimeout > 0 && c.DetourHold > 0, "timeouts must be positive")
	errs.Need(c.BackoffMin > 0 && c.BackoffMax >= c.BackoffMin, "minimum back-off must be positive and at most the maximum")
	errs.Need(c.PendingConns > 0 && c.GRPCBacklog > 0 && c.MaxPeers > 0, "connection limits must be positive")
	errs.Need(c.SnapshotBytesPerSecond >= 0 && c.QueuedSnapshots > 0 && c.SnapshotStall > 0 && c.SnapshotWait > 0, "snapshot limits must be positive")
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("transport configuration: %w", err)
	}
	return nil
}

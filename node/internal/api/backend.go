package api

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Relay accepts packets. *actors.Relay implements it.
type Relay interface {
	// Offer takes ownership of f and answers each packet exactly once, through sink. It does not
	// wait for the answers.
	Offer(f *actors.Frame, sink actors.Sink)
	// Parked reports whether a repository is parked on this node. A repository is parked when its actor is stopped after repeated failures.
	// Parked covers only the default namespace. For other namespaces, use LocalReads.Repository.
	Parked(repo string) bool
	// Unpark restarts a parked repository on its partition's leader. It reports whether the
	// repository was parked.
	Unpark(ctx context.Context, repo string) (was bool, err error)
}

// RoutedRelay is a Relay that forwards packets to the partition leaders. It also lists those leaders, so
// that clients can send to them directly.
type RoutedRelay interface {
	Relay
	// Routes returns an encoded PublishStreamResponse that has only the routes, and a channel that
	// is closed when the routes change. The message is immutable. Both are nil while no routes are
	// known.
	Routes() (message []byte, changed <-chan struct{})
	// CallLeaderOf makes a call to the leader of a repository's partition. If this node is the leader, it makes no call
	// and returns true. The response must be a message or a *codec.Raw.
	CallLeaderOf(ctx context.Context, repo, method string, request proto.Message, response any) (local bool, err error)
}

// Resolver is a Relay that accepts any spelling of a repository's name.
type Resolver interface {
	// Resolve returns the stored name of the repository that a sender calls repo.
	Resolve(ctx context.Context, repo string) (string, error)
}

// Delivery delivers packets to workers. It combines *delivery.Service, with its sessions behind an
// interface, and *query.Handler.
type Delivery interface {
	Open(ctx context.Context, cfg delivery.SessionConfig) (Session, error)
	Pull(ctx context.Context, cfg delivery.PullConfig) ([]delivery.Delivery, error)
	Settle(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error)
	Renew(ctx context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error)
	Queries
}

// Session is the node's state for one connected worker. *delivery.Connection implements it.
type Session interface {
	Ready() <-chan struct{}
	Done() <-chan struct{}
	Err() error
	Take(limit int, dst []delivery.Delivery) []delivery.Delivery
	Held() int
	// GroupLeaseMs returns the group's lease duration, which applies to workers that do not set their own.
	GroupLeaseMs() uint32
	// GroupMaxAttempts returns the group's limit on attempts, or 0 for none.
	GroupMaxAttempts() uint32
	// Pending reports whether more deliveries may arrive without a wait. It does not block.
	Pending() bool
	SetCredit(n uint32)
	Settle(list []delivery.Settlement, done func([]delivery.SettleReply))
	Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply))
	// Return returns leases on which the worker has not started. No attempt is counted. The return may be lost in an election.
	Return(list []delivery.LeaseRef)
	Drain()
	Release()
	Close()
}

// LocalReads reads the repositories of the partitions that this node leads. For any other repository, Calls passes the
// request to the leader, and returns the leader's response.
type LocalReads interface {
	Inspect(ctx context.Context, repo string, name query.PacketName, o query.LookupOptions) (*query.PacketInfo, error)
	ReadPackets(ctx context.Context, repo string, from repository.Seq, limit uint32) ([]query.StoredPacket, repository.Seq, error)
	// AwaitPacket blocks until a repository's head has reached seq, or the given time has passed.
	AwaitPacket(ctx context.Context, repo string, seq repository.Seq, wait time.Duration) error
	// RepositoryIn describes a repository. If a group is given, the response may omit all other groups.
	RepositoryIn(ctx context.Context, repo, group string) (*waystationv1.GetRepositoryResponse, error)
	UnorderedID(ctx context.Context, repo string) (string, error)
	Lane(ctx context.Context, q query.LaneQuery) (*waystationv1.ReadLaneResponse, error)
	SearchText(ctx context.Context, q query.TextQuery) (*waystationv1.SearchPacketsResponse, error)
}

// Queries reads packets, repositories, results, live output and dead letters. It also writes output, and
// redrives and discards dead letters. *query.Handler implements it.
type Queries interface {
	LocalReads
	DeadLetters(ctx context.Context, q query.DeadLetterQuery) ([]*waystationv1.DeadLetter, string, error)
	CountDead(ctx context.Context, q query.DeadLetterQuery) (*waystationv1.CountDeadLettersResponse, error)
	Result(ctx context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error)
	ReadOutput(ctx context.Context, q query.OutputQuery) (*waystationv1.ReadOutputResponse, error)
	WriteOutput(ctx context.Context, w query.OutputWrite) (*waystationv1.WriteOutputResponse, error)
	SaveCheckpoint(ctx context.Context, w query.OutputWrite) error
	RedriveOrDiscard(ctx context.Context, o query.DeadLetterCommand) (query.DeadLetterProgress, error)
	// LogTimeMs returns the log time, by which dead letters are dated, in Unix milliseconds.
	LogTimeMs() int64
}

// Cluster manages nodes, consumer groups and producers. A method that is named after an API call serves that call.
type Cluster interface {
	// OpenProducer assigns a producer its next epoch. It returns once all partitions refuse the
	// lower epochs.
	OpenProducer(ctx context.Context, q *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error)
	// Describe lists the nodes and partitions. It queries each node, with a short timeout.
	Describe(ctx context.Context) *waystationv1.DescribeClusterResponse
	// DrainNode moves the replicas off a node, which is given by name or id. If q.Undo is set, it cancels the drain instead.
	DrainNode(ctx context.Context, q *waystationv1.DrainNodeRequest) (*waystationv1.DrainNodeResponse, error)
	// RemoveNode removes a node from the cluster permanently.
	RemoveNode(ctx context.Context, q *waystationv1.RemoveNodeRequest) (*waystationv1.RemoveNodeResponse, error)
	// DeleteGroup deletes a consumer group, and returns once no partition serves it.
	DeleteGroup(ctx context.Context, q *waystationv1.DeleteGroupRequest) (*waystationv1.DeleteGroupResponse, error)
	// CreateGroup creates a consumer group, and returns once every partition knows it.
	CreateGroup(ctx context.Context, q *waystationv1.CreateGroupRequest) (*waystationv1.CreateGroupResponse, error)
	// UpdateGroup changes the settings that are present in q, and returns once every partition uses them.
	UpdateGroup(ctx context.Context, q *waystationv1.UpdateGroupRequest) (*waystationv1.UpdateGroupResponse, error)
	// Groups returns the consumer groups of the request's namespace, sorted by name. It uses only this node's view, which may be out of date.
	// With a name, it returns only that group, if it exists. The groups' settings may be shared, and must not be modified.
	Groups(ctx context.Context, name string) ([]*waystationv1.Group, error)
	// ResolveGroup returns one consumer group, whose settings must not be modified. It catches up with meta if q asks for
	// that, and before it reports that the group does not exist.
	ResolveGroup(ctx context.Context, q *waystationv1.ResolveGroupRequest) (*waystationv1.ResolveGroupResponse, error)
	// ListWorkers lists the workers of one group or of all groups, on all nodes.
	ListWorkers(ctx context.Context, q *waystationv1.ListWorkersRequest) (*waystationv1.ListWorkersResponse, error)
	// Verify compares the replicas of every raft group.
	Verify(ctx context.Context, limit time.Duration) (*waystationv1.VerifyClusterResponse, error)
	// Export streams one raft group's state from its leader. send blocks while the receiver does
	// not read.
	Export(ctx context.Context, group uint32, send func(*waystationv1.ExportGroupResponse) error) error
}

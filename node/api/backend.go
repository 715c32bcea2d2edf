package api

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Relay takes packets in. *actors.Relay is one.
type Relay interface {
	// Offer takes f over and answers each packet once through sink. It does not
	// wait for the answers.
	Offer(f *actors.Frame, sink actors.Sink)
	// Parked says whether the repository's actor kept failing and is stopped.
	Parked(repo string) bool
	// Unpark gives such a repository another chance, where its partition is led. It
	// answers whether it was parked.
	Unpark(ctx context.Context, repo string) (was bool, err error)
}

// Routed is a Relay that forwards, and tells senders who leads what, so that they
// need not have it forward.
type Routed interface {
	Relay
	// Routes is a PublishStreamResponse with routes and nothing else, which never
	// changes, and a channel that is closed once there is another one. Both are nil
	// as long as nothing is known.
	Routes() (message []byte, changed <-chan struct{})
}

// Resolver is a Relay that takes any spelling of a repository's name.
type Resolver interface {
	// Resolve returns the name under which a repository is kept that a sender calls repo.
	Resolve(ctx context.Context, repo string) (string, error)
}

// Delivery hands packets out. delivery.Service is one, with its sessions
// behind an interface.
type Delivery interface {
	Open(ctx context.Context, cfg delivery.SessionConfig) (Session, error)
	Pull(ctx context.Context, cfg delivery.PullConfig) ([]delivery.Delivery, error)
	Settle(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error)
	Renew(ctx context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error)
	Reads
}

// Session is a worker's connection. *delivery.Connection is one.
type Session interface {
	Ready() <-chan struct{}
	Done() <-chan struct{}
	Err() error
	Take(limit int, dst []delivery.Delivery) []delivery.Delivery
	Held() int
	// Pending says whether more may come at once. It does not block.
	Pending() bool
	SetCredit(n uint32)
	Settle(list []delivery.Settlement, done func([]delivery.SettleReply))
	Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply))
	// Return gives leases back, uncharged, of which the worker has begun nothing.
	Return(list []delivery.LeaseRef)
	// Returnable says whether all nodes understand that.
	Returnable() bool
	Drain()
	Release()
	Close()
}

// Reads looks at what is there, and ends dead letters. query.Handler does it.
type Reads interface {
	Lookup(ctx context.Context, repo string, name query.PacketName) (*query.PacketInfo, error)
	ReadPackets(ctx context.Context, repo string, from repository.Seq, limit uint32) ([]query.StoredPacket, repository.Seq, error)
	Repository(ctx context.Context, repo string) (*query.RepositoryInfo, error)
	DeadLetters(ctx context.Context, q query.DeadLetterQuery) ([]query.DeadLetter, string, error)
	Result(ctx context.Context, q query.ResultQuery) (*query.PacketResult, error)
	EndDead(ctx context.Context, o query.DeadLetterCommand) (query.DeadLetterProgress, error)
	// LogTimeMs is the time that dead letters are dated by, in Unix milliseconds.
	LogTimeMs() int64
}

// Cluster knows nodes, partitions and producers.
type Cluster interface {
	// OpenProducer gives a producer's name its next epoch, once all partitions
	// refuse the lower ones.
	OpenProducer(ctx context.Context, producer string) (epoch uint64, err error)
	// Describe says what nodes and partitions there are. It asks the nodes, each for
	// a moment only.
	Describe(ctx context.Context) *waystationv1.DescribeClusterResponse
	// Drain has a node, given by name or id, give away what it has, or with undo
	// makes it an ordinary one again.
	Drain(ctx context.Context, node string, undo bool) error
	// Remove ends a node's membership for good.
	Remove(ctx context.Context, node string) error
	// DeleteGroup deletes a consumer group, and returns once no partition serves it.
	DeleteGroup(ctx context.Context, name string) error
	// CreateGroup makes a consumer group, and returns once every partition knows it.
	CreateGroup(ctx context.Context, name string, s *waystationv1.GroupSettings) (*waystationv1.Group, error)
	// UpdateGroup changes the settings that s gives, and returns once every
	// partition goes by them.
	UpdateGroup(ctx context.Context, name string, s *waystationv1.GroupSettings) (*waystationv1.Group, error)
	// Groups are the consumer groups by name.
	Groups() ([]*waystationv1.Group, error)
	// Workers are the workers of a group, or of all groups, on any node.
	Workers(ctx context.Context, q *waystationv1.ListWorkersRequest) (*waystationv1.ListWorkersResponse, error)
	// Verify compares all replicas of everything.
	Verify(ctx context.Context, limit time.Duration) (*waystationv1.VerifyClusterResponse, error)
	// Export sends one group's state, as it is where it is led. send blocks as the
	// receiver does.
	Export(ctx context.Context, group uint32, send func(*waystationv1.ExportGroupResponse) error) error
}

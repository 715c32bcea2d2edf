package route

import (
	"context"
	"errors"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/check"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// Config configures a Router.
type Config struct {
	// HashSeed is the cluster's, as in actors.Config.
	HashSeed uint64
	// ClusterID identifies the cluster to clients.
	ClusterID string
	// Namespaces finds the namespaces of the calls that other nodes forward. If it is nil, there is only
	// the default namespace.
	Namespaces api.NamespaceResolver
	// Gate checks the keys of those calls again. If it is nil, they are all admitted.
	Gate *access.Gate
	// Limits are the limits of the public API. They are the same on every node.
	Limits wire.Limits

	// CreditBytes and CreditPackets limit the unanswered packets that this node has forwarded to
	// one partition.
	CreditBytes   int
	CreditPackets int
	// LinkPackets limits the unanswered packets forwarded to one node, over all its partitions. It
	// should be below the number of packets that a server reads from a stream ahead of its answers.
	LinkPackets int
	// FrameBytes limits the size of a forwarded publish frame. A larger packet gets its own frame.
	FrameBytes int
	// DeliveryBytes limits the packets that one leader sends to this node for one worker, until the worker has taken them. The last
	// response may exceed it.
	DeliveryBytes int
	// FormerLeaderTimeout is how long a former leader has to answer the packets sent to it.
	FormerLeaderTimeout time.Duration
	// AnswerTimeout ends a stream that has unanswered packets and receives no answer for this long.
	AnswerTimeout time.Duration
	// CallTimeout limits a forwarded call, in addition to the caller's own deadline.
	CallTimeout time.Duration
	// CountOverload is called for packets that are refused for lack of credit. It must not block,
	// and may be nil.
	CountOverload func(reason, message string, n int)
	// DiskRefusal returns a refusal if full disks keep a partition from committing, and otherwise nil. It must not block,
	// and may be nil.
	DiskRefusal func(repository.PartitionID) *refuse.Refusal
	// TakeBack is delivery.Service.TakeBack of this node. If it is nil, no lease is taken back.
	TakeBack func(context.Context, *peerv1.TakeBackRequest) (*peerv1.TakeBackResponse, error)
}

// DefaultConfig returns the settings for a new cluster in one region.
func DefaultConfig() Config {
	return Config{
		Limits:      wire.DefaultLimits(),
		CreditBytes: 16 << 20, CreditPackets: 4096, LinkPackets: 15_000, FrameBytes: 1 << 20, DeliveryBytes: 6 << 20,
		FormerLeaderTimeout: 300 * time.Millisecond, AnswerTimeout: 10 * time.Second, CallTimeout: 10 * time.Second,
	}
}

// Validate checks the settings that depend on the cluster or on the node's limits. It joins all problems into one error.
func (c *Config) Validate() error {
	errs := check.Faults{c.Limits.Validate()}
	errs.AddIf(c.FrameBytes > c.Limits.FrameBytes, "frame bytes: %d, at most %d are allowed in a frame", c.FrameBytes, c.Limits.FrameBytes)
	largest := c.Limits.MessageBytes()
	errs.AddIf(c.CreditBytes < largest, "credit bytes: %d, must hold the largest packet of %d", c.CreditBytes, largest)
	return errors.Join(errs...)
}

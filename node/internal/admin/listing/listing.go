// Package listing answers `group list` and `repos`. It asks every node for the counts of the partitions that the node leads
// (package census), and merges them. groups.go lists the groups, and group_pages.go and group_table.go divide that list into
// pages. repos.go lists the repositories, and search.go searches them. unordered.go finds the unordered packets of a name.
// metric.go exports the age of each group's oldest packet.
package listing

import (
	"context"
	"sync"

	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/admin/flow"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// Census counts in the partitions that this node leads. *census.Census implements it.
type Census interface {
	Groups(ctx context.Context, scope repository.Scope) []*peerv1.CountedPartition
	Repos(ctx context.Context, q *peerv1.RankReposRequest) ([]census.Row, []repository.PartitionID, error)
	SearchRepos(ctx context.Context, q *peerv1.SearchReposRequest) (*peerv1.SearchReposResponse, error)
	CountUnordered(ctx context.Context, q *peerv1.CountUnorderedRequest) (*peerv1.CountUnorderedResponse, error)
	Waits(ctx context.Context) map[string]*peerv1.CountedGroup
}

// Cluster is what the listings need from the rest of the node. The methods with a context act in its
// namespace, and take and return plain names.
type Cluster interface {
	// Groups returns the group with a name, if it exists, or all groups for "".
	Groups(ctx context.Context, name string) ([]*waystationv1.Group, error)
	// GroupRecords returns meta's undecoded records of the groups in the namespace of ctx. Their names include the namespace prefix.
	GroupRecords(ctx context.Context) []meta.ConsumerGroup
	// GroupID returns a group's id, or a refusal.
	GroupID(ctx context.Context, name string) (repository.GroupID, error)
	ListWorkers(ctx context.Context, q *waystationv1.ListWorkersRequest) (*waystationv1.ListWorkersResponse, error)
	// Leaders returns this node and every other node that leads a partition.
	Leaders() peers.Nodes
}

// Listings lists groups and repositories. It also answers other nodes' requests for counts. It is safe for concurrent use.
type Listings struct {
	// The field Flows must be set before the first request for a page of groups.
	Flows *flow.Tracker

	census  Census
	cluster Cluster
	layout  func() partition.Layout

	mu     sync.Mutex
	tables map[namespace.ID]*groupTable
}

// New returns the Listings of a node.
func New(c Census, cluster Cluster, layout func() partition.Layout) *Listings {
	return &Listings{census: c, cluster: cluster, layout: layout, tables: map[namespace.ID]*groupTable{}}
}

// Package overview reports the cluster's health: its problems (findings.go), a group's stuck repositories (stuck.go), and the traffic and
// latency of the last hour (figures.go).
//
// Each node reports on itself and on the partitions that it leads (inspect.go, sampler.go). The node that the client calls merges these
// reports. No majority is needed, so the overview also works during an outage. It then says which reports are missing. Callers share a
// result for a short time (shared.go), so that the load does not grow with the number of open consoles.
package overview

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// Config has the parts of a node that an Overview reads. The functions must be safe for concurrent use.
type Config struct {
	Self     identity.NodeID
	Meta     *meta.Store
	Gate     *access.Gate
	Member   *member.Member
	Relay    *actors.Relay
	Census   *census.Census
	Delivery *delivery.Service

	// Describe asks all nodes about the cluster.
	Describe func(context.Context) *waystationv1.DescribeClusterResponse
	// Groups yields the groups of all namespaces.
	Groups iter.Seq[*repository.GroupConfig]
	// GroupID returns the id of a group in the context's namespace, or a refusal.
	GroupID func(ctx context.Context, name string) (repository.GroupID, error)
	// Workers asks all nodes for the workers of the given groups. The names must include the namespace prefix.
	Workers func(ctx context.Context, groups []string) map[string][]diagnosis.Worker
	// FallsBehind reports whether a group's backlog has grown within the last minute.
	FallsBehind func(repository.GroupID) bool
	// NamespaceName returns a namespace's name, or "" if it is deleted.
	NamespaceName func(namespace.ID) string
	// MachineFindings returns the findings about this node's disk, clock and the like. It must not block.
	MachineFindings func() []*waystationv1.Finding
	// PortUsage returns the use of this node's limits on connections.
	PortUsage func() []census.Usage
	// UnusedGroups returns the groups with unprocessed work that --unused-groups will delete, if this node decides that.
	UnusedGroups func() []census.Usage
	// LastBackupMs returns the start of the last backup that this node knows of, or 0.
	LastBackupMs func() int64
	// NowMs returns the log time.
	NowMs func() int64
}

// Overview serves ListFindings, ListStuckRepositories and GetFigures, and answers the related requests of other nodes. It
// collects figures only while Run is running. It is safe for concurrent use.
type Overview struct {
	cfg Config

	checks  shared[struct{}, *check]
	stuck   shared[repository.GroupID, *inspection]
	fetches shared[int64, []string] // for each sampling step, the nodes that did not send their samples

	untaken atomic.Pointer[map[namespace.ID]untakenPackets] // nil before the first count

	history          history
	namespaceHistory namespaceHistory
}

const (
	// shareFor is how long an answer is cached. The time grows with the number of groups that have work, because each makes the answer costlier.
	shareFor, sharePerGroup, maxShare = 2 * time.Second, 10 * time.Millisecond, 10 * time.Second
	// askTimeout is how long a node has to answer. The node may first wait for a scan of its partitions, and then for the list of workers.
	askTimeout = watchWait + member.ReportTimeout + 500*time.Millisecond
)

// New returns the Overview of a node.
func New(c Config) *Overview { return &Overview{cfg: c} }

// The method running returns this node, the partition leaders, and the nodes that sent a heartbeat recently. It omits
// the other nodes, because waiting for them would only delay the answer.
func (o *Overview) running() peers.Nodes {
	m := o.cfg.Member
	return m.Select(slices.AppendSeq(m.Leaders().IDs, maps.Keys(m.Contact().Heard))...)
}

// missing returns the names of the members that did not answer.
func missing[A any](m *member.Member, answers map[identity.NodeID]A) (names []string) {
	for _, id := range m.All().IDs {
		if _, ok := answers[id]; !ok {
			names = append(names, m.NameOf(id))
		}
	}
	slices.Sort(names)
	return names
}

func (o *Overview) groupsByID() map[repository.GroupID]*repository.GroupConfig {
	groups := map[repository.GroupID]*repository.GroupConfig{}
	for g := range o.cfg.Groups {
		groups[g.ID] = g
	}
	return groups
}

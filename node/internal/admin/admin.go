package admin

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup/copies"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/audit"
	"github.com/waystation/waystation/node/internal/admin/demand"
	"github.com/waystation/waystation/node/internal/admin/flow"
	"github.com/waystation/waystation/node/internal/admin/groupcontrol"
	"github.com/waystation/waystation/node/internal/admin/keys"
	"github.com/waystation/waystation/node/internal/admin/listing"
	"github.com/waystation/waystation/node/internal/admin/overview"
	"github.com/waystation/waystation/node/internal/admin/scheduler"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/node/internal/route"
	"github.com/waystation/waystation/node/internal/route/naming"
	"github.com/waystation/waystation/node/plug"
	"github.com/waystation/waystation/storage"
)

// Config holds the node's components that are created before the Admin. The functions must be safe for concurrent use.
type Config struct {
	Settings *config.Config
	Limits   wire.Limits
	Self     identity.NodeID
	// Founder is true on the node that creates the cluster. That node's flags become the cluster's settings.
	Founder bool
	// TargetLevel is the feature level after an upgrade.
	TargetLevel uint32

	Meta   *meta.Store
	Calls  *meta.Calls
	Member *member.Member
	Engine *cluster.Engine
	Relay  *actors.Relay
	State  *storage.State
	Copies *copies.Copies
	Census *census.Census
	Gate   *access.Gate
	Audit  *audit.Recorder
	Health *api.Health
	// Webhooks checks the keys for webhooks. It may be nil.
	Webhooks plug.Webhooks

	// CaughtUp reports whether Meta has applied all entries that existed before this node started.
	CaughtUp func() bool
	// Unrecoverable reports whether a partition will stay unavailable on all nodes until this node restarts.
	Unrecoverable func(*actors.Partition) bool
	// Problem describes a problem that does not stop this node from serving, or returns "".
	Problem func() string
	// MachineFindings returns the current problems of this node's machine, such as its disk and clock.
	MachineFindings func() []*waystationv1.Finding
	// PortUsage returns the use of this node's limits on connections.
	PortUsage func() []census.Usage
	// DiskHeadroom returns the free bytes above the disk reserve, and whether the free space can be measured.
	DiskHeadroom func() (bytes int64, known bool)
	// SplitProgress is split.Splitter.Ask.
	SplitProgress func(context.Context, peers.Nodes) map[identity.NodeID]*peerv1.DescribeSplitResponse
	// MarkFolder records a feature level in the data folder, so that a version that does not support the level refuses to open the folder.
	MarkFolder func(level uint32) error
	// Unsearched lists this node's folders that may hold packets, and that an erase leaves alone.
	Unsearched func() []string
	// NamespaceName returns a namespace's name, or "" if it is deleted or not known yet.
	NamespaceName func(namespace.ID) string
	// Names replaces node ids with names in errors.
	Names identity.Names

	// Disk is the file system of the data folder.
	Disk storage.FS

	Clock      *logclock.Clock
	WallClock  func() time.Time
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Admin is one node's part in the administration of its cluster. It implements api.Cluster, and is safe for concurrent use after Attach.
type Admin struct {
	Config
	Access         *Access
	Namespaces     *Namespaces
	ConsumerGroups *Groups
	Schedules      *scheduler.Runner
	Peer           *PeerService // set by Attach

	delivery  *delivery.Service
	queries   *query.Handler
	router    *route.Router
	spellings *naming.Names

	views        *metaViews
	keys         *keys.Service
	broadcaster  *partitionBroadcaster
	listings     *listing.Listings
	overview     *overview.Overview
	demand       *demand.Meter
	flows        *flow.Tracker
	erasure      *confirmer
	groupControl *groupcontrol.Control
	lastBackup   *lastBackup

	timedOutPoll atomic.Pointer[timedOutPoll]   // the latest call of PollWorkers that timed out
	unusedSoon   atomic.Pointer[[]census.Usage] // the result of the latest check for unused groups

	// Only Reconcile uses the fields below.
	lastUnusedCheck time.Time
	flagsCompared   bool
}

// New returns the Admin of a node. The delivery service and the router depend on the Admin, so the caller creates them
// afterwards and passes them to Attach.
func New(c Config) (a *Admin, err error) {
	a = &Admin{Config: c}
	a.Namespaces, a.Access = newNamespaces(a), &Access{a}
	a.keys = keys.NewService(a.Access, c.Webhooks)
	a.views = newMetaViews(c.Meta, a.Namespaces.lastOperation, c.Member.Allow)
	a.broadcaster = &partitionBroadcaster{admin: a, unrecoverable: c.Unrecoverable}
	a.ConsumerGroups, a.erasure = newGroups(a), a.newConfirmer()
	if a.lastBackup, err = newLastBackup(a); err != nil {
		return nil, err
	}
	a.Schedules, err = a.newScheduleRunner()
	return a, err
}

// Attach completes the Admin. It must be called once, before the node serves or leads a partition.
func (a *Admin) Attach(d *delivery.Service, q *query.Handler, r *route.Router, spellings *naming.Names) {
	a.delivery, a.queries, a.router, a.spellings = d, q, r, spellings
	a.listings = listing.New(a.Census, a, a.Relay.Layout)
	a.flows = a.newFlowTracker()
	a.listings.Flows = a.flows
	a.demand = demand.New(d, a, a.Relay.Layout)
	a.groupControl = a.newGroupControl()
	a.overview = a.newOverview()
	a.Peer = &PeerService{a, a.listings, a.overview, a.demand, a.flows, a.groupControl, a.Copies.Service(), a.erasure, a.lastBackup}
}

// Run publishes the packets of schedules, enforces the disk limits and measures demand, until ctx ends.
func (a *Admin) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	tasks.Go(func() { a.Schedules.Run(ctx) })
	tasks.Go(func() { a.overview.Run(ctx) })
	tasks.Go(func() { a.exchangeDiskUsage(ctx) })
	tasks.Go(func() { a.flows.Run(ctx) })
	a.demand.Run(ctx)
	tasks.Wait()
}

type keyService = keys.Service

// management combines, by embedding, the parts that serve the API's management calls. Each call goes to the method with the call's name.
type management struct {
	*Admin
	*Namespaces
	*groupcontrol.Control
	*listing.Listings
	*overview.Overview
	*scheduler.Service
	*keyService
	*audit.Recorder
	*lastBackup
	api.Unimplemented // placeholders for the calls that package api serves itself
}

// Management returns the server for the API's management calls, and the meter that tells autoscalers how many workers a group needs.
func (a *Admin) Management() (waystationv1.WaystationServer, api.DemandMeter) {
	schedules := scheduler.NewService(scheduleHost{a}, a.Calls)
	return management{a, a.Namespaces, a.groupControl, a.listings, a.overview, schedules, a.keys, a.Audit, a.lastBackup, api.Unimplemented{}}, scalerMeter{a.demand, a}
}

// PeerService answers the administrative requests of other nodes (part of peerv1.PeerServer). Its methods are spread over this package.
type PeerService struct {
	admin *Admin
	*listing.Listings
	*overview.Overview
	*demand.Meter
	*flow.Tracker
	*groupcontrol.Control
	*copies.Service
	*confirmer
	*lastBackup
}

// Leaders returns this node and every other node that leads a partition.
func (a *Admin) Leaders() peers.Nodes { return a.Member.Leaders() }

// Unordered returns the index of the unordered packets that were sent under each name.
func (a *Admin) Unordered() api.UnorderedIndex { return a.listings }

// ledPartition returns the partition that another node has named, if this node leads it. The other node may know another layout.
func (a *Admin) ledPartition(id uint32) (p *actors.Partition, ok bool) {
	if id >= uint32(a.Relay.Layout().End()) {
		return nil, false
	}
	p = a.Relay.Partition(partition.ID(id))
	_, ok = p.Leading()
	return p, ok
}

// ReconcileInterval is how often the node calls Reconcile without being notified of a change.
const ReconcileInterval = time.Second

// reconcileTimeout limits one call of Reconcile.
const reconcileTimeout = time.Minute

// Reconcile applies the settings, namespaces, consumer groups and feature level to the partitions that this
// node leads, and deletes unused groups. Only one goroutine may call it.
func (a *Admin) Reconcile(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reconcileTimeout)
	defer cancel()
	v := a.Meta.View()
	if v.Cluster.FeatureLevel < feature.Oldest {
		return nil // the cluster does not exist yet, or waits for RaiseToOldestLevel
	}
	err := configurePartitions(ctx, a.Relay, a.Founder, &a.Settings.Seed, v.Cluster.FeatureLevel)
	if err == nil {
		err = a.followFeatureLevel(ctx, feature.Oldest) // until then, a partition refuses the groups
	}
	a.flagsCompared = a.flagsCompared || a.logIgnoredFlags()
	if err == nil {
		err = a.ConsumerGroups.reconcile(ctx)
	}
	if err == nil {
		err = a.followFeatureLevel(ctx, v.Cluster.FeatureLevel) // last, so that a stalled partition does not delay the groups
	}
	a.deleteUnusedGroups(ctx)
	return err
}

package server

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/due"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/actors/timing/spans"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/backup/copies"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/admin"
	"github.com/waystation/waystation/node/internal/admin/listing"
	"github.com/waystation/waystation/node/internal/admin/split"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/node/internal/route"
	"github.com/waystation/waystation/node/internal/route/naming"
	"github.com/waystation/waystation/node/internal/route/scope"
	"github.com/waystation/waystation/node/internal/server/usage"
	"github.com/waystation/waystation/storage"
)

// startEngine starts the raft engine with the meta group, from which the node learns its other
// replicas.
func (n *node) startEngine(b *member.Membership, in *instance) (err error) {
	c := cluster.DefaultConfig()
	c.Log, c.State, c.Clock, c.Fatal = n.stores.log, n.stores.state, n.clock.NowMs, in.fail
	c.OnLeaderChange, c.HoldAtStart = n.member.NotifyLeaderChanged, true
	c.ReadOnFollowers = func(g storage.RaftGroupID) bool { return g == meta.MetaGroup }
	c.CheckSpace, c.Room = n.disk.checkSnapshotSpace, n.disk.room
	c.IsUrgent = func(g storage.RaftGroupID) bool { return g == meta.MetaGroup }
	c.OnTimedCheck = n.reclaimInBackground
	c.Transport, c.Logger, c.Registerer = n.member.Transport(), n.logger, in.registry
	// Until the level is raised, the node must be able to return to a release that does not know detached entries.
	c.MayDetach = func() bool { return n.meta.View().Cluster.FeatureLevel >= feature.Oldest }
	c.Zone, c.ReplicaDiskFull = n.member.ZoneOfReplica, n.member.ReplicaDiskFull
	c.PartitionNumber = func(g storage.RaftGroupID) int { return n.meta.View().Cluster.PartitionNumber(g) }
	in.resources.configureEngine(&c, int(b.Partitions)+int(n.meta.View().Cluster.Splits)+1)
	in.hooks.configureEngine(&c)
	if n.engine, err = cluster.Open(c); err != nil {
		return err
	}
	n.stores.engine.Store(n.engine)
	n.calls = meta.NewCalls(n.meta, n.engine, n.member)
	add := n.engine.JoinGroup
	if b.Founder && b.Replica == meta.FirstReplica {
		add = n.engine.AddGroup
	}
	if err := member.TombstoneOldMeta(n.stores.log, b); err != nil {
		return err
	}
	// A quarantined replica is replaced once the node runs.
	if err := add(meta.MetaGroup, b.Replica, n.meta); err != nil && !errors.Is(err, cluster.ErrQuarantined) {
		return err
	}
	n.member.Attach(n.engine, n.meta, n.calls)
	n.startedEngine.Store(n.engine)
	n.engine.Start()
	if in.hooks.OnEngineStart != nil {
		in.hooks.OnEngineStart(n.engine)
	}
	return nil
}

// initTimeout limits one attempt to create the cluster. initRetryDelay is the pause between two attempts.
const initTimeout, initRetryDelay = 5 * time.Second, 20 * time.Millisecond

// createCluster initializes meta unless the cluster already exists. It retries until ctx ends.
func (n *node) createCluster(ctx context.Context, b *member.Membership) {
	init := meta.Init{
		Cluster: b.Cluster, Name: b.Name, Partitions: b.Partitions, HashSeed: b.HashSeed, FeatureLevel: n.targetLevel, Node: n.member.Self(),
	}
	for !n.meta.View().Created() {
		limited, cancel := context.WithTimeout(ctx, initTimeout)
		_, err := n.calls.Init(limited, init)
		cancel()
		if err == nil || errors.Is(err, meta.ErrAlreadyCreated) {
			break
		}
		n.logger.Debug("there is no cluster yet", slog.Any("error", err))
		if !cadence.Sleep(ctx, initRetryDelay) {
			return
		}
	}
	if b.Name != n.cfg.ClusterName {
		n.logger.Warn("data folder belongs to a cluster of another name", slog.String("cluster", b.Name), slog.String("flag", n.cfg.ClusterName))
	}
}

// packShare returns a function that says which fraction of the packets to compress under the current load, or nil to compress always.
func (n *node) packShare() func() float64 {
	if n.cfg.Compression == "always" {
		return nil
	}
	return usage.NewPackShare(usage.Config{System: host.ThisSystem(), CPUTime: host.CPUTime, Work: n.engine.Work}, n.engine.LogFill).Share
}

func (n *node) startActors(b *member.Membership, in *instance) (err error) {
	c := actors.DefaultConfig()
	c.Partitions, c.Splits, c.HashSeed = int(b.Partitions), int(n.meta.View().Cluster.Splits), b.HashSeed
	c.NeedsSettings = func() { cadence.Wake(n.changed) }
	c.OnSeal = func(repository.PartitionID) { n.splitter.Notify() }
	c.NotProposed, c.Damaged, c.HasNoFollowers, c.NowMs = notProposed, n.stores.quarantineIfReplaceable, n.engine.HasNoOtherReplica, n.clock.NowMs
	c.CachedEntry = n.engine.CachedEntry
	c.Groups, c.HasGroup, c.ReportsForLeaderless = n.collectedGroups, n.hasGroup, n.member.ReportsForLeaderless
	c.Namespaces, c.Tracer = n.namespaceName, spans.Tracer(in.traces, n.namespaceName, func(id repository.PartitionID) int { return n.relay.Layout().Number(id) })
	c.PackShare, c.NeverPack = n.packShare(), n.cfg.Compression == "never"
	c.QuorumRoundTrip, c.SpillPressure = n.member.QuorumRoundTrip, n.engine.SpillPressure
	in.resources.configureRelay(&c, &n.cfg.Limits)
	if in.hooks.Network != nil && in.hooks.Network.Listen != nil {
		c.FarBeat = 0 // an in-memory network may use a fake clock, and the beat's kernel timer would stop that clock
	}
	if n.relay, err = actors.NewRelay(c, n.engine, n.stores.state, n.logger, in.registry); err != nil {
		return err
	}
	for _, p := range n.relay.Partitions() { // log time must never decrease, even if the wall clock was set back
		n.clock.Raise(repository.Read(p, (*repository.View).LogTime))
	}
	n.splitter, err = split.New(split.Config{
		Self: n.stores.id.Node, Meta: n.meta, Calls: n.calls, Member: n.member, Engine: n.engine, Relay: n.relay,
		Log: n.stores.log, State: n.stores.state, CheckSpace: n.disk.checkSplitSpace, Logger: n.logger,
	})
	if err != nil {
		return err
	}
	if err := n.startAdmin(b, in); err != nil {
		return err
	}
	d := delivery.DefaultConfig()
	d.NowMs, d.Mono = n.clock.NowMs, n.engine.UnpausedTime
	d.StopVariant, d.Groups = n.admin.ConsumerGroups.StopVariant, n.collectedGroups
	d.Namespaces, d.Tracer = n.namespaceName, c.Tracer
	d.Workers = n.admin.PollWorkers
	d.CallLeader, d.Room = n.callLeader, n.maintenanceRoom
	d.DisksFull = func(p repository.PartitionID) bool { return n.fullMajorityRefusal(p) != nil }
	d.Buffers = codec.NewPool()
	in.resources.configureDelivery(&d)
	if n.delivery, err = delivery.New(d, n.relay, n.admin.ConsumerGroups, n.logger, in.registry); err != nil {
		return err
	}
	n.census.LimitedBy, n.census.OldestLeases = n.delivery.LimitedBy, n.delivery.OldestLeases
	q := query.DefaultConfig()
	q.NowMs, q.Mono = d.NowMs, d.Mono
	in.resources.configureQueries(&q)
	if n.queries, err = query.New(q, n.relay, n.delivery, n.logger, in.registry); err != nil {
		return err
	}
	n.relay.Listen(&partitionListener{n.delivery, n})
	return nil
}

// startAdmin creates the admin service and the components that only this service uses.
func (n *node) startAdmin(b *member.Membership, in *instance) (err error) {
	n.census = census.New(n.relay, n.clock.NowMs)
	n.admin, err = admin.New(admin.Config{
		Settings: n.cfg, Limits: wireLimits(&n.cfg.Limits), Self: n.stores.id.Node, Founder: b.Founder, TargetLevel: n.targetLevel,
		Meta: n.meta, Calls: n.calls, Member: n.member, Engine: n.engine, Relay: n.relay, Census: n.census,
		Copies: copies.New(copies.Config{
			Self: n.stores.id.Node, Nodes: n.member, Engine: n.engine, Meta: n.meta, Calls: n.calls, Partition: n.relay.Partition,
			Log: n.stores.log, State: n.stores.state, OnDamage: n.stores.quarantineIfReplaceable, BytesPerSecond: copies.DefaultBytesPerSecond, Logger: n.logger,
			HoldSends: func(ctx context.Context) error { return n.due.HoldSends(ctx) }, // n.due is created later
		}),
		State: n.stores.state, DiskHeadroom: n.disk.knownHeadroom, SplitProgress: n.splitter.Ask,
		Gate: n.security.gate, Audit: n.security.audit, Health: in.health, PortUsage: in.ports.usage, Webhooks: in.hooks.Integrations.Webhooks,
		CaughtUp: n.caughtUp, Unrecoverable: n.unrecoverable, Problem: n.problem, MachineFindings: n.machineFindings, MarkFolder: n.markDataFolder,
		Unsearched:    func() []string { return unsearchedFolders(n.cfg.DataDir) },
		NamespaceName: n.namespaceName, Names: n.events.names(),
		Disk: in.hooks.disk(), Clock: n.clock, WallClock: in.hooks.wallClock(), Logger: n.logger, Registerer: in.registry,
	})
	if err != nil {
		return err
	}
	n.security.host.Access = n.admin.Access
	return in.registry.Register(listing.AgeCollector(n.census, n.collectedGroups, n.namespaceName, n.clock.NowMs))
}

// namespaceName returns a namespace's name, or "" if the namespace is deleted or not known here yet.
// It does not block.
func (n *node) namespaceName(id namespace.ID) string {
	if id == namespace.Default {
		return namespace.DefaultName
	}
	x, _ := n.meta.View().NamespaceByID(id)
	return x.Name
}

// startRouter creates the router, which forwards API requests to the partitions' leaders.
func (n *node) startRouter(b *member.Membership, in *instance) (err error) {
	c := route.DefaultConfig()
	c.HashSeed, c.Limits = b.HashSeed, wireLimits(&n.cfg.Limits)
	c.ClusterID, c.CountOverload = b.Cluster.String(), n.relay.CountOverload
	c.Namespaces, c.Gate = n.admin.Namespaces, n.security.gate
	c.TakeBack, c.DiskRefusal = n.delivery.TakeBack, n.fullMajorityRefusal
	c.FrameBytes, c.DeliveryBytes = min(c.FrameBytes, c.Limits.FrameBytes), 2*in.resources.replyBytes()
	n.router, err = route.New(c, scope.Relay{Relay: n.relay}, scope.NewDelivery(n.delivery, n.queries), routingView{n}, n.member.Pool(), n.logger, in.registry)
	if err != nil {
		return err
	}
	n.spellings = naming.New(n.router.Spelling, n.cfg.Limits.RepoIDBytes)
	n.admin.Attach(n.delivery, n.queries, n.router, n.spellings)
	relay := n.spellings.Relay(n.router)
	offerSends := func(f *actors.Frame, sink actors.Sink) {
		f.Key = access.NodeKey // the worker's key was checked with the settlement, and may have ended since
		relay.Offer(f, sink)
	}
	timersHeld := func() bool { return n.meta.View().TimersHeld() }
	if n.due, err = due.New(due.Config{Offer: offerSends, TimersHeld: timersHeld, NowMs: n.clock.NowMs, Logger: n.logger}, in.registry); err != nil {
		return err
	}
	return in.registry.Register(n.admin.ForecastCollector())
}

// maxResponseBytes limits a response with packets, unless a single packet is larger. gRPC clients
// accept 4 MiB by default.
const maxResponseBytes = 3 * mib

// notProposed reports whether an error of the engine means that the proposal will certainly not be
// committed.
func notProposed(err error) bool {
	return errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, cluster.ErrDropped) ||
		errors.Is(err, cluster.ErrStopped) || errors.Is(err, cluster.ErrNoGroup)
}

// partitionListener passes the partitions' events to the delivery service and the runner of timers and sends, and wakes reconcileLoop
// when this node starts to lead a partition.
type partitionListener struct {
	*delivery.Service
	node *node
}

// LeaderStarted implements actors.PartitionListener.
func (l *partitionListener) LeaderStarted(p *actors.Partition, term uint64) {
	// Log time must not fall behind the time that earlier leaders used.
	l.node.clock.Raise(repository.Read(p, (*repository.View).LogTime))
	l.Service.LeaderStarted(p, term)
	l.node.due.Lead(p)
	l.node.admin.Schedules.Notify()
	cadence.Wake(l.node.changed)
}

// LeaderStopped implements actors.PartitionListener.
func (l *partitionListener) LeaderStopped(p *actors.Partition, term uint64) {
	l.node.due.Follow(p)
	l.Service.LeaderStopped(p, term)
}

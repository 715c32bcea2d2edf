package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/due"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/admin"
	"github.com/waystation/waystation/node/internal/admin/split"
	"github.com/waystation/waystation/node/internal/api"
	"github.com/waystation/waystation/node/internal/httpapi"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/node/internal/route"
	"github.com/waystation/waystation/node/internal/route/naming"
	"github.com/waystation/waystation/node/internal/route/scope"
	"github.com/waystation/waystation/storage"
)

// node holds the components behind the API.
type node struct {
	cfg           *config.Config
	logger        *slog.Logger
	events        *eventRecorder
	security      *security
	stores        *stores
	clock         *logclock.Clock
	member        *member.Member
	meta          *meta.Store
	calls         *meta.Calls
	engine        *cluster.Engine
	relay         *actors.Relay
	delivery      *delivery.Service
	due           *due.Runner
	queries       *query.Handler
	spellings     *naming.Names
	router        *route.Router
	peers         *route.Service
	toolWaits     httpapi.ToolWaits
	census        *census.Census
	admin         *admin.Admin
	splitter      *split.Splitter
	disk          *diskMonitor
	admission     *admissionControl
	reclaimer     atomic.Pointer[spillReclaimer] // nil until the disk tasks run
	copyBytes     atomic.Int64                   // see measureCopyBytes
	disksFull     atomic.Bool                    // see nameFullDisks
	startedEngine atomic.Pointer[cluster.Engine] // for callbacks of the stores, which are opened before the engine
	changed       chan struct{}                  // wakes reconcileLoop after a change of leadership or of meta
	targetLevel   uint32                         // feature level of a new cluster, and after an upgrade
	resigned      atomic.Bool                    // the node is stopping and gives up its leaderships
	metaCurrent   atomic.Bool                    // see caughtUp
	background    context.Context                // of the tasks
	stopTasks     context.CancelFunc
	logOutput     *LossyWriter // may be nil
	health        *api.Health

	ready          *readyMonitor               // set before the API is served
	outageAccepted atomic.Bool                 // the start no longer waits for leaders: see startDuringOutage
	startEnded     atomic.Bool                 // awaitReady has returned
	stopRequest    atomic.Pointer[stopRequest] // nil until a signal starts --stop-wait

	folderMark     folderMark
	strain         strain
	tasks          sync.WaitGroup
	savedLostFiles sync.Map // file prefixes that saveLostPackets has handled
}

// openNode creates and starts the components. If it fails, it closes what it has opened. Otherwise finishStart must follow.
func openNode(ctx context.Context, in *instance, mc member.Config) (_ *node, err error) {
	n := &node{cfg: &in.cfg, events: &in.events, security: in.security, changed: make(chan struct{}, 1), targetLevel: in.hooks.targetLevel(), logOutput: in.hooks.LogOutput, health: in.health}
	n.logger = scope.NewLogger(in.logger, n.namespaceName)
	if err = n.openDisk(in); err != nil {
		return nil, errors.Join(err, mc.Listener.Close(), in.bootstrap.close(nil))
	}
	defer func() {
		if err != nil {
			stop, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			err = errors.Join(err, n.stop(stop))
			err = errors.Join(err, in.bootstrap.close(n.member))
		}
	}()
	n.clock = logclock.New(0, in.hooks.wallClock()) // raised below, once the partitions are read
	mc.Headroom = n.disk.reportedHeadroom
	mc.Identity, mc.Log = n.stores.id, n.stores.log
	mc.LocalSeeds, mc.GossipPortFallback = in.bootstrap.localGossipAddresses(n.stores.id.Node), in.bootstrap.gossipPortFlexible
	n.meta = n.stores.meta
	n.security.host.opened.Store(n)
	mc.View = n.meta.View
	n.events.setNames(func(id identity.NodeID) string { known, _ := n.meta.View().Node(id); return known.Name })
	if n.member, err = member.Open(mc); err != nil {
		return nil, err
	}
	n.events.setNames(n.member.NameOf)
	n.clock.SetVoters(n.member.Clocks)
	if err = n.member.CheckNoCopyRuns(ctx, n.meta.View()); err != nil {
		return nil, err
	}
	b, err := in.bootstrap.joinOrCreateCluster(ctx, n.member)
	if err != nil {
		return nil, err
	}
	n.markAtStart(b.Founder)
	if err = n.startEngine(&b, in); err != nil {
		return nil, err
	}
	if err = n.startActors(&b, in); err != nil {
		return nil, err
	}
	if err = n.startRouter(&b, in); err != nil {
		return nil, err
	}
	if err = n.registerMetrics(in.registry, in.resources); err != nil {
		return nil, err
	}
	n.meta.Watch(n.followLayout) // first, so that the other watchers find the new partitions
	n.member.Run(member.Callbacks{
		RegisterServices: n.registerPeerServices, Machine: n.stateMachine, DiskFree: n.disk.free.Load, Events: n.latestEvents, Insecure: n.security.exposure,
		ShouldResign: func() bool { return n.resigned.Load() || n.clock.Skewed() || n.disk.full() }, Problem: n.problem, SaveLostEntries: n.saveLostPackets,
		Stopping: n.stopProgress, DiskCapacity: n.disk.capacity, HeldBySplit: n.splitter.Holds, Replace: n.admin.Replace,
	})
	n.meta.Watch(func(*meta.View) { cadence.Wake(n.changed); n.admin.Schedules.Notify(); n.security.gate.Notify() })
	background, stop := context.WithCancel(context.Background())
	n.background, n.stopTasks = background, stop
	if in.hooks.Disk == nil {
		n.tasks.Go(func() { n.watchStoreFiles(background, in.fail) })
	}
	if b.Founder {
		// In the background: a restarting founder may need the other nodes to confirm that the
		// cluster exists, and they need this node to be running.
		n.tasks.Go(func() { n.createCluster(background, &b) })
	}
	n.tasks.Go(func() { n.reconcileLoop(background) })
	n.tasks.Go(func() { n.startDuringOutage(background) })
	n.tasks.Go(func() { n.splitter.Run(background) })
	n.startDiskTasks(background, in.hooks)
	// Before the node is ready, because it may lead some partitions while another has no majority.
	n.tasks.Go(func() { n.admin.Run(background) })
	overloads := func() []actors.Overload { return append(n.relay.Overloads(), in.ports.overloads()...) }
	n.tasks.Go(func() { watchRefusals(background, n.logger, overloads) })
	n.tasks.Go(func() { n.watchDeletions(background) })
	n.tasks.Go(func() { n.watchStrain(background, in) })
	n.tasks.Go(func() { n.security.gate.Run(background) })
	n.tasks.Go(func() { n.security.audit.Run(background) })
	return n, in.bootstrap.announce(n.member)
}

// finishStart blocks until the node can serve.
func (n *node) finishStart(ctx context.Context) error {
	err := n.awaitReady(ctx)
	n.startEnded.Store(true)
	n.admission.update() // before the first packet, now that the voters are known
	n.startReadyMonitor(n.background)
	return err
}

// openDisk starts monitoring the free space, and opens the stores. It deletes the ballast file if too little space is free.
// With --replace, it sets stores that cannot be opened aside.
func (n *node) openDisk(in *instance) (err error) {
	dir, reserve, measure := in.cfg.DataDir, int64(in.cfg.Limits.DiskReserve), in.hooks.freeSpaceFunc()
	removeBallastIfFull(dir, reserve, measure, in.logger)
	if n.disk, err = newDiskMonitor(dir, reserve, measure, in.logger, in.registry); err != nil {
		return err
	}
	if err = registerLostMetric(dir, in.registry); err != nil {
		return err
	}
	n.stores, err = n.openStores(in)
	if storage.IsNoSpace(err) && n.disk.removeBallastForQuota(err) {
		n.stores, err = n.openStores(in)
	}
	if errors.Is(err, storage.ErrCorrupt) && in.cfg.Replace {
		damage := err
		if in.setAside, err = backup.SetAside(dir); err == nil {
			in.logger.Warn("the data folder cannot be opened, so this node joins as a new member: delete the old files once `status` shows all copies",
				slog.String("old_files", in.setAside), slog.Any("error", damage))
			n.stores, err = n.openStores(in)
		}
	}
	return err
}

// keyRanges returns each replica's range of keys. The state store calls it from its start on,
// before the engine exists.
func (n *node) keyRanges() []storage.RaftGroupRange {
	if e := n.startedEngine.Load(); e != nil {
		return e.KeyRanges()
	}
	return nil
}

// reportDamage stops the replica that owns damaged data.
func (n *node) reportDamage(d storage.Damage) {
	if e := n.startedEngine.Load(); e != nil {
		e.ReportDamage(d)
	}
}

// followLayout passes meta's layout to the relay. It runs in the apply loop.
func (n *node) followLayout(v *meta.View) {
	before, l := n.relay.Layout(), v.Cluster.Layout()
	if err := n.relay.SetLayout(l); err != nil {
		n.logger.Error("the new partitions are not used", slog.Any("error", err))
	} else if l.Splits > before.Splits {
		parent := before.NextParent()
		n.logger.Info("partition is split: its halves replace its replica", "partition", l.Number(parent), "group", meta.RaftGroupOf(parent), "partitions", l.Count())
	}
	n.splitter.Notify()
}

// stateMachine returns the state machine of a partition's raft group.
func (n *node) stateMachine(g storage.RaftGroupID) cluster.StateMachine {
	return n.relay.Partition(meta.PartitionOf(g))
}

var (
	_ cluster.SpillPlanner = (*actors.Partition)(nil)
	_ cluster.Detacher     = (*actors.Partition)(nil)
	_ cluster.Eraser       = (*actors.Partition)(nil)
)

// resign starts to hand this node's leaderships to other nodes. It does not block.
func (n *node) resign() {
	n.resigned.Store(true)
	n.member.NotifyResigned()
}

// transferLeaderships hands all of this node's leaderships to other nodes in parallel, where a
// successor exists, and waits until that is done or ctx ends. Leaderships that the node wins later
// are handed over too.
func (n *node) transferLeaderships(ctx context.Context) {
	n.resign()
	for n.member.HasSuccessor() {
		if !cadence.Sleep(ctx, 2*time.Millisecond) {
			n.logger.Warn("not all leaderships were handed over")
			return
		}
	}
}

// stop stops the components from the outside in, all within ctx. The stores are closed last, and
// only if the engine has stopped.
func (n *node) stop(ctx context.Context) error {
	var errs []error
	if n.stopTasks != nil {
		n.stopTasks()
	}
	if n.census != nil {
		n.census.Stop()
	}
	if n.due != nil {
		n.due.Stop()
	}
	if n.router != nil {
		errs = append(errs, n.router.Stop(ctx))
	}
	if n.delivery != nil {
		errs = append(errs, n.delivery.Stop(ctx))
	}
	if n.relay != nil {
		errs = append(errs, n.relay.Stop(ctx))
	}
	if n.member != nil {
		n.member.Stop(ctx)
	}
	if n.peers != nil {
		n.peers.Wait()
	}
	n.tasks.Wait()
	if n.engine != nil {
		// Give the raft engine at least a second even if ctx has expired, because the stores can be closed only after the engine has stopped.
		deadline, _ := ctx.Deadline()
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(time.Until(deadline), time.Second))
		defer cancel()
		if err := n.engine.Stop(last); err != nil {
			return errors.Join(append(errs, err)...)
		}
	}
	return errors.Join(append(errs, n.stores.close())...)
}

// reconcileLoop applies meta's settings and groups to the partitions that this node leads: regularly, and when meta or a leader changes.
func (n *node) reconcileLoop(ctx context.Context) {
	problem := ""
	cadence.Repeat(ctx, admin.ReconcileInterval, n.changed, func() {
		problem = n.logClockProblem(problem)
		if err := n.admin.Reconcile(ctx); err != nil && ctx.Err() == nil {
			n.logger.Warn("partitions are not set up yet", slog.Any("error", err))
		}
	})
}

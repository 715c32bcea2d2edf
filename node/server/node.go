package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/logclock"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/node/api"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/copies"
	"github.com/waystation/waystation/node/member"
	"github.com/waystation/waystation/node/route"
	"github.com/waystation/waystation/storage"
)

// node is the parts behind the API.
type node struct {
	cfg      *config.Config
	logger   *slog.Logger
	events   *events
	stores   *stores
	clock    *logclock.Clock
	member   *member.Member
	meta     *meta.Store
	calls    *meta.Calls
	engine   *cluster.Engine
	relay    *actors.Relay
	delivery *delivery.Service
	queries  *query.Handler
	router   *route.Router
	peers    *route.Service
	spread   *spreader
	copies   *copies.Copies
	groups   *groups
	disk     *disk
	brakes   *brakes
	running  atomic.Pointer[cluster.Engine] // the engine, for the stores, which came before
	changed  chan struct{}                  // a partition is led, or meta has news
	level    uint32                         // the feature level that the node brings the cluster to
	raised   bool                           // its state is marked for the corrected rules
	resigned atomic.Bool                    // it is about to stop
	current  atomic.Bool                    // see caughtUp
	tending  context.CancelFunc

	lookedUnused time.Time // when this node last asked which groups nobody works for; tend's
	tasks        sync.WaitGroup
	aside        sync.Map // what setAside has written, by name
}

// initLimit is what one try to make the cluster may take.
const initLimit = 5 * time.Second

// startLimit is how long a start may take that needs no other node.
const startLimit = time.Minute

// parts are what openNode is given.
type parts struct {
	fs      storage.FS // nil: the disk
	cfg     *config.Config
	sizes   sizes
	founder *founder
	secured *peerTLS // nil without
	member  member.Config
	logger  *slog.Logger
	reg     prometheus.Registerer
	fatal   func(error)
	hooks   Hooks
	events  *events
	ports   *ports
	// view is the cluster for the calls of other nodes, peerHealth what they see of
	// this node: one that drains still serves them.
	view       func(*node) api.Cluster
	peerHealth *api.Health
}

// openNode makes the parts and starts them; they are ready when it returns. What
// it has opened is closed again if it fails.
func openNode(ctx context.Context, x parts) (_ *node, err error) {
	n := &node{cfg: x.cfg, logger: x.logger, events: x.events, changed: make(chan struct{}, 1), level: x.hooks.level()}
	releaseBallast(x.cfg.DataDir, int64(x.cfg.Limits.DiskReserve), x.hooks.measure(), x.logger)
	if n.disk, err = newDisk(x.cfg.DataDir, int64(x.cfg.Limits.DiskReserve), x.hooks.measure(), x.logger, x.reg); err != nil {
		return nil, errors.Join(err, x.member.Listener.Close(), x.founder.close(nil))
	}
	if err = watchLost(x.cfg.DataDir, x.reg); err != nil {
		return nil, errors.Join(err, x.member.Listener.Close(), x.founder.close(nil))
	}
	disks := disks{
		fs: x.fs, dir: x.cfg.DataDir, logger: x.logger, reg: x.reg, fatal: x.fatal, groups: n.ranges, damaged: n.damaged,
	}
	n.stores, err = openStores(disks, x.sizes)
	if storage.NoSpace(err) && n.disk.dropBallast(err) {
		n.stores, err = openStores(disks, x.sizes)
	}
	if err != nil {
		return nil, errors.Join(err, x.member.Listener.Close(), x.founder.close(nil))
	}
	if n.level >= meta.FeatureCorrected {
		if err := n.mark(); err != nil {
			x.logger.Warn("the data folder is not marked for this version yet", slog.Any("error", err))
		}
	}
	defer func() {
		if err != nil {
			stop, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			err = errors.Join(err, n.stop(stop))
			err = errors.Join(err, x.founder.close(n.member))
		}
	}()
	n.clock = logclock.New(0, x.hooks.wall()) // raised below, once the partitions are read
	x.member.Headroom = n.disk.told
	x.member.Identity, x.member.Log = n.stores.id, n.stores.log
	x.member.Near, x.member.FreeGossip = x.founder.near(n.stores.id.Node), x.founder.anyGossip
	if n.meta, err = meta.Open(n.stores.state); err != nil {
		return nil, errors.Join(err, x.member.Listener.Close())
	}
	x.member.View = n.meta.View
	n.events.useNames(func(id identity.NodeID) string { known, _ := n.meta.View().Node(id); return known.Name })
	if n.member, err = member.Open(x.member); err != nil {
		return nil, err
	}
	n.events.useNames(n.member.NameOf)
	n.clock.Follow(n.member.Clocks)
	if err = n.member.Alone(ctx, n.meta.View()); err != nil {
		return nil, err
	}
	b, err := x.founder.belong(ctx, n.member)
	if err != nil {
		return nil, err
	}
	if err = n.startEngine(&b, &x); err != nil {
		return nil, err
	}
	if err = n.startActors(&b, &x); err != nil {
		return nil, err
	}
	if err = n.startRouter(&b, &x); err != nil {
		return nil, err
	}
	if err = n.registerMetrics(x.reg); err != nil {
		return nil, err
	}
	n.copies = copies.New(copies.Config{
		Self: n.stores.id.Node, Nodes: n.member, Engine: n.engine, Meta: n.meta, Calls: n.calls, Partitions: n.relay.Partitions(),
		Damaged: n.stores.giveUp, BytesPerSecond: copies.DefaultBytesPerSecond, Logger: n.logger,
	})
	n.member.Run(member.Work{
		Services: func(s *grpc.Server) {
			n.peers = n.router.Register(s, x.view(n), x.peerHealth)
			n.copies.Register(s)
		},
		Machine: n.machine, Spread: n.spread.here, Workers: n.knownWorkers, DiskFree: n.disk.free.Load, Events: n.latestEvents,
		Resign: func() bool { return n.resigned.Load() || n.clock.Off() || n.disk.full() }, Trouble: n.trouble, SetAside: n.setAside,
	})
	n.meta.Watch(func(*meta.View) { n.ring() })
	tending, stop := context.WithCancel(context.Background())
	n.tending = stop
	if b.Founder {
		// Beside the rest: a founder that starts again may need the others to know
		// that there is a cluster, and they need it.
		n.tasks.Go(func() { n.found(tending, &b) })
	}
	n.tasks.Go(func() { n.tend(tending, b.Founder) })
	n.startBrakes(tending, x.hooks)
	overloads := func() []actors.Overload { return append(n.relay.Overloads(), x.ports.overloads()...) }
	n.tasks.Go(func() { watchRefusals(tending, n.logger, overloads) })
	n.tasks.Go(func() { x.secured.watch(tending) })
	if err = x.founder.announce(n.member); err != nil {
		return nil, err
	}
	err = n.settle(ctx)
	n.brakes.look() // once more before the first packet: now the voters are known
	return n, err
}

// startEngine runs the meta group, and through it learns what else there is.
func (n *node) startEngine(b *member.Belonging, x *parts) (err error) {
	c := cluster.DefaultConfig()
	c.Log, c.State, c.Clock, c.Fatal = n.stores.log, n.stores.state, n.clock.NowMs, x.fatal
	c.Changed, c.Held = n.member.Changed, true
	c.Watched = func(g storage.GroupID) bool { return g == meta.MetaGroup }
	c.Room, c.Full, c.Free = n.disk.room, n.disk.full, n.disk.left
	c.Spare = n.disk.spare
	c.Transport, c.Logger, c.Registerer = n.member.Transport(), n.logger, x.reg
	x.sizes.engine(&c, int(b.Partitions)+1)
	if x.hooks.HoldBytes > 0 {
		c.HoldBytes = x.hooks.HoldBytes
	}
	if n.engine, err = cluster.Open(c); err != nil {
		return err
	}
	n.stores.engine.Store(n.engine)
	n.calls = meta.NewCalls(n.meta, n.engine, n.member)
	add := n.engine.JoinGroup
	if b.Founder && b.Replica == meta.FirstReplica {
		add = n.engine.AddGroup
	}
	if err := member.BuryMeta(n.stores.log, b); err != nil {
		return err
	}
	// A quarantined replica is replaced once the node runs.
	if err := add(meta.MetaGroup, b.Replica, n.meta); err != nil && !errors.Is(err, cluster.ErrQuarantined) {
		return err
	}
	n.member.Attach(n.engine, n.meta, n.calls)
	n.running.Store(n.engine)
	n.engine.Start()
	if x.hooks.Running != nil {
		x.hooks.Running(n.engine)
	}
	return nil
}

// found makes the cluster, unless that is done, and tries until it is or ctx ends.
func (n *node) found(ctx context.Context, b *member.Belonging) {
	init := meta.Init{
		Cluster: b.Cluster, Name: b.Name, Partitions: b.Partitions, HashSeed: b.HashSeed, FeatureLevel: n.level, Node: n.member.Self(),
	}
	for !n.meta.View().Made() {
		limited, cancel := context.WithTimeout(ctx, initLimit)
		_, err := n.calls.Init(limited, init)
		cancel()
		if err == nil || errors.Is(err, meta.ErrMade) {
			break
		}
		n.logger.Debug("there is no cluster yet", slog.Any("error", err))
		select {
		case <-time.After(retryCommand):
		case <-ctx.Done():
			return
		}
	}
	if b.Name != n.cfg.ClusterName {
		n.logger.Warn("data folder belongs to a cluster of another name", slog.String("cluster", b.Name), slog.String("flag", n.cfg.ClusterName))
	}
}

func (n *node) startActors(b *member.Belonging, x *parts) (err error) {
	c := actors.DefaultConfig()
	c.Partitions, c.HashSeed = int(b.Partitions), b.HashSeed
	c.NotProposed, c.Damaged, c.Alone, c.NowMs = notProposed, n.stores.giveUp, n.engine.Alone, n.clock.NowMs
	c.Groups, c.StandsIn = n.groupNames, n.member.StandsIn
	x.sizes.relay(&c, &n.cfg.Limits)
	if n.relay, err = actors.NewRelay(c, n.engine, n.stores.state, n.logger, x.reg); err != nil {
		return err
	}
	if err := n.raiseClock(); err != nil {
		return err
	}
	n.spread = &spreader{
		member: n.member, partitions: n.relay.Partitions(), stranded: n.stranded,
		deleted: func(id uint32) bool { return n.meta.View().GroupDeleted(id) },
	}
	n.groups = newGroups(n.calls, n.meta, n.spread, &n.cfg.Seed, n.logger)
	n.groups.caughtUp = n.caughtUp
	d := delivery.DefaultConfig()
	d.NowMs, d.Mono = n.clock.NowMs, n.engine.Awake
	d.StopVariant, d.Groups = n.groups.stopVariant, n.groupNames
	d.Workers = (&workerCensus{node: n}).workers
	x.sizes.delivery(&d)
	if n.delivery, err = delivery.New(d, n.relay.Partitions(), n.relay.PartitionOf, n.groups, n.logger, x.reg); err != nil {
		return err
	}
	q := query.DefaultConfig()
	q.NowMs, q.Mono = d.NowMs, d.Mono
	x.sizes.queries(&q)
	if n.queries, err = query.New(q, n.relay.Partitions(), n.relay.PartitionOf, n.delivery, n.logger, x.reg); err != nil {
		return err
	}
	n.groups.forget, n.groups.changed = n.delivery.Forget, n.delivery.Update
	n.relay.Listen(&listener{delivery: n.delivery, raise: n.clock.Raise, changed: n.changed})
	return nil
}

// startRouter has the API reach the partitions that other nodes lead.
func (n *node) startRouter(b *member.Belonging, x *parts) (err error) {
	c := route.DefaultConfig()
	c.Partitions, c.HashSeed, c.Limits = int(b.Partitions), b.HashSeed, limits(&n.cfg.Limits)
	c.ClusterID, c.CountOverload = b.Cluster.String(), n.relay.CountOverload
	c.FrameBytes = min(c.FrameBytes, c.Limits.FrameBytes)
	view := routing{member: n.member, self: n.stores.id.Node, view: n.meta.View, lost: n.lost}
	n.router, err = route.New(c, n.relay, localDelivery{n.delivery, n.queries}, view, n.member.Pool(), n.logger, x.reg)
	return err
}

// startBrakes watches the disks, this node's and the others', and what is kept for
// snapshots.
func (n *node) startBrakes(ctx context.Context, h Hooks) {
	strain := n.engine.Strain
	if h.Strain != nil {
		strain = func(storage.GroupID) float64 { return h.Strain() }
	}
	n.brakes = &brakes{partitions: n.relay.Partitions(), voters: n.votersOf, headroom: n.headroom, strain: strain, name: n.member.NameOf}
	spill := newSpillReclaimer(n.stores.state, n.relay.Partitions(), n.disk.free.Load, n.logger)
	n.disk.makeRoom = func() { n.engine.MakeRoom(); spill.ring() }
	n.tasks.Go(func() { spill.watch(ctx) })
	n.tasks.Go(func() { n.disk.watch(ctx) })
	n.tasks.Go(func() { n.brakes.watch(ctx) })
}

// votersOf are the nodes on which a group's voters lie; this one alone while it
// does not know better.
func (n *node) votersOf(g storage.GroupID) (nodes []identity.NodeID) {
	view := n.meta.View()
	for _, r := range n.engine.Status(g).Conf.Voters {
		if id, ok := view.NodeOf(g, r); ok {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// headroom is how many bytes a node, this one too, may write until its disk's reserve
// begins, as it said last.
func (n *node) headroom(id identity.NodeID) (bytes int64, known bool) {
	if id == n.stores.id.Node {
		return n.disk.headroom(), true
	}
	return n.member.Headroom(id)
}

// answerBytes bounds one answer with packets, unless a single one is larger:
// gRPC clients take 4 MiB unless told otherwise.
const answerBytes = 3 * mib

// notProposed says which of the engine's errors are a definite no.
func notProposed(err error) bool {
	return errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, cluster.ErrDropped) ||
		errors.Is(err, cluster.ErrStopped) || errors.Is(err, cluster.ErrNoGroup)
}

// raiseClock puts log time at or above what any partition has seen.
func (n *node) raiseClock() error {
	for _, p := range n.relay.Partitions() {
		if err := p.View(func(m *repository.Machine) error { n.clock.Raise(m.LogTime()); return nil }); err != nil {
			return fmt.Errorf("read log time of partition %d: %w", p.ID(), err)
		}
	}
	return nil
}

// ranges says where the keys of each replica lie. A store asks for it from its
// start on, when there is no engine yet.
func (n *node) ranges() []storage.GroupRange {
	if e := n.running.Load(); e != nil {
		return e.Ranges()
	}
	return nil
}

// damaged stops the replica that a damaged table belongs to.
func (n *node) damaged(d storage.Damage) {
	if e := n.running.Load(); e != nil {
		e.Damaged(d)
	}
}

// machine is the state machine of a partition's group.
func (n *node) machine(g storage.GroupID) cluster.StateMachine { return n.relay.Partitions()[g-1] }

func (n *node) ring() {
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

// tendEvery is how often a node looks whether a partition lacks something, should
// no change have told.
const tendEvery = time.Second

// tend brings settings and groups into the partitions that this node leads, as
// leaderships and meta's groups change.
func (n *node) tend(ctx context.Context, founder bool) {
	tick := time.NewTimer(cadence.Until(time.Now(), tendEvery))
	defer tick.Stop()
	trouble, compared := "", false
	for {
		trouble = n.noteTrouble(trouble)
		limited, cancel := context.WithTimeout(ctx, startLimit)
		v := n.meta.View()
		err := configure(limited, n.relay.Partitions(), founder && v.Made(), &n.cfg.Seed, v.Cluster.FeatureLevel)
		compared = compared || n.noteIgnoredFlags()
		if err == nil {
			err = n.groups.restore(limited)
		}
		if err == nil {
			err = n.raise(limited) // last: groups are used whether all partitions can follow or not
		}
		n.dropUnused(limited)
		cancel()
		if err != nil && ctx.Err() == nil {
			n.logger.Warn("partitions are not set up yet", slog.Any("error", err))
		}
		tick.Reset(cadence.Until(time.Now(), tendEvery))
		select {
		case <-n.changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// handOver gives the leaderships of this node to others, all at once, as far as
// there are any, and waits until that is done or ctx ends. From then on what
// comes back is passed on too.
func (n *node) handOver(ctx context.Context) {
	n.resigned.Store(true)
	n.member.Resigned()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for n.member.Heirs() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			n.logger.Warn("not all leaderships were handed over")
			return
		}
	}
}

// stop takes the parts down, from the outside in. Each is given what is left of
// ctx; the stores close last, if nothing can use them any more.
func (n *node) stop(ctx context.Context) error {
	var errs []error
	if n.tending != nil {
		n.tending()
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
		if err := n.engine.Stop(ctx); err != nil {
			return errors.Join(append(errs, err)...)
		}
	}
	return errors.Join(append(errs, n.stores.close())...)
}

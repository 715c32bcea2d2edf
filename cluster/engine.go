package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// Engine runs the raft groups of one node. It is safe for concurrent use.
type Engine struct {
	cfg       Config
	metrics   *metrics
	transport Transport
	links     Links
	openedAt  time.Time
	awake     *awakeClock // advanced by the ticker

	drivers          []*raftDriver
	writer           *logWriter
	spiller          *spiller
	truncator        *truncator
	scrubber         *scrubber
	collector        *collector
	spillReader      *spillReader
	cacheSizer       *cacheSizer
	snapshotSender   *snapshotSender
	urgentSender     *snapshotSender // for the groups of Config.IsUrgent
	urgentFetcher    *fetcher
	pacedFetcher     *fetcher
	farFetcher       *fetcher
	ticker           *ticker
	background       *backgroundPacer
	receiveSemaphore chan struct{} // capacity 1: one snapshot is received at a time
	applySemaphore   chan struct{} // an element for each entry that is being applied

	groups atomic.Pointer[groupSet] // copied on write, under mu
	// flushHolds counts the goroutines that may be about to send heartbeats: drivers with scheduled
	// groups, and callers that are posting input. The transport is flushed when the count drops to
	// 0.
	flushHolds atomic.Int32

	mu      sync.Mutex
	started bool
	running sync.WaitGroup
	ctx     context.Context // Stop cancels this context while it holds mu
	cancel  context.CancelFunc
	ended   chan struct{} // closed when shutdown has finished

	failed      atomic.Bool
	working     context.Context // ends with ctx, or earlier at a fatal error
	stopWorking context.CancelFunc

	// addMu keeps a new replica from starting while the scrubber deletes the data of a removed one. It
	// is held during IO; adding replicas takes it for reading.
	addMu sync.RWMutex

	// ownAcked is how far this node's replicas acknowledged their logs, according to other nodes;
	// guarded by mu. startupHoldEnded is set when the hold of Config.HoldAtStart has ended.
	ownAcked         []replica.Acked
	startupHoldEnded atomic.Bool
}

// groupSet is immutable.
type groupSet struct {
	byID map[storage.RaftGroupID]*raftGroup
	list []*raftGroup
}

// Open creates an engine, which runs after Start. Groups may be added before or after Start. The caller must call Stop.
func Open(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open engine: %w", err)
	}
	e := &Engine{
		cfg: cfg, transport: cfg.Transport, openedAt: time.Now(),
		ended: make(chan struct{}), receiveSemaphore: make(chan struct{}, 1), applySemaphore: make(chan struct{}, parallelApplies()),
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	e.working, e.stopWorking = context.WithCancel(e.ctx)
	e.awake = newAwakeClock(e.sinceOpen, time.Duration(cfg.HeartbeatTicks)*cfg.Tick)
	e.background = newBackgroundPacer(e.ctx, e.sinceOpen)
	e.groups.Store(&groupSet{})
	var err error
	if e.metrics, err = newMetrics(cfg.Registerer, e.countQuarantined, e.maxHoldPressure, e.longestCurrentApply); err != nil {
		return nil, fmt.Errorf("open engine: %w", err)
	}
	if e.transport == nil {
		e.transport = noTransport{}
	}
	e.links = noTransport{}
	if links, ok := e.transport.(Links); ok {
		e.links = links
	}
	e.writer, e.spiller, e.truncator = newLogWriter(e), newSpiller(e), newTruncator(e)
	e.snapshotSender, e.urgentSender, e.ticker = newSnapshotSender(e), newSnapshotSender(e), newTicker(e)
	e.urgentFetcher, e.pacedFetcher, e.farFetcher = newFetcher(e), newFetcher(e), newFetcher(e)
	e.spillReader, e.scrubber, e.collector = newSpillReader(e), newScrubber(e), newCollector(e)
	e.cacheSizer = &cacheSizer{engine: e, wakeup: make(chan struct{}, 1)}
	for range cfg.Drivers {
		e.drivers = append(e.drivers, newRaftDriver(e))
	}
	return e, nil
}

// Start starts the engine's goroutines. It does nothing if called again or after Stop.
func (e *Engine) Start() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.started || e.ctx.Err() != nil {
		return
	}
	e.started = true
	loops := []func(){e.writer.loop, logCleaner{e}.loop, e.spiller.loop, e.truncator.loop, e.snapshotSender.loop, e.ticker.loop}
	loops = append(loops, e.urgentFetcher.loop, e.pacedFetcher.loop, e.farFetcher.loop, e.snapshotSender.delegateLoop)
	loops = append(loops, e.spillReader.loop, e.scrubber.loop, e.collector.loop, e.cacheSizer.loop, e.urgentSender.loop, e.urgentSender.delegateLoop)
	for _, w := range e.drivers {
		loops = append(loops, w.loop)
	}
	for _, loop := range loops {
		e.running.Go(loop)
	}
}

// Stop stops the engine and waits until it has stopped or ctx is done. Proposals in flight fail
// with ErrUnknown, queued requests with ErrStopped. The state is flushed, so that the next start
// has nothing to replay. The stores stay open and may be closed once Stop has returned nil. Stop
// may be called before Start, and more than once.
func (e *Engine) Stop(ctx context.Context) error {
	e.mu.Lock()
	if e.ctx.Err() == nil {
		e.cancel()
		go e.shutdown() // Stop waits for it below
	}
	e.mu.Unlock()
	if !cadence.Receive(ctx, e.ended) {
		return fmt.Errorf("stop engine: %w", ctx.Err())
	}
	return nil
}

// shutdown waits for all loops to end, fails the remaining requests and flushes the state.
func (e *Engine) shutdown() {
	defer close(e.ended)
	e.running.Wait()
	groups := e.allGroups()
	for _, g := range groups {
		g.applier.stopLeader()
	}
	for _, g := range groups {
		g.failRequests(g.inbox.close())
		g.waiters.close(ErrUnknown)
		g.readRounds.fail(ErrStopped)
		g.confirmedReads.fail(ErrStopped)
	}
	e.metrics.Unregister()
	if e.failed.Load() {
		return
	}
	if err := e.persistAckedAtStop(groups); err != nil {
		e.cfg.Logger.Error("acknowledged indexes of other nodes not saved at stop", "err", err)
	}
	if err := e.cfg.State.Flush(); err != nil {
		// No data is lost: the next start replays the log.
		e.cfg.Logger.Error("state not flushed at stop", "err", err)
	}
}

// fatal stops all replicas and calls Config.Fatal, which ends the process. It is called when the
// disk has failed or hangs. Only the first call has an effect. Nothing is acknowledged afterwards.
func (e *Engine) fatal(err error) {
	if !e.failed.CompareAndSwap(false, true) {
		return
	}
	e.cfg.Logger.Error("raft engine failed, the node must stop", "err", err)
	for _, g := range e.allGroups() {
		g.fail(err)
	}
	e.cfg.Fatal(err)
	e.stopWorking()
}

// fatalIfSyncFailed ends the process if err is storage.ErrSync. It returns err.
func (e *Engine) fatalIfSyncFailed(err error) error {
	if errors.Is(err, storage.ErrSync) {
		e.fatal(err)
	}
	return err
}

// Propose appends one entry to group g if this node leads the group in term, the term passed to
// LeaderStart. The engine fills in the first envelope.Size bytes of data, except for the kind,
// which the caller sets. The engine owns data until done is called. The caller may reuse data after
// a result, ErrNotLeader or ErrDropped, but never after another error.
//
// done is called exactly once and must be fast. It receives either the result of Apply, in the
// apply loop, or an error (see the package documentation). It may be called before Propose returns,
// so the caller must not hold a lock that done takes.
func (e *Engine) Propose(g storage.RaftGroupID, term uint64, data []byte, done func(result any, err error)) {
	gr := e.group(g)
	if gr == nil {
		done(nil, fmt.Errorf("propose to group %d: %w", g, ErrNoGroup))
		return
	}
	gr.propose(proposal{term: term, data: data, done: done})
}

// ReadIndex calls done with the applied index once this replica has applied everything that group g
// had committed at the time of the call. The error is ErrNotLeader if another replica must be
// asked, or if this leader cannot commit its first entry. The quorum round that confirms the leadership starts after the call; all queued calls
// share one round. The rules for done are those of Propose.
func (e *Engine) ReadIndex(g storage.RaftGroupID, done func(index uint64, err error)) {
	gr := e.group(g)
	if gr == nil {
		done(0, fmt.Errorf("read index of group %d: %w", g, ErrNoGroup))
		return
	}
	gr.readIndex(done)
}

// ShrinkCaches frees the groups' cached entries, which are then read from the disk if they are needed.
func (e *Engine) ShrinkCaches() {
	for _, g := range e.allGroups() {
		g.cache.Shrink()
	}
}

// ReadAt appends n bytes of an applied entry's data, starting at off, to dst. It may read the disk.
// It returns storage.ErrCompacted if the entry was truncated and is not detached; payloads that are still needed are
// then in the spill. It returns storage.ErrUnavailable if the entry is not applied, and
// storage.ErrRange if the range is outside the entry.
func (e *Engine) ReadAt(g storage.RaftGroupID, index uint64, off, n int, dst []byte) ([]byte, error) {
	gr := e.group(g)
	if gr == nil {
		return dst, fmt.Errorf("read entry of group %d: %w", g, ErrNoGroup)
	}
	if index > gr.applied.Load() {
		return dst, fmt.Errorf("read entry %d of group %d: %w", index, g, storage.ErrUnavailable)
	}
	data, ok := gr.cache.Data(index)
	if !ok {
		return e.readUncached(gr, index, off, n, dst)
	}
	if off < 0 || n < 0 || off+n > len(data) {
		return dst, fmt.Errorf("read entry %d of group %d: %w", index, g, storage.ErrRange)
	}
	e.cacheSizer.observeRead(gr, index, n)
	return append(dst, data[off:off+n]...), nil
}

// CachedEntry returns the data of an applied entry without a copy, or nil if the entry is not cached. The caller will read n of its
// bytes. It may keep the data, but must not modify it.
func (e *Engine) CachedEntry(g storage.RaftGroupID, index uint64, n int) []byte {
	gr := e.group(g)
	if gr == nil || index > gr.applied.Load() {
		return nil
	}
	data, ok := gr.cache.Data(index)
	if ok {
		e.cacheSizer.observeRead(gr, index, n)
	}
	return data
}

func (e *Engine) readUncached(g *raftGroup, index uint64, off, n int, dst []byte) ([]byte, error) {
	e.cfg.Log.ReadAhead(g.id, index, off, n)
	dst, err := g.readStored(index, off, n, dst)
	if err == nil {
		e.cacheSizer.observeRead(g, index, n)
		e.metrics.uncachedBytes.Add(float64(n))
	}
	return dst, err
}

// Receive queues messages from other replicas of group g and takes ownership of them. Messages that
// do not fit in the group's inbox are dropped; raft resends them.
func (e *Engine) Receive(g storage.RaftGroupID, messages []*pb.Message) {
	if gr := e.group(g); gr != nil {
		if e.room(space.Commit) < 0 {
			messages = withoutAppends(messages)
		}
		gr.post(func(in *groupInput) {
			room := max(0, maxMessages-len(in.messages))
			in.messages = append(in.messages, messages[:min(room, len(messages))]...)
		})
	}
}

// withoutAppends removes the append messages. A replica on a full disk acknowledges no entries but
// still receives its leader's heartbeats.
func withoutAppends(messages []*pb.Message) []*pb.Message {
	return slices.DeleteFunc(messages, func(m *pb.Message) bool { return m.GetType() == pb.MsgApp })
}

// ReportUnreachable reports that a message of group g to replica to was dropped. It does not block.
func (e *Engine) ReportUnreachable(g storage.RaftGroupID, to storage.ReplicaID) {
	gr := e.group(g)
	if gr == nil || gr.leaderTerm.Load() == 0 {
		return // only a leader tracks the other replicas
	}
	gr.post(func(in *groupInput) {
		if !slices.Contains(in.unreachable, to) && len(in.unreachable) < maxUnreachable {
			in.unreachable = append(in.unreachable, to)
		}
	})
}

// ReportExit reports that another node's process has certainly ended; it is not merely unreachable.
// lived reports whether a replica ran in that process. The groups that it led elect a new leader
// without waiting for the election timeout, once their other voters were notified too. It does not
// block.
func (e *Engine) ReportExit(lived func(g storage.RaftGroupID, r storage.ReplicaID) bool) {
	for _, g := range e.allGroups() {
		leader := g.status.Load().Leader
		if leader != 0 && leader != g.replica && lived(g.id, leader) {
			g.post(func(in *groupInput) { in.exitedLeader = leader })
		}
	}
}

// maxUnreachable limits the queued reports of unreachable replicas. A group has few replicas.
const maxUnreachable = 64

func (e *Engine) group(id storage.RaftGroupID) *raftGroup { return e.groups.Load().byID[id] }

func (e *Engine) allGroups() []*raftGroup { return e.groups.Load().list }

// register adds a prepared group to the running groups, assigns it a driver, and starts its apply loop.
func (e *Engine) register(gr *raftGroup) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.ctx.Err() != nil:
		return ErrStopped
	case e.group(gr.id) != nil:
		return errAlreadyRunning
	}
	gr.driver = e.drivers[len(e.allGroups())%len(e.drivers)]
	gr.applier.start()
	e.storeGroups(append(slices.Clone(e.allGroups()), gr))
	return nil
}

var errAlreadyRunning = errors.New("the group is already running")

// storeGroups replaces the group set, and takes ownership of list. The caller holds e.mu.
func (e *Engine) storeGroups(list []*raftGroup) {
	slices.SortFunc(list, func(a, b *raftGroup) int { return int(a.id) - int(b.id) })
	set := &groupSet{byID: make(map[storage.RaftGroupID]*raftGroup, len(list)), list: list}
	for _, g := range list {
		set.byID[g.id] = g
	}
	e.groups.Store(set)
}

// unregister removes a group from the running groups, and ends its apply loop.
func (e *Engine) unregister(gr *raftGroup) {
	e.mu.Lock()
	defer e.mu.Unlock()
	gr.applier.cancel()
	e.storeGroups(slices.DeleteFunc(slices.Clone(e.allGroups()), func(g *raftGroup) bool { return g == gr }))
}

// holdFlush delays Transport.Flush until the matching releaseFlush, so that the heartbeats of
// several groups share a network frame.
func (e *Engine) holdFlush() { e.flushHolds.Add(1) }

// releaseFlush undoes one holdFlush. If that was the last hold, it flushes the transport and
// returns true.
func (e *Engine) releaseFlush() bool {
	last := e.flushHolds.Add(-1) == 0
	if last {
		e.transport.Flush()
	}
	return last
}

// sinceOpen returns the monotonic time since Open.
func (e *Engine) sinceOpen() time.Duration { return time.Since(e.openedAt) }

// room returns how many bytes op may write now. It is negative if op must wait.
func (e *Engine) room(op space.Op) int64 {
	if e.cfg.Room == nil {
		return space.Unlimited
	}
	return e.cfg.Room(op)
}

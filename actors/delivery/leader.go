package delivery

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// partitionLeader is the delivery state of one partition: its ready windows (leader_lanes.go),
// leases (leader_leases.go) and renewals (renew.go). It exists for every partition, and runs one
// goroutine during each term in which this node leads.
type partitionLeader struct {
	service   *Service
	partition Partition
	id        repository.PartitionID
	wakeup    chan struct{}
	itemLimit maintenance.ItemLimit

	walkStarted     atomic.Bool   // see Service.WalkStarted
	outOfRoom       atomic.Bool   // a window may be out of room
	grantsResumedAt time.Duration // see resumeGrantsIfRoom; used only by the goroutine of the term

	pageBuf       []repository.LaneEvent // scratch space of run, like windowBuf and readyGroupBuf
	windowBuf     []*readyWindow
	readyGroupBuf []*consumerGroup
	wakeBuf       []*readyWindow // scratch space of the partition loop, like the next three
	takerBuf      []repository.GroupID
	arrivalBuf    []actors.Arrival
	earlyBuf      []*readyWindow

	busy       busyWindows
	afterLanes func() // runs once the current entry's lanes are in the windows; only the partition loop uses it

	mu                sync.Mutex
	term              uint64 // 0: this node does not lead
	serving           bool   // this node leads and has loaded the leases
	stop              chan struct{}
	loopEnded         chan struct{} // closed when run of the latest term has returned
	leases            map[laneKey]*openLease
	deadlines         lease.Deadlines[*openLease]
	windows           map[repository.GroupID]*readyWindow
	workersCheckedAt  time.Duration // see checkWorkers
	queuedRenewals    []renewRequest
	roundRenewals     []renewRequest                  // wait for the read barrier, or for their entry
	confirmedRenewals []renewRequest                  // the barrier confirmed this leader
	failedRenewals    []renewRequest                  // the barrier failed
	inherited         lease.Deadlines[inheritedLease] // when to log the time that is left of each

	revoked          map[laneKey]revokedLease
	earlyRevocations []repository.Revocation // applied while the leases were being loaded

	termCtx   context.Context // cancelled when the term ends, which stops the borrowers and lenders
	cancel    context.CancelFunc
	borrowers map[repository.GroupID]*borrower
	lenders   map[repository.Pool]*lender
	requests  uint64 // the number of requests that the borrowers have sent

	nextRoundAt time.Duration
	roundNumber uint64 // of the round in progress, or else of the next round
}

func newPartitionLeader(d *Service, p Partition) *partitionLeader {
	return &partitionLeader{
		service: d, partition: p, id: p.ID(), wakeup: make(chan struct{}, 1),
		leases: map[laneKey]*openLease{}, windows: map[repository.GroupID]*readyWindow{},
	}
}

// beginTerm starts the goroutine that calls run, after the previous term's goroutine has returned.
func (pl *partitionLeader) beginTerm(term uint64) {
	pl.mu.Lock()
	before := pl.loopEnded
	if pl.term == 0 {
		pl.service.ledPartitions.Add(1)
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	pl.term, pl.stop, pl.loopEnded = term, stop, ended
	pl.endLoansLocked()
	pl.termCtx, pl.cancel = context.WithCancel(pl.service.ctx)
	pl.borrowers, pl.lenders = map[repository.GroupID]*borrower{}, map[repository.Pool]*lender{}
	pl.mu.Unlock()
	ok := pl.service.spawn(func() {
		defer close(ended)
		if before != nil {
			<-before
		}
		pl.run(term, stop)
	})
	if !ok {
		close(ended)
	}
}

// run loads the leases, and then handles the partition's timed work until the term ends.
func (pl *partitionLeader) run(term uint64, stop <-chan struct{}) {
	defer pl.suspendAll()
	if !pl.loadLeases(term, stop) {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	cfg := &pl.service.cfg
	scheduler := maintenance.NewScheduler(maintenance.Config{
		Interval: cfg.MaintainEvery, MaxItems: cfg.MaintainItems, Limit: &pl.itemLimit, DormantAfter: windowIdleTime, NowMs: cfg.NowMs,
		Payload: pl.payloadForWalk, Spawn: pl.service.spawn, Room: pl.room,
	}, pl.partition, pl, pl.service.mono())
	for {
		select {
		case <-stop:
			return
		case <-pl.service.Stopping():
			return
		case <-pl.wakeup:
		case <-timer.C:
		}
		next := scheduler.NextTick(pl.service.mono())
		next = pl.queueTimesLeft(next)
		next = pl.runRenewals(next) // before expiry, so that a confirmed renewal saves its lease
		next = pl.expireLeases(next)
		next = pl.refillWindows(next)
		if pl.walkStarted.Swap(false) {
			scheduler.CheckSoon()
		}
		next, err := scheduler.Run(pl.service.mono(), next)
		if err != nil {
			pl.service.log.Error("check for due maintenance", "partition", pl.partition.ID(), "error", err)
		}
		pl.resumeGrantsIfRoom()
		pl.wakeForWaitingLanes()
		pl.service.refreshVariants()
		timer.Reset(max(next-pl.service.mono(), 0))
	}
}

// wake makes run do another pass.
func (pl *partitionLeader) wake() { cadence.Wake(pl.wakeup) }

func (pl *partitionLeader) isLeading() bool {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.term != 0
}

// isServing reports whether this node leads and has loaded the leases.
func (pl *partitionLeader) isServing() bool {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.serving
}

// notServingRefusal returns the refusal for a request while isServing is false.
func (pl *partitionLeader) notServingRefusal() *refuse.Refusal {
	if pl.isLeading() {
		return refuse.Loading
	}
	return refuse.NotLeader
}

// endTerm stops serving at once, and tells run to return.
func (pl *partitionLeader) endTerm(term uint64) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.term != term || term == 0 {
		return
	}
	pl.term, pl.serving = 0, false
	pl.service.ledPartitions.Add(-1)
	pl.closeAllWindowsLocked()
	pl.endLoansLocked()
	close(pl.stop)
}

// endLoansLocked stops the goroutines that borrow and lend groups' limits in this term. The caller holds pl.mu.
func (pl *partitionLeader) endLoansLocked() {
	if pl.cancel != nil {
		pl.cancel()
	}
	pl.borrowers, pl.lenders = nil, nil
}

// suspendAll cleans up after a term. It refuses the pending settlements and renewals, and keeps the
// leases in memory in case this node leads again.
func (pl *partitionLeader) suspendAll() {
	why := refuse.NotLeader
	if pl.service.ctx.Err() != nil {
		why = refuse.Stopping
	}
	pl.mu.Lock()
	pl.serving = false
	pl.closeAllWindowsLocked()
	leases := slices.Collect(maps.Values(pl.leases))
	for _, l := range leases {
		l.expiring = false
		pl.deadlines.Remove(&l.deadline)
	}
	waiting := slices.Concat(pl.queuedRenewals, pl.roundRenewals, pl.confirmedRenewals, pl.failedRenewals)
	pl.queuedRenewals, pl.roundRenewals, pl.confirmedRenewals, pl.failedRenewals = nil, nil, nil, nil
	pl.inherited = lease.Deadlines[inheritedLease]{}
	pl.roundNumber++
	pl.mu.Unlock()
	for _, l := range leases {
		l.suspend(why)
	}
	for _, g := range pl.service.allGroups() { // wake the sessions that wait for this partition's window to load
		g.wake(wakeAll)
	}
	answerRenewals(waiting, func(*renewRequest) (int64, *refuse.Refusal) { return 0, why })
}

// windowIdleTime is how long a window stays open after the group's last worker has disconnected.
const windowIdleTime = time.Minute

// A partition with more than manyWindows windows checks their workers only once in slowWorkerCheck,
// because the check visits every group.
const (
	manyWindows     = 100
	slowWorkerCheck = 5 * time.Second
)

// RefreshWindows implements maintenance.Groups. It closes the windows of groups without workers.
// In the others it continues the backfill, and screens the tenants that have arrived.
func (pl *partitionLeader) RefreshWindows() {
	now := pl.service.mono()
	pl.mu.Lock()
	// All partitions check in the same tick, so that they share the work.
	due := len(pl.windows) <= manyWindows || now/slowWorkerCheck != pl.workersCheckedAt/slowWorkerCheck
	pl.mu.Unlock()
	if due {
		pl.checkWorkers(now)
	}
	list := pl.windowBuf[:0]
	pl.busy.visit(func(w *readyWindow) { // a window whose index is incomplete is busy
		list = append(list, w)
		w.Screen()
	})
	for _, w := range list {
		pl.backfill(w, true)
		w.g.flush()
	}
	clear(list)
	pl.windowBuf = list[:0]
}

// checkWorkers closes the windows of groups without workers. It also reopens a window that was closed
// just as a worker connected.
func (pl *partitionLeader) checkWorkers(now time.Duration) {
	seenMs := (now - pl.service.cfg.MaintainEvery/2).Milliseconds()
	for _, g := range pl.service.allGroups() {
		if g.usedMs.Load() > seenMs && g.windows.Load(pl.id) != nil {
			continue // another partition has checked the group in this tick
		}
		if g.hasWorkers() {
			g.usedMs.Store(now.Milliseconds())
			pl.ensureWindow(g)
		}
	}
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.workersCheckedAt = now
	for _, w := range pl.windows {
		if now-time.Duration(w.g.usedMs.Load())*time.Millisecond >= windowIdleTime {
			pl.closeWindowLocked(w)
		}
	}
}

// UpdateSettings implements maintenance.Groups.
func (pl *partitionLeader) UpdateSettings(groups []repository.GroupConfig) {
	pl.service.updateSettings(groups)
	pl.reviewLimits(groups)
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for i := range groups {
		w := pl.windows[groups[i].ID]
		if w == nil {
			continue
		}
		outdated := false
		w.stopSkipping(pl.service.cfg.NowMs()) // the time to live may have changed
		w.change(func() {
			w.WakeAt(pl.service.cfg.NowMs()) // new settings can start a backfill, which the window detects only when it reads a page
			outdated = w.IsOutdated()
		})
		if outdated {
			pl.closeWindowLocked(w)
			pl.openWindowLocked(w.g)
		}
		pl.wake()
	}
}

// WithoutWorkers implements maintenance.Groups. A group that had a worker recently has a window.
func (pl *partitionLeader) WithoutWorkers(list []repository.GroupID) []repository.GroupID {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return slices.DeleteFunc(list, func(id repository.GroupID) bool { return pl.windows[id] != nil })
}

// MaintenanceDone implements maintenance.Groups. A worker may have connected while its group was
// being made dormant, so the window of such a group reads the index again.
func (pl *partitionLeader) MaintenanceDone(list []repository.GroupID) {
	defer pl.wake()
	now := pl.service.cfg.NowMs()
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, id := range list {
		if w := pl.windows[id]; w != nil {
			w.change(func() { w.WakeAt(now) })
		}
	}
}

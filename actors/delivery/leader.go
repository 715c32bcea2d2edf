package delivery

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// partitionLeader looks after one partition while this node leads it: its windows, leases,
// renewals and maintenance. One goroutine runs for each term.
type partitionLeader struct {
	d         *Service
	p         Partition
	index     int // the partition's place in the service
	wakeup    chan struct{}
	itemLimit maintenance.ItemLimit

	pageBuf   []repository.LaneEvent // the goroutine's own, as is wanted
	windowBuf []*readyWindow
	nudgeBuf  []*consumerGroup
	wakeBuf   []groupWakeup // the partition's own goroutine's, as is early
	earlyBuf  []*readyWindow

	mu                sync.Mutex
	term              uint64 // led by this node; 0: not
	serving           bool   // and its leases are known
	stop              chan struct{}
	loopEnded         chan struct{} // closed when the goroutine of the term before is gone
	leases            map[laneKey]*openLease
	deadlines         lease.Deadlines[*openLease]
	windows           map[repository.GroupID]*readyWindow
	queuedRenewals    []renewRequest
	roundRenewals     []renewRequest // waits for the read barrier
	confirmedRenewals []renewRequest // the barrier said that this node still led
	failedRenewals    []renewRequest // it did not

	nextRoundAt time.Duration
	roundNumber uint64 // of the round that waits, or that comes next
}

func newPartitionLeader(d *Service, p Partition, at int) *partitionLeader {
	return &partitionLeader{
		d: d, p: p, index: at, wakeup: make(chan struct{}, 1),
		leases: map[laneKey]*openLease{}, windows: map[repository.GroupID]*readyWindow{},
	}
}

// beginTerm begins a term.
func (pl *partitionLeader) beginTerm(term uint64) {
	pl.mu.Lock()
	before := pl.loopEnded
	if pl.term == 0 {
		pl.d.ledPartitions.Add(1)
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	pl.term, pl.stop, pl.loopEnded = term, stop, ended
	pl.mu.Unlock()
	ok := pl.d.spawn(func() {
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

// run looks after the partition for one term.
func (pl *partitionLeader) run(term uint64, stop <-chan struct{}) {
	defer pl.suspendAll()
	if !pl.loadLeases(term, stop) {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	cfg := &pl.d.cfg
	scheduler := maintenance.NewScheduler(maintenance.Config{
		Interval: cfg.MaintainEvery, MaxItems: cfg.MaintainItems, Limit: &pl.itemLimit, RestAfter: windowIdleTime, NowMs: cfg.NowMs,
	}, pl.p, pl, pl.d.mono())
	for {
		select {
		case <-stop:
			return
		case <-pl.d.stopping:
			return
		case <-pl.wakeup:
		case <-timer.C:
		}
		next := scheduler.NextTick(pl.d.mono())
		next = pl.runRenewals(next) // what is confirmed counts before the deadlines are looked at
		next = pl.expireLeases(next)
		next = pl.refillWindows(next)
		next, err := scheduler.Run(pl.d.mono(), next)
		if err != nil {
			pl.d.log.Error("look for maintenance", "partition", pl.p.ID(), "error", err)
		}
		pl.wakeForWaitingLanes()
		pl.d.refreshVariants()
		timer.Reset(max(next-pl.d.mono(), 0))
	}
}

// wake has the goroutine look what is to be done.
func (pl *partitionLeader) wake() {
	select {
	case pl.wakeup <- struct{}{}:
	default:
	}
}

func (pl *partitionLeader) isLeading() bool {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.term != 0
}

// isServing says whether this node leads and knows the leases.
func (pl *partitionLeader) isServing() bool {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.serving
}

// notServingRefusal is why the partition takes no settlement at the moment.
func (pl *partitionLeader) notServingRefusal() *refuse.Refusal {
	if pl.isLeading() {
		return refuse.Loading
	}
	return refuse.NotLeader
}

// endTerm ends a term.
func (pl *partitionLeader) endTerm(term uint64) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.term != term || term == 0 {
		return
	}
	pl.term, pl.serving = 0, false
	pl.d.ledPartitions.Add(-1)
	for _, w := range pl.windows {
		pl.closeWindowLocked(w)
	}
	close(pl.stop)
}

// suspendAll ends a term: what waits is answered, and the leases are kept for the case
// that this node leads again.
func (pl *partitionLeader) suspendAll() {
	why := refuse.NotLeader
	select {
	case <-pl.d.stopping:
		why = refuse.Stopping
	default:
	}
	pl.mu.Lock()
	pl.serving = false
	for _, w := range pl.windows {
		pl.closeWindowLocked(w)
	}
	leases := make([]*openLease, 0, len(pl.leases))
	for _, l := range pl.leases {
		l.expiring = false
		pl.deadlines.Remove(&l.deadline)
		leases = append(leases, l)
	}
	waiting := append(append(append(pl.queuedRenewals, pl.roundRenewals...), pl.confirmedRenewals...), pl.failedRenewals...)
	pl.queuedRenewals, pl.roundRenewals, pl.confirmedRenewals, pl.failedRenewals = nil, nil, nil, nil
	pl.roundNumber++
	pl.mu.Unlock()
	for _, l := range leases {
		l.suspend(why)
	}
	for _, g := range pl.d.allGroups() { // who waits for this partition's first word waits no more
		g.wake(1 << 30)
	}
	answerRenewals(waiting, func(*renewRequest) (int64, *refuse.Refusal) { return 0, why })
}

// windowIdleTime is how long a window outlives the group's last session.
const windowIdleTime = time.Minute

// RefreshWindows forgets the windows of groups that nobody works for any more, opens those of
// groups that somebody came back to at that very moment, and has the others' lanes indexed.
func (pl *partitionLeader) RefreshWindows() {
	for _, g := range pl.d.allGroups() {
		if g.hasWorkers() {
			g.usedMs.Store(pl.d.mono().Milliseconds())
			pl.ensureWindow(g)
		}
	}
	pl.mu.Lock()
	list := pl.windowBuf[:0]
	for _, w := range pl.windows {
		list = append(list, w)
	}
	pl.mu.Unlock()
	for i, w := range list {
		list[i] = nil
		if pl.d.mono()-time.Duration(w.g.usedMs.Load())*time.Millisecond < windowIdleTime {
			pl.backfill(w, true)
			continue
		}
		pl.mu.Lock()
		if pl.windows[w.g.id] == w {
			pl.closeWindowLocked(w)
		}
		pl.mu.Unlock()
	}
	pl.windowBuf = list[:0]
}

// UpdateSettings implements maintenance.Groups.
func (pl *partitionLeader) UpdateSettings(groups []repository.GroupConfig) {
	pl.d.updateSettings(groups)
}

// WithoutWorkers keeps of a list the groups that nobody works for here, and has not lately.
func (pl *partitionLeader) WithoutWorkers(list []repository.GroupID) []repository.GroupID {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	out := list[:0]
	for _, id := range list {
		if pl.windows[id] == nil {
			out = append(out, id)
		}
	}
	return out
}

// MaintenanceDone has groups looked for in the index again that somebody came back to while they were sent to rest.
func (pl *partitionLeader) MaintenanceDone(list []repository.GroupID) {
	defer pl.wake()
	now := pl.d.cfg.NowMs()
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, id := range list {
		if w := pl.windows[id]; w != nil {
			w.Later(now)
		}
	}
}

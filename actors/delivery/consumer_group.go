package delivery

import (
	"crypto/rand"
	"encoding/hex"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// consumerGroup is one group's sessions on this node, and its windows of runnable
// lanes in the partitions that the node leads.
type consumerGroup struct {
	d                *Service
	id               repository.GroupID
	cfg              atomic.Pointer[repository.GroupConfig]
	windows          []atomic.Pointer[readyWindow]  // by partition; nil: not led, or not looked at
	readyLanes       atomic.Int64                   // lanes in all windows
	readyByRank      [repository.Ranks]atomic.Int64 // the same, by priority
	turns            priorityTurns
	onDemandSessions atomic.Int32 // attached sessions without credit of their own
	usedMs           atomic.Int64 // when a session was last there, on the monotonic clock

	anonymousLeftAt atomic.Int64 // when a stable worker without a name last left: nanoseconds on the monotonic clock; 0: never

	deliveryTimes *metric.Durations // from acceptance to the worker
	processTimes  *metric.Durations // from there to its settlement

	variants *variantRouter
	limiter  groupLimiter

	mu        sync.Mutex
	stickySet atomic.Pointer[stickyWorkers] // nil: to be made
	sessions  map[string]*session
	waiting   []*session // with credit and without a lane, longest first
	stopped   bool
}

func newConsumerGroup(d *Service, cfg repository.GroupConfig) *consumerGroup {
	g := &consumerGroup{
		d: d, id: cfg.ID, windows: make([]atomic.Pointer[readyWindow], len(d.leaders)), sessions: map[string]*session{},
		deliveryTimes: d.metrics.delivery.With(cfg.Name), processTimes: d.metrics.process.With(cfg.Name),
	}
	g.limiter.g = g
	g.variants = newVariantRouter(g)
	g.setConfig(&cfg)
	return g
}

// setConfig has the group go by cfg, which is kept. It may be called under the service's lock.
func (g *consumerGroup) setConfig(cfg *repository.GroupConfig) {
	g.cfg.Store(cfg)
	g.limiter.setLimit(cfg.RateLimit)
}

// acquireSession returns the named session with one more reference, or a new one, whose
// worker may come back if back says so. It is nil once the group is stopped.
func (g *consumerGroup) acquireSession(name string, back bool) *session {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return nil
	}
	s := g.sessions[name]
	if s == nil {
		s = &session{g: g, name: name, named: name != "" && back}
		if name == "" {
			s.name = randomName()
		}
		s.nextPartition.Store(uint32(s.name[len(s.name)-1])) // not all begin at the same
		s.worker = g.d.workers.acquire(workerKey{g.id, s.name}, g.cfg.Load().Name, !s.named)
		g.sessions[s.name] = s
	}
	s.refs.Add(1)
	return s
}

// randomName is a session's name that nobody else can know. The prefix keeps it
// apart from workers' names in what people see.
func randomName() string {
	var b [12]byte
	_, _ = rand.Read(b[:]) // never fails, says its documentation
	return "anonymous-" + hex.EncodeToString(b[:])
}

// ensureWindows makes sure that the group has a window in every partition that the node
// leads.
func (g *consumerGroup) ensureWindows() {
	g.usedMs.Store(g.d.mono().Milliseconds())
	for i, pl := range g.d.leaders {
		if g.windows[i].Load() == nil {
			pl.ensureWindow(g)
		}
	}
}

// windowsLoaded says whether every partition had its say, once since this node leads it:
// what is not found now is not there, or comes behind other lanes of its partition.
func (g *consumerGroup) windowsLoaded() bool {
	for i, pl := range g.d.leaders {
		w := g.windows[i].Load()
		if w == nil && pl.isLeading() || w != nil && !w.loaded.Load() {
			return false
		}
	}
	return true
}

// hasWorkers says whether anyone works for the group.
func (g *consumerGroup) hasWorkers() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		if s.isConnected() {
			return true
		}
	}
	return false
}

// stop ends every session's handle.
func (g *consumerGroup) stop() { g.endSessions(refuse.Stopping) }

func (g *consumerGroup) endSessions(why *refuse.Refusal) {
	g.mu.Lock()
	g.stopped = true
	list := make([]*session, 0, len(g.sessions))
	for _, s := range g.sessions {
		list = append(list, s)
	}
	g.mu.Unlock()
	for _, s := range list {
		s.detach(nil, why)
	}
}

// isStopped says that the group was deleted, or the service is stopped.
func (g *consumerGroup) isStopped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopped
}

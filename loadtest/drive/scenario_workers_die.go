package drive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// workersDieScenario periodically kills half of the workers at once and replaces them with workers
// that have new names. Each worker has its own connections. Handlers take some time, so that
// workers die while they hold leases.
type workersDieScenario struct {
	r        *testRun
	holders  *verify.Holders
	takeover *report.Latency

	// running counts the goroutines of all workers, killed ones included.
	running sync.WaitGroup
	ctx     context.Context // of the workers, set by start

	mu     sync.Mutex
	alive  []*killableWorker
	nextID int
	// kills counts the kills, and held the repositories that the killed workers held.
	kills, held int
}

// killableWorker is one worker with its own client.
type killableWorker struct {
	id       int
	dialer   killableDialer
	scenario *workersDieScenario
	// The context `life` ends when the worker is killed. ctx ends when the worker is killed or is stopped gracefully.
	life, ctx    context.Context
	kill, cancel context.CancelFunc
}

const handlerDuration = 10 * time.Millisecond

func newWorkersDieScenario(r *testRun) *workersDieScenario {
	r.workersDie = &workersDieScenario{r: r, holders: verify.NewHolders(), takeover: report.NewLatency()}
	return r.workersDie
}

// start starts --workers workers. stop shuts down the surviving workers cleanly and waits for all.
func (m *workersDieScenario) start(ctx context.Context) (stop func()) {
	working, cancel := context.WithCancel(ctx)
	m.ctx = working
	m.mu.Lock()
	for range m.r.o.Workers {
		m.startWorker()
	}
	m.mu.Unlock()
	return func() {
		cancel()
		m.running.Wait()
	}
}

// startWorker starts one more worker. The caller holds mu.
func (m *workersDieScenario) startWorker() {
	w := &killableWorker{id: m.nextID, scenario: m}
	w.life, w.kill = context.WithCancel(context.Background())
	w.ctx, w.cancel = context.WithCancel(m.ctx)
	m.nextID++
	m.alive = append(m.alive, w)
	m.r.spawn(&m.running, w.run)
}

// run handles deliveries until the worker is killed or stopped.
func (w *killableWorker) run() error {
	defer w.cancel()
	r := w.scenario.r
	c, err := r.cfg.Credentials.Dial(w.ctx, r.cfg.Targets, client.WithDialer(w.dialer.dial), client.WithConnections(1),
		client.WithObserver(client.Observer{OnSettled: r.handler.onSettled}))
	if err != nil {
		return unlessStopped(w.ctx, "work", err)
	}
	closeClient := sync.OnceFunc(func() { _ = c.Close() })
	defer closeClient()
	context.AfterFunc(w.life, closeClient) // a killed worker does not drain
	return unlessStopped(w.ctx, "work", c.Work(w.ctx, r.names.group, w.handle, r.workOptions(w.id)...))
}

// handle is the client.Handler.
func (w *killableWorker) handle(ctx context.Context, d *client.Delivery) error {
	m := w.scenario
	repo, ours := m.r.names.index[d.RepoID]
	if !ours {
		return m.r.handler.handle(ctx, d)
	}
	hold, after, taken := m.holders.Begin(verify.Hold{
		Repo: repo, Worker: w.id, Token: d.LeaseToken, Expires: m.r.clock.tickAt(d.LeaseExpiresAt),
	}, verify.TickOf(m.r.clock.now()))
	if taken {
		m.takeover.Record(repo, after)
	}
	err := m.r.handler.handle(ctx, d)
	if !sleep(w.life, handlerDuration) {
		return errWorkerKilled
	}
	m.holders.End(hold)
	return err
}

// runDuringLoad kills the older half of the workers periodically.
func (m *workersDieScenario) runDuringLoad(ctx context.Context) error {
	every := m.r.o.Scenario.Every
	for next := m.r.o.Warmup + every; sleep(ctx, next-m.r.clock.now()); next += every {
		m.killHalf()
	}
	return nil
}

func (m *workersDieScenario) killHalf() {
	m.mu.Lock()
	defer m.mu.Unlock()
	half := len(m.alive) / 2
	victims := slices.Clone(m.alive[:half])
	m.alive = slices.Delete(m.alive, 0, half)
	ids := make([]int, half)
	for i, w := range victims {
		w.dialer.kill()
		ids[i] = w.id
	}
	held := m.holders.Die(verify.TickOf(m.r.clock.now()), ids...)
	for _, w := range victims {
		w.cancel()
		w.kill()
	}
	m.kills, m.held = m.kills+1, m.held+held
	m.r.announce(m.r.clock.now(), fmt.Sprintf("kill %d of %d workers, holding %d repositories", half, half+len(m.alive), held))
	for range half {
		m.startWorker()
	}
}

// evaluate reports overlapping leases, and how fast other workers took over.
func (m *workersDieScenario) evaluate(s *report.Scenario, t *verify.Totals) {
	t.TwoHolders = m.holders.Overlaps()
	q := m.takeover.Quantiles()
	s.Set("deaths", float64(m.kills))
	s.Set("two_holders", float64(t.TwoHolders))
	s.Set("takeover_p50_ms", q.P50)
	s.Set("takeover_max_ms", q.Max)
	s.Linef("half of the workers were killed %d times, holding %d repositories in total; overlapping leases: %d", m.kills, m.held, t.TwoHolders)
	s.Linef("time until another worker took over a repository: median %.0f ms, max %.0f ms", q.P50, q.Max)
	s.Goalf(m.kills > 0, "no worker was killed")
}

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
	r            *testRun
	killInterval time.Duration
	holders      *verify.Holders
	settled      *rateHistory
	takeover     *report.Latency

	// running counts the goroutines of all workers, killed ones included.
	running sync.WaitGroup
	ctx     context.Context // of the workers, set by start

	mu     sync.Mutex
	alive  []*killableWorker
	nextID int
	kills  []killEvent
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

// killEvent records when workers were killed, how many, and how many repositories they held.
type killEvent struct {
	at        time.Duration
	heldRepos int
}

const handlerDuration = 10 * time.Millisecond

func newWorkersDieScenario(r *testRun) *workersDieScenario {
	m := &workersDieScenario{
		r: r, killInterval: r.o.Scenario.Every, holders: verify.NewHolders(), takeover: report.NewLatency(),
		settled: newRateHistory(r.o.Warmup + r.o.Duration + r.o.Drain),
	}
	r.workersDie = m
	return m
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
	c, err := r.credentials.Dial(w.ctx, r.cfg.Targets, client.WithDialer(w.dialer.dial), client.WithConnections(1),
		client.WithObserver(client.Observer{OnSettled: w.onSettled}))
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

// onSettled is the client's OnSettled hook.
func (w *killableWorker) onSettled(repoID string, number, token uint64, err error, at time.Time) {
	if err == nil {
		w.scenario.settled.record(at.Sub(w.scenario.r.clock.begin))
	}
	w.scenario.r.handler.onSettled(repoID, number, token, err, at)
}

// runDuringLoad kills the older half of the workers once per killInterval.
func (m *workersDieScenario) runDuringLoad(ctx context.Context) error {
	for next := m.r.o.Warmup + m.killInterval; sleep(ctx, next-m.r.clock.now()); next += m.killInterval {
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
	at := m.r.clock.now()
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
	m.kills = append(m.kills, killEvent{at, held})
	what := fmt.Sprintf("kill %d of %d workers, holding %d repositories", half, half+len(m.alive), held)
	m.r.announce(at, what)
	m.r.sampler.addEvent(at, what)
	for range half {
		m.startWorker()
	}
}

// recoveredShare is the share of --rate at which throughput counts as recovered.
const recoveredShare = 0.9

// evaluate reports overlapping leases, and how fast throughput recovered.
func (m *workersDieScenario) evaluate(s *report.Scenario, t *verify.Totals) {
	t.TwoHolders = m.holders.Overlaps()
	var recoveries []time.Duration
	held, late, lowestShare := 0, 0, 1.0
	for i, d := range m.kills {
		end := m.r.o.Warmup + m.r.o.Duration
		if i+1 < len(m.kills) {
			end = m.kills[i+1].at
		}
		leaseEnd := min(d.at+m.r.o.Lease, end-rateSteps*rateStep)
		b, ok := m.settled.recoveryTime(d.at, leaseEnd, end, m.r.o.Rate*recoveredShare)
		recoveries, held = append(recoveries, b), held+d.heldRepos
		// Use the mean from here on, so that a brief stall of the machine does not count as lost
		// throughput.
		mean := m.settled.mean(leaseEnd, end)
		lowestShare = min(lowestShare, mean/m.r.o.Rate)
		if !ok || mean < m.r.o.Rate*recoveredShare {
			late++
		}
	}
	q := m.takeover.Quantiles()
	s.Set("deaths", float64(len(m.kills)))
	s.Set("held_repositories", float64(held))
	s.Set("two_holders", float64(t.TwoHolders))
	s.Set("takeover_p50_ms", q.P50)
	s.Set("takeover_max_ms", q.Max)
	s.Set("lease_ms", float64(m.r.o.Lease.Milliseconds()))
	if len(recoveries) == 0 {
		s.Missed = append(s.Missed, "no worker was killed")
		return
	}
	s.Set("back_max_ms", inMs(slices.Max(recoveries)))
	s.Set("late", float64(late))
	s.Set("after_a_lease_least", lowestShare)
	s.Linef("half of the workers were killed %d times, holding %d repositories in total; overlapping leases: %d", len(m.kills), held, t.TwoHolders)
	s.Linef("time to recover %.0f%% of the rate: %s; from one lease (%v) after a kill until the next kill, mean throughput was at least %.0f%% of the rate",
		recoveredShare*100, medianAndMax(recoveries), m.r.o.Lease, lowestShare*100)
	s.Linef("time until another worker took over a repository: median %.0f ms, max %.0f ms", q.P50, q.Max)
	s.Goalf(late == 0, "throughput did not recover within one lease after %d of %d kills", late, len(m.kills))
	s.Plots = append(s.Plots, report.Plot{
		Title: "Throughput while half of the workers are killed repeatedly", X: "seconds", Y: "settled/s",
		Series: []report.Series{{Name: "settled/s", Points: m.settled.points(m.r.o.Warmup + m.r.o.Duration)}},
	})
}

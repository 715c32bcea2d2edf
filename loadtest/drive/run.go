// Package drive runs a load test: it publishes, runs workers, reads packets back and injects
// faults, and reports all it observes to the verifier.
//
// Start with run.go, then phases.go. publisher.go and worker_handler.go are the two
// ends of a packet's path. Each scenario_*.go file is one --scenario.
package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/driver"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/loadtest/history"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
	"github.com/waystation/waystation/loadtest/workload"
)

// Config configures a test.
type Config struct {
	Options options.Options
	Stream  workload.Stream
	// Targets are the nodes' gRPC addresses.
	Targets string
	// Credentials are the user's with --target.
	Credentials Credentials
	// Fleet is the cluster that the test started, or nil with --target.
	Fleet *fleet.Fleet
	// Driver runs the Python or TypeScript client that --client selects. It is nil for the Go client.
	Driver *driver.Program
	// Progress receives the progress lines.
	Progress io.Writer
}

// Run runs a test. It returns an error only if the test could not be completed. A lost or doubled packet is no error,
// but part of the report. After an error, the report has only its Notes, which say what the test could not clean up.
func Run(ctx context.Context, cfg Config) (report.Report, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r, err := newTestRun(ctx, cancel, cfg)
	if err != nil {
		return report.Report{}, err
	}
	defer r.close()
	err = r.execute(ctx)
	if cause := context.Cause(ctx); cause != nil {
		// Report the first failure, which caused the later ones.
		err = cause
	}
	left := r.deleteGroup(ctx)
	if err != nil {
		return report.Report{Notes: left}, err
	}
	res, err := r.result()
	res.Notes = append(res.Notes, left...)
	return res, err
}

// testRun is the state of one load test.
type testRun struct {
	cfg      Config
	o        *options.Options
	fail     context.CancelCauseFunc
	verifier *verify.Verifier
	names    *runNames
	clock    clock
	// sender is publishClient, or a driver process if Config.Driver is set. Driver processes connect to httpTargets.
	sender        loadSender
	driverWorkers []*driver.Worker
	httpTargets   []string
	epoch         uint64 // the sender's first epoch

	publishClient, workClient *client.Client
	raw                       *rawClient
	publisher                 *publisher
	resends                   *resendQueue
	handler                   *workerHandler
	readBack                  *readBack
	faults                    *faultScheduler
	outages                   *outageTracker
	history                   *history.Recorder
	display                   *progressDisplay
	gap                       *report.Gap
	refusals                  failureCount
	phase                     atomic.Pointer[string]
	// scenario is nil without --scenario. workersDie is set for that scenario, which supplies its
	// own workers.
	scenario   scenario
	workersDie *workersDieScenario
	sites      *sitesScenario // nil without --sites

	// background counts the goroutines that end with the test's context.
	background sync.WaitGroup
	figures    report.Figures
	// overtime is how long the load continued after --duration, to complete the node changes.
	overtime time.Duration
	// confirmed counts the packets whose settlement got no answer but which the relay reports as
	// done.
	confirmed int
	// lostNotes describes a few of the lost packets.
	lostNotes []string
}

// connections is the most connections of a client. The client uses at most one per two cores.
const connections = 8

// maxInFlightBytes limits the total content of the packets that wait for receipts.
const maxInFlightBytes = 256 << 20

// maxRunDuration is longer than any test.
const maxRunDuration = 24 * time.Hour

// maxUnsettledWindows is how many publish windows of acknowledged packets may be unsettled before a
// closed loop waits for the workers.
const maxUnsettledWindows = 4

// newTestRun connects, prepares the scenario, and then starts the clock.
func newTestRun(ctx context.Context, fail context.CancelCauseFunc, cfg Config) (_ *testRun, err error) {
	o := &cfg.Options
	r := &testRun{cfg: cfg, o: o, fail: fail, names: newRunNames(cfg.Stream.Repos()), gap: &report.Gap{}}
	r.display = &progressDisplay{w: cfg.Progress}
	r.verifier = verify.New(len(r.names.repos))
	r.history = history.New(len(r.names.repos), sampleRepos(len(r.names.repos), o.Seed))
	r.figures.Seed = o.Seed
	r.setPhase("connecting")
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	if err := r.dial(ctx); err != nil {
		return nil, err
	}
	r.sender = r.publishClient
	if cfg.Driver != nil {
		if err := r.startDrivers(ctx); err != nil {
			return nil, err
		}
	}
	r.setUpLoad()
	if r.scenario, err = newScenario(ctx, r); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	r.clock = clock{begin: time.Now()}
	r.publisher.clock, r.handler.clock = r.clock, r.clock
	return r, nil
}

func (r *testRun) setUpLoad() {
	o, now := r.o, func() time.Duration { return r.clock.now() } // a closure, because r.clock is set later
	window := o.Window
	if o.Workload == options.Synthetic {
		window = min(window, max(8, maxInFlightBytes/max(1, o.Size)))
	}
	begin, end := o.Warmup, o.Warmup+o.Duration
	until := end
	if o.ChangesNodes() {
		until = maxRunDuration // the load lasts until the node changes are complete
	}
	r.resends = newResendQueue(window)
	r.publisher = &publisher{
		sender: r.sender, stream: r.cfg.Stream, verifier: r.verifier, names: r.names, slots: slotPool{window: window},
		rate: o.Rate, precise: o.Rate > 0,
		withID: o.IDs == options.ByID, resends: r.resends, resendBeforeShare: o.Resend / 2, resendAfterShare: o.Resend / 2,
		random: rand.New(rand.NewPCG(o.Seed, 3)), gap: r.gap, outages: r.outages, history: r.history,
		ackLatency: &latencyMeter{latency: report.NewLatency(), begin: begin, end: until},
	}
	if o.Work {
		r.publisher.maxUnsettled = int64(maxUnsettledWindows * window)
	}
	r.handler.deliveryLatency = &latencyMeter{latency: report.NewLatency(), begin: begin, end: until}
	r.readBack = &readBack{reader: r.publishClient, verifier: r.verifier, names: r.names}
	r.faults = &faultScheduler{fleet: r.cfg.Fleet, outages: r.outages, now: now, warmup: begin, duration: end}
}

// dial connects the clients. The producer is named, so that resends can reuse the positions that
// the client assigns.
func (r *testRun) dial(ctx context.Context) (err error) {
	if r.raw, err = dialRaw(r.cfg.Targets, &r.cfg.Credentials); err != nil {
		return err
	}
	r.handler = &workerHandler{verifier: r.verifier, names: r.names, probe: &staleTokenProbe{raw: r.raw, group: r.names.group}}
	ctx, cancel := context.WithTimeoutCause(ctx, connectTimeout, fmt.Errorf("no answer within %v", connectTimeout))
	defer cancel()
	r.publishClient, err = r.dialSender(ctx)
	switch {
	case speaksHTTP(err):
		return fmt.Errorf("--target %s: this is an HTTP port; use the node's gRPC address (port 7400 by default)", r.cfg.Targets)
	case err != nil:
		return fmt.Errorf("connect: %w", err)
	}
	if r.o.Work {
		r.workClient, err = r.cfg.Credentials.Dial(ctx, r.cfg.Targets, client.WithConnections(min(r.o.Workers, connections)),
			client.WithObserver(client.Observer{OnSettled: r.handler.onSettled}))
		if err != nil {
			return fmt.Errorf("connect: %w", err)
		}
	}
	cluster, err := r.publishClient.Cluster(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	r.figures.Nodes, r.figures.Partitions = len(cluster.Nodes), len(cluster.DistinctPartitions())
	for _, node := range cluster.Nodes {
		if node.HTTP != "" {
			r.httpTargets = append(r.httpTargets, node.HTTP)
		}
	}
	var partitionOf []int
	if !r.o.KeepsNodesRunning() {
		partitionOf = partitionsOf(r.names.repos, cluster)
	}
	r.outages = newOutageTracker(partitionOf, r.announce)
	return nil
}

// dialSender retries until ctx ends, because a target that was started together with the load test
// may not be listening yet.
func (r *testRun) dialSender(ctx context.Context) (*client.Client, error) {
	// Give the client twice the test's own limits on packets in flight (which include resends), so that publishing never blocks in the client.
	opts := []client.Option{
		client.WithConnections(connections), client.WithWindow(2 * r.o.Window), client.WithWindowBytes(2 * maxInFlightBytes),
		client.WithObserver(client.Observer{OnRefused: func(_ string, err *client.Error, _ time.Time) { r.refusals.record(err) }}),
	}
	if r.cfg.Driver == nil { // if there is a driver process, leave the producer name to it, because it needs the producer's first epoch
		opts = append(opts, client.WithProducer(r.names.producer()))
	}
	var refused error
	for {
		var unopened error
		r.epoch, unopened = r.raw.predictEpoch(ctx, r.names.producer())
		c, err := r.cfg.Credentials.Dial(ctx, r.cfg.Targets, opts...)
		switch {
		case err == nil && unopened != nil: // the target has only just started
			err = errors.Join(unopened, c.Close())
		case err != nil && ctx.Err() != nil && refused != nil:
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), refused)
		case ctx.Err() != nil, client.ErrorCode(err) != client.CodeUnavailable, speaksHTTP(err):
			return c, err
		}
		refused = err
		sleep(ctx, connectRetryDelay)
	}
}

// speaksHTTP reports whether an HTTP/1.1 server answered. gRPC has no code for that.
func speaksHTTP(err error) bool {
	return err != nil && strings.Contains(err.Error(), "HTTP/1.1 header")
}

const (
	connectTimeout    = 5 * time.Second
	connectRetryDelay = 100 * time.Millisecond
	// setUpTimeout limits the creation of a namespace or a group.
	setUpTimeout = time.Minute
)

// close releases what newTestRun acquired. The load and the workers must have stopped.
func (r *testRun) close() {
	r.fail(nil)
	r.background.Wait()
	for _, w := range r.driverWorkers {
		w.Close()
	}
	for _, c := range []*client.Client{r.publishClient, r.workClient} {
		if c != nil {
			_ = c.Close()
		}
	}
	if r.raw != nil {
		r.raw.close()
	}
}

func (r *testRun) setPhase(phase string) { r.phase.Store(&phase) }

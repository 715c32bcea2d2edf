package drive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/verify"
)

const (
	// workerConcurrency and workerCredit keep a worker busy. Its handlers do almost nothing, so its
	// credit limits its throughput.
	workerConcurrency = 16
	workerCredit      = 512
	// workerDrainTimeout is how long handlers may take at shutdown. They wait only for a
	// stale-token probe.
	workerDrainTimeout = 5 * time.Second
)

// startWorkers starts the workers. The returned function stops them and waits for them.
func (r *testRun) startWorkers(ctx context.Context) (stop func()) {
	if !r.o.Work {
		return func() {}
	}
	if r.workersDie != nil {
		return r.workersDie.start(ctx)
	}
	var workers []func(context.Context) error
	for i := range r.o.Workers {
		if r.cfg.Driver != nil {
			workers = append(workers, r.driverWorker(i))
			continue
		}
		workers = append(workers, func(ctx context.Context) error {
			return unlessStopped(ctx, "work", r.workClient.Work(ctx, r.names.group, r.handler.handle, r.workOptions(i)...))
		})
	}
	return r.start(ctx, workers...)
}

func (r *testRun) workerName(i int) string { return fmt.Sprintf("%s-%d", r.names.group, i) }

// workOptions returns the options of worker i.
func (r *testRun) workOptions(i int) []client.WorkOption {
	return []client.WorkOption{
		client.WithWorkerName(r.workerName(i)), client.WithLease(r.o.Lease),
		client.WithConcurrency(workerConcurrency), client.WithCredit(workerCredit), client.WithDrainTimeout(workerDrainTimeout),
	}
}

const (
	// drainLinger is how long the workers keep running after all packets are settled, to catch
	// duplicate deliveries.
	drainLinger = time.Second
	// drainStallTimeout is how long drain waits without progress before it reconciles.
	drainStallTimeout = 2 * time.Second
)

// drain waits up to --drain until every acknowledged packet is settled or dead.
func (r *testRun) drain(ctx context.Context) error {
	r.setPhase("draining")
	deadline, cancel := context.WithTimeout(ctx, r.o.Drain)
	defer cancel()
	progress, at := r.verifier.Live().Settled, r.clock.now()
	for r.verifier.Live().Open > 0 && sleep(deadline, 5*time.Millisecond) {
		now := r.clock.now()
		switch settled := r.verifier.Live().Settled; {
		case settled != progress:
			progress, at = settled, now
		case now-at > drainStallTimeout:
			at = now
			if err := r.reconcile(deadline); err != nil && deadline.Err() == nil {
				return err
			}
		}
	}
	sleep(ctx, drainLinger)
	return r.reconcile(ctx)
}

// reconcile asks the relay for outcomes that the workers cannot know: dead letters, and packets
// that are done although the answer to their settlement was lost.
func (r *testRun) reconcile(ctx context.Context) error {
	if err := r.handler.recordDeadLetters(ctx, r.publishClient); err != nil {
		return err
	}
	for _, m := range r.verifier.Missing(true, maxLookups) {
		if !m.Delivered {
			continue
		}
		info, err := r.workClient.Lookup(ctx, r.names.repos[m.Repo], m.Number)
		switch {
		case client.ErrorCode(err) == client.CodeNotFound:
		case err != nil:
			return err
		case r.isDone(info):
			r.verifier.Confirm(m.Repo, m.Index, verify.TickOf(r.clock.now()))
			r.confirmed++
		}
	}
	return nil
}

// maxLookups limits the lookups of one reconcile call.
const maxLookups = 2000

func (r *testRun) isDone(info *client.PacketInfo) bool {
	return slices.ContainsFunc(info.Groups, func(g client.PacketState) bool { return g.Group == r.names.group && g.State == "done" })
}

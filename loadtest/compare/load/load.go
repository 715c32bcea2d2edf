// Package load puts on NATS JetStream the work that Waystation's load test puts on
// Waystation with --workload synthetic: incompressible packets for a number of
// repositories, a subject each, in a closed loop.
package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/waystation/waystation/loadtest/compare/broker"
)

// Method is a way to publish with receipts.
type Method string

// The methods, all with a message id for each packet.
const (
	// Async publishes each message by itself, with its own receipt.
	Async Method = "async"
	// Atomic publishes batches that are taken whole or not at all, with a receipt each.
	Atomic Method = "atomic batches"
	// Fast streams messages, with a receipt for many.
	Fast Method = "fast ingest"
)

// Work is what is to be done.
type Work struct {
	Method Method
	// Workers says whether packets are worked off meanwhile.
	Workers bool
	Repos   int
	Size    int
	// Window is how many packets may be without a receipt, over all connections.
	Window      int
	Connections int
	// Streams that the repositories are spread over; a divisor of Connections, so that each
	// connection speaks to one stream alone, and to the server that leads it.
	Streams          int
	Warmup, Duration time.Duration
}

// Validate says what is wrong with the work.
func (w *Work) Validate() error {
	var errs []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	need(w.Size >= markSize, "%d bytes a packet: must be %d or more", w.Size, markSize)
	need(w.Connections > 0 && w.Streams > 0 && w.Connections%w.Streams == 0, "%d streams: must divide the %d connections", w.Streams, w.Connections)
	need(w.Connections > 0 && w.Window/w.Connections >= fastAcks, "a window of %d: must be %d or more for each of %d connections", w.Window, fastAcks, w.Connections)
	need(w.Repos >= w.Connections, "%d repositories: must be %d or more", w.Repos, w.Connections)
	return errors.Join(errs...)
}

// Result is what was measured.
type Result struct {
	// Acked is how many packets were acknowledged in all, the warm-up's too.
	Acked                  int64
	AckedPerS, SettledPerS float64
	// Ack is from sending to the receipt, Delivery from sending to the worker.
	Ack, Delivery Quantiles
	// CPUMicros are the servers' µs of CPU for each acknowledged packet; 0: not known.
	CPUMicros float64
}

// testRun is one course of some work.
type testRun struct {
	Work
	cluster *broker.Cluster
	clock   clock
	// conns are those that publish, each to the leader of its stream, and one for each of
	// the streams' workers after them.
	conns   []*nats.Conn
	streams []jetstream.Stream
	workers []*worker
	settled paddedCounter
	acked   paddedCounter
}

// waitTimeout is how long servers may take to be ready, and workers for the rest.
const waitTimeout = 3 * time.Minute

// Run does the work on running servers, and checks that all of it was done.
func Run(ctx context.Context, cluster *broker.Cluster, nodes int, w Work) (Result, error) {
	if err := w.Validate(); err != nil {
		return Result{}, err
	}
	r := &testRun{Work: w, cluster: cluster}
	defer r.close()
	if err := r.prepare(ctx, nodes); err != nil {
		return Result{}, err
	}
	r.clock = newClock(w.Warmup, w.Duration)
	stopWorkers, err := r.startWorkers(ctx)
	if err != nil {
		return Result{}, err
	}
	cpu := make(chan time.Duration, 1)
	go func() { cpu <- r.measureCPU(ctx) }()
	acks, err := r.publish(ctx)
	took := <-cpu
	if err == nil {
		err = r.finish(ctx)
	}
	if err = errors.Join(err, stopWorkers()); err != nil {
		return Result{}, err
	}
	result := Result{Acked: r.acked.Load(), Ack: acks.quantiles(), AckedPerS: acks.perSecond()}
	if acks.count > 0 {
		result.CPUMicros = float64(took.Microseconds()) / float64(acks.count)
	}
	if w.Workers {
		deliveries := r.deliveries()
		result.Delivery, result.SettledPerS = deliveries.quantiles(), deliveries.perSecond()
	}
	return result, nil
}

// prepare makes the streams, and connects to their leaders.
func (r *testRun) prepare(ctx context.Context, nodes int) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	first, err := r.cluster.Connect(ctx, "")
	if err != nil {
		return err
	}
	defer first.Close()
	js, err := jetstream.New(first)
	if err != nil {
		return fmt.Errorf("use JetStream: %w", err)
	}
	leaders := make([]string, r.Streams)
	for i := range leaders {
		if leaders[i], err = r.cluster.CreateStream(ctx, js, jetstream.StreamConfig{
			Name: streamName(i), Subjects: []string{fmt.Sprintf("packets.%d.>", i)}, Storage: jetstream.FileStorage, Replicas: nodes,
			AllowAtomicPublish: r.Method == Atomic, AllowBatchPublish: r.Method == Fast,
		}); err != nil {
			return err
		}
	}
	for i := range r.Connections + r.Streams {
		conn, err := r.cluster.Connect(ctx, leaders[i%r.Streams])
		if err != nil {
			return err
		}
		r.conns = append(r.conns, conn)
	}
	return r.openStreams(ctx)
}

func (r *testRun) openStreams(ctx context.Context) error {
	for i := range r.Streams {
		js, err := jetstream.New(r.conns[r.Connections+i])
		if err != nil {
			return fmt.Errorf("use JetStream: %w", err)
		}
		stream, err := js.Stream(ctx, streamName(i))
		if err != nil {
			return fmt.Errorf("open stream: %w", err)
		}
		r.streams = append(r.streams, stream)
	}
	return nil
}

func (r *testRun) close() {
	for _, c := range r.conns {
		c.Close()
	}
}

// measureCPU returns what the servers took in the measured time, or 0.
func (r *testRun) measureCPU(ctx context.Context) time.Duration {
	r.clock.wait(ctx, r.clock.begin)
	before, ok1 := r.cluster.CPU()
	r.clock.wait(ctx, r.clock.end)
	after, ok2 := r.cluster.CPU()
	if !ok1 || !ok2 {
		return 0
	}
	return after - before
}

// finish waits until what was published is worked off, and asks the servers whether
// they have what they acknowledged.
func (r *testRun) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for _, w := range r.workers {
		if err := w.finish(ctx); err != nil {
			return err
		}
	}
	var stored uint64
	for _, s := range r.streams {
		info, err := s.Info(ctx)
		if err != nil {
			return fmt.Errorf("ask for stream: %w", err)
		}
		stored += info.State.Msgs
	}
	if acked := uint64(r.acked.Load()); stored != acked {
		return fmt.Errorf("%d messages were acknowledged, and %d are there", acked, stored)
	}
	return nil
}

func streamName(i int) string { return fmt.Sprintf("packets-%d", i) }

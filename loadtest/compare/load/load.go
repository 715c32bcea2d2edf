// Package load runs the equivalent of the load test against NATS JetStream, with one subject per
// repository. Start with load.go.
package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/waystation/waystation/internal/check"
	"github.com/waystation/waystation/loadtest/compare/broker"
	"github.com/waystation/waystation/loadtest/compare/machine"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/workload"
)

// Method is a way to publish with receipts.
type Method string

// The methods, all with a message id for each packet.
const (
	// Async publishes each message separately, with its own receipt.
	Async Method = "async"
	// Atomic publishes all-or-nothing batches, with one receipt per batch.
	Atomic Method = "atomic batches"
	// Fast streams messages, with one receipt for many.
	Fast Method = "fast ingest"
)

// Settings are the choices that affect JetStream's speed.
type Settings struct {
	Method Method
	// Streams is the number of streams that share the repositories. The number of connections must be a multiple of it, so
	// that each connection uses one stream and connects to that stream's leader.
	Streams int
	// Compress makes the sending application compress each packet of a workload with S2. The worker then decompresses it.
	Compress bool
	// AsyncPersist lets a stream with one replica acknowledge a message before the message is written to disk.
	AsyncPersist bool
	// If AckEvery is above 1, a worker sends one cumulative acknowledgement for that many messages.
	AckEvery int
}

// Work describes the load.
type Work struct {
	Settings
	// Packets is the workload. If it is nil, each connection generates incompressible packets.
	Packets workload.Stream
	// Rate is in packets per second; 0 means as fast as possible. A fixed rate requires the Packets field.
	Rate int
	// Workers is set if workers consume the packets during the load.
	Workers bool
	Repos   int
	// Size is the size of a packet in bytes. If Packets is set, it is the mean size.
	Size int
	// Window limits the packets that wait for a receipt, over all connections.
	Window           int
	Connections      int
	Warmup, Duration time.Duration
}

// Validate returns all errors in w, joined.
func (w *Work) Validate() error {
	var errs check.Faults
	errs.Need(w.Packets != nil || w.Size >= markSize, "%d bytes per packet: must be %d or more", w.Size, markSize)
	errs.Need(w.Connections > 0 && w.Streams > 0 && w.Connections%w.Streams == 0, "%d streams: must divide the %d connections", w.Streams, w.Connections)
	errs.Need(w.Connections > 0 && w.Window/w.Connections >= fastAcks, "a window of %d: must be %d or more for each of %d connections", w.Window, fastAcks, w.Connections)
	errs.Need(w.Packets != nil || w.Repos >= w.Connections, "%d repositories: must be %d or more", w.Repos, w.Connections)
	return errors.Join(errs...)
}

// Result is what was measured.
type Result struct {
	// Acked counts all acknowledged packets, including the warm-up.
	Acked                  int64
	AckedPerS, SettledPerS float64
	// Ack is from sending to the receipt, Delivery from sending to the worker.
	Ack, Delivery report.Quantiles
	// CPUMicros is the servers' CPU time per acknowledged packet, in µs; 0 if unknown.
	CPUMicros float64
	// Machine is the whole machine's CPU and disk use in the measured period.
	Machine machine.Use
}

// testRun is the state of one measurement.
type testRun struct {
	Work
	cluster *broker.Cluster
	clock   clock
	dealer  *dealer // nil if the connections generate their own packets
	// conns holds the publishers' connections, then one per stream for its worker. Each connects to
	// its stream's leader.
	conns   []*nats.Conn
	streams []jetstream.Stream
	workers []*worker
	settled paddedCounter
	acked   paddedCounter
}

// waitTimeout limits the waits for the servers to be ready and for the workers to finish.
const waitTimeout = 3 * time.Minute

// Run applies the load to running servers, and checks that no packet is missing.
func Run(ctx context.Context, cluster *broker.Cluster, nodes int, w Work) (Result, error) {
	if err := w.Validate(); err != nil {
		return Result{}, err
	}
	r := &testRun{Work: w, cluster: cluster}
	defer r.close()
	if err := r.prepare(ctx, nodes); err != nil {
		return Result{}, err
	}
	r.clock = clock{start: time.Now(), begin: w.Warmup, end: w.Warmup + w.Duration}
	stopWorkers, err := r.startWorkers(ctx)
	if err != nil {
		return Result{}, err
	}
	var result Result
	var took time.Duration
	var watchers sync.WaitGroup
	watchers.Go(func() { took = r.measureCPU(ctx) })
	watchers.Go(func() {
		result.Machine = machine.Watch(ctx, r.clock.start.Add(r.clock.begin), r.clock.start.Add(r.clock.end))
	})
	acks, err := r.publish(ctx)
	watchers.Wait()
	if err == nil {
		err = r.finish(ctx)
	}
	if err = errors.Join(err, stopWorkers()); err != nil {
		return Result{}, err
	}
	result.Acked, result.Ack, result.AckedPerS = r.acked.Load(), acks.quantiles(), acks.perSecond()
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
		if leaders[i], err = r.cluster.CreateStream(ctx, js, r.streamConfig(i, nodes)); err != nil {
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
	if r.Packets != nil {
		if r.dealer, err = r.newDealer(); err != nil {
			return err
		}
	}
	return r.openStreams(ctx)
}

func (r *testRun) streamConfig(i, nodes int) jetstream.StreamConfig {
	cfg := jetstream.StreamConfig{
		Name: streamName(i), Subjects: []string{fmt.Sprintf("packets.%d.>", i)}, Storage: jetstream.FileStorage, Replicas: nodes,
		AllowAtomicPublish: r.Method == Atomic, AllowBatchPublish: r.Method == Fast,
	}
	if r.AsyncPersist {
		cfg.PersistMode = jetstream.AsyncPersistMode
	}
	return cfg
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

// measureCPU returns the servers' CPU time in the measured period, or 0 if unknown.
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

// finish waits until the workers have consumed all packets, and checks that the servers store every
// acknowledged packet.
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
		return fmt.Errorf("%d messages were acknowledged, but %d are stored", acked, stored)
	}
	return nil
}

func streamName(i int) string { return fmt.Sprintf("packets-%d", i) }

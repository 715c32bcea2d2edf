// Command sqs measures how many messages a second a node and ElasticMQ send, receive and delete over the SQS protocol. It writes
// the results as Markdown. `make compare-sqs` runs it, and docs/internals/other-loads.md explains the method.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/host"
	"github.com/waystation/waystation/loadtest/compare/disk"
)

const (
	groups       = 100_000
	smallBacklog = 1000
)

// options holds the flags.
type options struct {
	waystation, elasticMQ        string
	rounds, clients, size        int
	javaWarmup, warmup, duration time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.waystation, "waystation", "", "`PATH` of Waystation's binary")
	flag.StringVar(&o.elasticMQ, "elasticmq", "", "`FOLDER` with ElasticMQ's jar files")
	flag.IntVar(&o.rounds, "rounds", 1, "measure each row `N` times")
	flag.IntVar(&o.clients, "clients", 32, "make `N` calls at once")
	flag.IntVar(&o.size, "size", 1024, "`BYTES` of a message's body, at most 100,000")
	flag.DurationVar(&o.javaWarmup, "java-warmup", 40*time.Second, "load ElasticMQ for `DURATION` before the first row")
	flag.DurationVar(&o.warmup, "warmup", 3*time.Second, "run each row for `DURATION` before measuring, once its backlog is complete")
	flag.DurationVar(&o.duration, "duration", 15*time.Second, "measure each row for `DURATION`")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.compare(ctx)
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "compare-sqs: %v\n", err)
		os.Exit(1)
	}
}

func (o options) compare(ctx context.Context) error {
	sync, _, err := disk.SyncTimes()
	if err != nil {
		return err
	}
	peer, err := startElasticMQ(ctx, o.elasticMQ)
	if err != nil {
		return err
	}
	defer peer.stop()
	for _, n := range []int64{0, groups} {
		if _, err := o.measure(ctx, peer, n, smallBacklog, o.javaWarmup/2); err != nil {
			return err
		}
	}
	fmt.Printf("%d clients, bodies of %d bytes. An fsync takes %v.\n\n", o.clients, o.size, sync.Round(time.Microsecond))
	fmt.Println("| queue | backlog | server | messages/s | messages a receive | server's CPU, µs a message | clients' CPU |\n|---|---|---|---|---|---|---|")
	for range o.rounds {
		for _, row := range [][2]int64{{0, smallBacklog}, {groups, smallBacklog}, {0, groups}, {groups, groups}} {
			if err := errors.Join(disk.AwaitQuiet(ctx, sync), o.printRows(ctx, peer, row[0], row[1])); err != nil {
				return err
			}
		}
	}
	return nil
}

// printRows measures one load on ElasticMQ and on a new node. The node is new, so that its cleaning up cannot slow a later row.
func (o options) printRows(ctx context.Context, peer *server, groups, backlog int64) error {
	node, err := startWaystation(ctx, o.waystation)
	if err != nil {
		return err
	}
	defer node.stop()
	queue := "standard"
	if groups > 0 {
		queue = fmt.Sprint("FIFO, ", groups, " groups")
	}
	for _, s := range []*server{node, peer} {
		cells, err := o.measure(ctx, s, groups, backlog, o.duration)
		if err != nil && s == peer && ctx.Err() == nil { // with many groups, its receives time out
			cells = fmt.Sprintf("failed: %.80q | | |", err)
		} else if err != nil {
			return err
		}
		fmt.Printf("| %s | %d | %s | %s |\n", queue, backlog, s.name, cells)
	}
	return nil
}

// measure runs a load on a new queue, deletes the queue, and returns the table's cells.
func (o options) measure(ctx context.Context, s *server, groups, backlog int64, duration time.Duration) (cells string, err error) {
	l := &load{groups: groups, backlog: backlog}
	err = o.whileLoaded(ctx, s, l, func(ctx context.Context) {
		for l.deleted.Load() == 0 && cadence.Sleep(ctx, 10*time.Millisecond) {
			// No client receives before the backlog is complete.
		}
		cadence.Sleep(ctx, o.warmup)
		began, deleted, receives, server, own := time.Now(), l.deleted.Load(), l.receives.Load(), s.cpu(), host.CPUTime()
		cadence.Sleep(ctx, duration)
		n := float64(l.deleted.Load() - deleted)
		cells = fmt.Sprintf("%.0f | %.1f | %.0f | %.0f", n/time.Since(began).Seconds(), n/float64(l.receives.Load()-receives),
			(s.cpu()-server).Seconds()*1e6/n, (host.CPUTime()-own).Seconds()*1e6/n)
	})
	if err == nil {
		_, err = s.newClient().call(ctx, "DeleteQueue", `{"QueueUrl":"`+l.url+`"}`)
	}
	return cells, err
}

// whileLoaded creates a queue, and runs the load's clients until the function returns. The function's context ends if a client fails.
func (o options) whileLoaded(ctx context.Context, s *server, l *load, meanwhile func(context.Context)) error {
	input := `{"QueueName":"` + rand.Text() + `","Attributes":{"VisibilityTimeout":"600"}}`
	if l.groups > 0 {
		input = `{"QueueName":"` + rand.Text() + `.fifo","Attributes":{"VisibilityTimeout":"600","FifoQueue":"true"}}`
	}
	answer, err := s.newClient().call(ctx, "CreateQueue", input)
	if err != nil {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	var bodies strings.Builder
	for bodies.Len() < 4<<20 {
		bodies.WriteString(rand.Text())
	}
	l.url, l.bodies, l.size = string(values(answer, "QueueUrl")[0]), bodies.String(), o.size

	running, stop := context.WithCancel(ctx)
	clients, running := errgroup.WithContext(running)
	for range o.clients {
		clients.Go(func() error { return l.work(running, s.newClient()) })
	}
	meanwhile(running)
	stop()
	if err := clients.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	return ctx.Err()
}

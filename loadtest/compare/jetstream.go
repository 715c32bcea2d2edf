package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/waystation/waystation/loadtest/compare/broker"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/workload"
)

func jetStreamRows(o *options, s setting) (all []*row) {
	for _, fsync := range []string{fsyncAlways, fsyncPeriodic} {
		if o.fastest && !o.page && fsync == fsyncAlways {
			continue
		}
		for _, settings := range o.candidates(s, fsync == fsyncAlways) {
			all = append(all, &row{
				setting: s, system: systemNATS, method: settings.String(), fsync: fsync,
				measure: func(ctx context.Context) (load.Result, error) {
					result, err := measureJetStream(ctx, s.nodes, fsync == fsyncAlways, o.work(s, settings))
					if err != nil && ctx.Err() == nil { // an overloaded server sometimes abandons a batch, which should not end a long run
						fmt.Fprintf(os.Stderr, "repeating a JetStream row that failed: %v\n", err)
						return measureJetStream(ctx, s.nodes, fsync == fsyncAlways, o.work(s, settings))
					}
					return result, err
				},
			})
		}
	}
	return all
}

// candidates returns the settings with which JetStream runs a load.
func (o *options) candidates(s setting, fsync bool) (all []load.Settings) {
	changes := o.variants
	switch {
	case len(changes) > 0:
	case o.goals && s.nodes > 1:
		// In this case and the next, the fastest setting needs extra application code. So JetStream is also measured without that setting.
		changes = []string{"", "compress=none"}
	case o.goals && s == manyRepos:
		changes = []string{"", "ack=1"}
	case !s.workers && !o.fastest:
		changes = []string{"method=async", "method=atomic", "method=fast"}
	case !fsync && s.size > 10*kib && s.size != sourceFiles:
		// With large packets a receipt for each costs little, and either method can be faster.
		changes = []string{"method=async", "method=fast"}
	default:
		changes = []string{""}
	}
	for _, change := range changes {
		c := bestSettings(s, fsync)
		c.Streams = cmp.Or(o.streams, c.Streams)
		if change != "" {
			_ = c.Change(change) // the variants were validated with the flags
		}
		// The server refuses AsyncPersist with replicas or atomic batches. AsyncPersist also disables fsync.
		c.AsyncPersist = c.AsyncPersist && s.nodes == 1 && c.Method != load.Atomic && !fsync
		all = append(all, c)
	}
	return all
}

// bestSettings returns the settings that were fastest on two cores. docs/internals/measuring.md lists the measurements.
func bestSettings(s setting, fsync bool) load.Settings {
	best := load.Settings{Method: load.Fast, Streams: streamsFor(s, fsync), AsyncPersist: true}
	if s.workers {
		best.AckEvery = 64
	}
	if s.nodes > 1 && s.size == sourceFiles {
		best.Compression = load.InSender
	}
	switch {
	case s.rate > 0:
		best.Method = load.Async // the only method that acknowledges each message at once
	case fsync:
		best.Method = load.Atomic
	}
	return best
}

// streamsFor returns the best number of streams. Each stream has its own worker, and a log that is synced separately. With several
// nodes, each stream is also a raft group.
func streamsFor(s setting, fsync bool) int {
	switch {
	case s.oneRepo:
		return 1
	case s.nodes == 1 && s.workers:
		return 4
	case s.nodes == 1 && (s.rate == 0 || fsync):
		return 8
	case s.nodes > 1 && (fsync || !s.workers):
		return 1
	}
	return 2
}

// measureJetStream starts servers, applies the load, and removes the servers' files.
func measureJetStream(ctx context.Context, nodes int, fsync bool, work load.Work) (result load.Result, err error) {
	dir, err := os.MkdirTemp("", "waystation-compare-")
	if err != nil {
		return result, fmt.Errorf("make folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	cfg := broker.Config{
		Dir: dir, Nodes: nodes, Fsync: fsync, MessageBytes: work.Size,
		CompressRoutes: work.Compression == load.OnRoutes, WebSocket: work.Compression == load.OnWebSocket,
	}
	if work.Packets != nil {
		cfg.MessageBytes = workload.MaxContent
	}
	cluster, err := broker.Start(cfg)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	return load.Run(ctx, cluster, nodes, work)
}

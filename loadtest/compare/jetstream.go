package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/waystation/waystation/loadtest/compare/broker"
	"github.com/waystation/waystation/loadtest/compare/load"
	"github.com/waystation/waystation/loadtest/workload"
)

func jetStreamRow(o *options, s setting, system string) *row {
	fsync := system == systemSynced
	return &row{setting: s, system: system, measure: func(ctx context.Context) (load.Result, error) {
		work := o.work(s, bestSettings(s, fsync))
		result, err := measureJetStream(ctx, s.nodes, fsync, work)
		if err != nil && ctx.Err() == nil { // an overloaded server sometimes abandons a batch, which should not end a long run
			fmt.Fprintf(os.Stderr, "repeating a JetStream row that failed: %v\n", err)
			return measureJetStream(ctx, s.nodes, fsync, work)
		}
		return result, err
	}}
}

// bestSettings returns the settings that were fastest on two cores. docs/internals/measuring.md lists the alternatives.
func bestSettings(s setting, fsync bool) load.Settings {
	best := load.Settings{Method: load.Fast, Streams: streamsFor(s, fsync), Compress: s.nodes > 1 && s.size == sourceFiles}
	// The server refuses AsyncPersist with replicas, and AsyncPersist disables fsync.
	best.AsyncPersist = s.nodes == 1 && !fsync
	if s.workers {
		best.AckEvery = 64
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
	cfg := broker.Config{Dir: dir, Nodes: nodes, Fsync: fsync, MessageBytes: work.Size}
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

package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
)

// wait blocks until the node is to end, and ends it.
func (in *instance) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return in.drain()
	case err := <-in.fatal:
		return in.stopAfterFailure(err)
	case err := <-in.servers.failed:
		return in.stopAfterFailure(err)
	}
}

// waitEmbedded replaces announce and wait in an embedded node: it prints no banner and stops without a drain.
func (in *instance) waitEmbedded(ctx context.Context) (err error) {
	in.hooks.Embedded()
	select {
	case <-ctx.Done():
	case err = <-in.fatal:
	case err = <-in.servers.failed:
	}
	in.health.Drain()
	in.servers.stopNow()
	return errors.Join(err, in.stopNode(time.Minute))
}

// drain stops the node in order: nobody is sent here any more, others lead what
// it led, then clients are told to go on there, what is in flight is finished,
// the stores closed. Who is told first goes on at once where it is waited for.
func (in *instance) drain() error {
	in.logger.Info("draining")
	begin := time.Now()
	in.health.Leave()
	in.node.member.SetState(gossip.Draining)
	// The last fifth is for what must not be cut off: the stores.
	ctx, cancel := context.WithTimeout(context.Background(), in.cfg.DrainTimeout*4/5)
	defer cancel()
	transferCtx, done := context.WithTimeout(ctx, in.cfg.DrainTimeout/4)
	in.node.transferLeaderships(transferCtx)
	done()
	in.logger.Info("leaderships handed over", slog.Duration("after", time.Since(begin)))
	in.health.Drain()
	in.servers.drain(ctx)
	err := in.stopNode(max(in.cfg.DrainTimeout-time.Since(begin), time.Second))
	err = errors.Join(err, in.removeEndpoints())
	in.logger.Info("stopped", slog.Duration("after", time.Since(begin)))
	return err
}

// stopAfterFailure ends a node whose disk or port failed. Its parts get a moment only: some of
// them may hang on that very disk.
func (in *instance) stopAfterFailure(cause error) error {
	in.logger.Error("the node cannot go on", slog.Any("error", cause))
	in.health.Fail(cause)
	in.health.Drain()
	in.servers.stopNow()
	if err := in.stopNode(2 * time.Second); err != nil {
		in.logger.Warn("stop after failure", slog.Any("error", err))
	}
	return errors.Join(fmt.Errorf("the node cannot go on: %w", cause), in.removeEndpoints())
}

func (in *instance) stopNode(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return errors.Join(in.bootstrap.close(in.node.member), in.node.stop(ctx))
}

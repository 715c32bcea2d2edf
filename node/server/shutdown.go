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
func (r *instance) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return r.drain()
	case err := <-r.fatal:
		return r.stopAfterFailure(err)
	case err := <-r.servers.failed:
		return r.stopAfterFailure(err)
	}
}

// waitEmbedded replaces announce and wait in an embedded node: it prints no banner and stops without a drain.
func (r *instance) waitEmbedded(ctx context.Context) (err error) {
	r.hooks.Embedded()
	select {
	case <-ctx.Done():
	case err = <-r.fatal:
	case err = <-r.servers.failed:
	}
	r.health.Drain()
	r.servers.stopNow()
	return errors.Join(err, r.stopNode(time.Minute))
}

// drain stops the node in order: nobody is sent here any more, others lead what
// it led, then clients are told to go on there, what is in flight is finished,
// the stores closed. Who is told first goes on at once where it is waited for.
func (r *instance) drain() error {
	r.logger.Info("draining")
	begin := time.Now()
	r.health.Leave()
	r.node.member.SetState(gossip.Draining)
	// The last fifth is for what must not be cut off: the stores.
	ctx, cancel := context.WithTimeout(context.Background(), r.cfg.DrainTimeout*4/5)
	defer cancel()
	handing, done := context.WithTimeout(ctx, r.cfg.DrainTimeout/4)
	r.node.transferLeaderships(handing)
	done()
	r.logger.Info("leaderships handed over", slog.Duration("after", time.Since(begin)))
	r.health.Drain()
	r.servers.drain(ctx)
	err := r.stopNode(max(r.cfg.DrainTimeout-time.Since(begin), time.Second))
	err = errors.Join(err, r.removeEndpoints())
	r.logger.Info("stopped", slog.Duration("after", time.Since(begin)))
	return err
}

// stopAfterFailure ends a node whose disk or port failed. Its parts get a moment only: some of
// them may hang on that very disk.
func (r *instance) stopAfterFailure(cause error) error {
	r.logger.Error("the node cannot go on", slog.Any("error", cause))
	r.health.Fail(cause)
	r.health.Drain()
	r.servers.stopNow()
	if err := r.stopNode(2 * time.Second); err != nil {
		r.logger.Warn("stop after failure", slog.Any("error", err))
	}
	return errors.Join(fmt.Errorf("the node cannot go on: %w", cause), r.removeEndpoints())
}

func (r *instance) stopNode(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return errors.Join(r.bootstrap.close(r.node.member), r.node.stop(ctx))
}

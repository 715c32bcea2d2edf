package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// commandRetryDelay is the pause before a failed command is retried.
const commandRetryDelay = 20 * time.Millisecond

var errVoided = errors.New("proposed in another term")

// applyCommand proposes the command that add builds, and waits until the partition has applied it.
// It retries until ctx ends or the partition is sealed, so the command must be idempotent.
func applyCommand(ctx context.Context, p *actors.Partition, add func(*repository.EntryBuilder)) error {
	return applyThrough(ctx, p, func(done func(*repository.Results, error)) { p.Command(add, done) })
}

// applySettings is applyCommand for [actors.Partition.Configure].
func applySettings(ctx context.Context, p *actors.Partition, c *repository.Config) error {
	return applyThrough(ctx, p, func(done func(*repository.Results, error)) { p.Configure(c, done) })
}

func applyThrough(ctx context.Context, p *actors.Partition, queue func(done func(*repository.Results, error))) error {
	for {
		err := cadence.Await(ctx, func(done func(error)) {
			queue(func(r *repository.Results, err error) {
				if err == nil && r.Void {
					err = errVoided
				}
				done(err)
			})
		})
		switch _, sealed := p.Sealed(); {
		case err == nil:
			return nil
		case sealed || errors.Is(err, ctx.Err()):
			return fmt.Errorf("command to raft group %d: %w", p.Group(), err)
		case !cadence.Sleep(ctx, commandRetryDelay):
			return fmt.Errorf("command to raft group %d: %w", p.Group(), errors.Join(ctx.Err(), err))
		}
	}
}

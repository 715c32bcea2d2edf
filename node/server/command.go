package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
)

// commandRetryDelay is the pause before a command that was refused is tried again.
const commandRetryDelay = 20 * time.Millisecond

var errVoided = errors.New("proposed in another term")

// applyCommand has a partition apply what add adds. It tries until that is done or
// ctx ends, so add must do no harm when it is applied twice.
func applyCommand(ctx context.Context, p *actors.Partition, add func(*repository.EntryBuilder)) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for {
		done := make(chan error, 1)
		p.Command(add, func(r *repository.Results, err error) {
			if err == nil && r.Void {
				err = errVoided
			}
			done <- err
		})
		var err error
		select {
		case err = <-done:
			if err == nil {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("command to partition %d: %w", p.ID(), ctx.Err())
		}
		timer.Reset(commandRetryDelay)
		select {
		case <-timer.C:
		case <-ctx.Done():
			return fmt.Errorf("command to partition %d: %w", p.ID(), errors.Join(ctx.Err(), err))
		}
	}
}

// applyCommandToAll gives a command to all partitions at once and waits for them all.
func applyCommandToAll(ctx context.Context, partitions []*actors.Partition, add func(*repository.EntryBuilder)) error {
	errs := make(chan error, len(partitions))
	for _, p := range partitions {
		go func() { errs <- applyCommand(ctx, p, add) }()
	}
	var all []error
	for range partitions {
		all = append(all, <-errs)
	}
	return errors.Join(all...)
}

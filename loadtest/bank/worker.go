package bank

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
)

// Work runs a worker until ctx ends, and returns the error of [client.Client.Work]. Its handler takes single packets, or batches.
func (b *Bank) Work(ctx context.Context, c *client.Client, batches bool) error {
	if batches {
		return c.WorkBatch(ctx, group, b.handleBatch, client.WithConcurrency(8))
	}
	return c.Work(ctx, group, b.handle, client.WithConcurrency(8))
}

func (b *Bank) handleBatch(ctx context.Context, batch []*client.Delivery) (done int, err error) {
	for i, d := range batch {
		if err := b.handle(ctx, d); err != nil {
			return i, err
		}
	}
	return len(batch), nil
}

var errOnPurpose = errors.New("a failure on purpose")

// handle sometimes takes a while, saves a checkpoint, or fails after it has declared its effects.
func (b *Bank) handle(ctx context.Context, d *client.Delivery) error {
	err := errors.Join(b.checkpoints.check(d), handleAccount(d))
	if errors.Is(err, errBrokenPromise) {
		b.cfg.Violate("%v", err)
	}
	switch rand.IntN(40) { // handlers run concurrently, so a seed could not determine their choices
	case 0:
		return errors.Join(b.checkpoints.save(ctx, d), errOnPurpose)
	case 1:
		return errors.Join(b.checkpoints.save(ctx, d), err)
	case 2, 3, 4, 5:
		cadence.Sleep(context.WithoutCancel(ctx), rand.N(200*time.Millisecond)) // it may outlast the lease
	}
	return err
}

// checkpoints checks that a checkpoint reaches the later attempts at its packet, and no other packet.
// A checkpoint has the packet's key, and the lease token under which it was saved.
type checkpoints struct {
	resumed atomic.Int64

	mu        sync.Mutex
	confirmed map[string]uint64 // the highest token, by the packet's key
}

func (c *checkpoints) save(ctx context.Context, d *client.Delivery) error {
	if err := d.SaveCheckpoint(ctx, fmt.Append(nil, d.Key(), " ", d.LeaseToken)); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmed[d.Key()] = max(c.confirmed[d.Key()], d.LeaseToken)
	return nil
}

func (c *checkpoints) check(d *client.Delivery) error {
	key, token := d.Key(), uint64(0)
	if len(d.Checkpoint) > 0 {
		c.resumed.Add(1)
		if _, err := fmt.Sscan(string(d.Checkpoint), &key, &token); err != nil || key != d.Key() {
			return fmt.Errorf("%w: %s has another packet's checkpoint %q", errBrokenPromise, d.Key(), d.Checkpoint)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if saved := c.confirmed[key]; token < saved && saved < d.LeaseToken {
		return fmt.Errorf("%w: %s has the checkpoint %q under the token %d, but one was saved under %d", errBrokenPromise, key, d.Checkpoint, d.LeaseToken, saved)
	}
	return nil
}

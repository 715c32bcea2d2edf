package outbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

const (
	// linger is how long the background process waits for another packet before it ends.
	linger = 3 * time.Second
	// pollInterval is how often a process checks the outbox for changes by other processes.
	pollInterval = 25 * time.Millisecond
)

// Start starts cmd as the sending process, unless a sender is running or has nothing to do. cmd must call Serve. The
// new process does not inherit the caller's open files, terminal or working directory.
func (o *Outbox) Start(cmd *exec.Cmd) error {
	if found, err := o.hasWork(true); !found {
		return err
	}
	lock, err := o.claim()
	if lock == nil {
		return err
	}
	defer lock.Close() // do not unlock, because the new process shares the lock
	detach(cmd, lock)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the sending process: %w", err)
	}
	return cmd.Process.Release()
}

// hasWork reports whether any packet is waiting, or optionally whether any awaits access.
func (o *Outbox) hasWork(orAwaitsAccess bool) (bool, error) {
	if waits, err := o.hasPackets(waitingDir); waits || err != nil || !orAwaitsAccess {
		return waits, err
	}
	barred, err := o.listAside(noAccessPrefix)
	return len(barred) > 0, err
}

// Serve sends packets in the background process that Start launches. It returns once no packet has waited or lacked access for a few
// seconds, or immediately if another process is sending. It fails if ctx ends, Stop is called, or the folder is deleted.
func (o *Outbox) Serve(ctx context.Context, dial Dial) error {
	return o.send(ctx, o.inheritedLock(), dial, linger)
}

// Flush blocks until no packet is waiting. It first retries the barred packets. If another process is sending, Flush ends
// that process's back-off; otherwise Flush sends the packets itself.
// Afterwards the caller must call Start, because the packets that remain may have no sending process.
func (o *Outbox) Flush(ctx context.Context, dial Dial) error {
	barred, err := o.listBarred()
	if err != nil {
		return err
	}
	if _, err := o.requeue(barred); err != nil {
		return err
	}
	for {
		if err := o.send(ctx, nil, dial, 0); err != nil {
			return err
		}
		if waits, err := o.hasPackets(waitingDir); !waits {
			return err
		}
		if err := cadence.Wait(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// send empties the queue, unless another process is sending. Pass the sender's lock if it is already held, and otherwise nil.
func (o *Outbox) send(ctx context.Context, lock *os.File, dial Dial, linger time.Duration) (err error) {
	for {
		if lock == nil {
			// Check for new packets after each release of the lock, because Start launches no sender while the lock is held.
			if found, err := o.hasWork(linger > 0); !found {
				return err
			}
			if lock, err = o.claim(); lock == nil {
				return err
			}
		}
		for err = errRestart; errors.Is(err, errRestart); {
			err = newSender(o, lock, dial, linger).run(ctx)
		}
		if release(lock); err != nil {
			return err
		}
		lock = nil
	}
}

// Stop ends the sending process, and waits until the process has released its lock. Waiting packets remain in the outbox.
func (o *Outbox) Stop(ctx context.Context) error {
	for {
		if sending, err := o.sending(); !sending || err != nil {
			return err
		}
		// Repeat the request, because a new sender ignores requests that were made before it first read the ledger.
		if _, err := o.update(func(l *ledger) error { l.Stops++; return nil }); err != nil {
			return err
		}
		if err := cadence.Wait(ctx, pollInterval); err != nil {
			return fmt.Errorf("stop the sending process of %s: %w", o.Dir, err)
		}
	}
}

package query

import (
	"context"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// Between two checks, AwaitPacket pauses for pausePerWaiter multiplied by the number of waiting callers. This allows 10,000 checks per second in total.
const pausePerWaiter = 100 * time.Microsecond

// splitPollInterval is how often AwaitPacket checks whether a sealed partition has been replaced by its children.
const splitPollInterval = 50 * time.Millisecond

// AwaitPacket blocks until a repository reaches the given sequence, or the waiting time ends. The repository need not exist.
// AwaitPacket reads the state again after each applied entry. Notifying it of each packet instead would slow down Apply.
func (h *Handler) AwaitPacket(ctx context.Context, repo string, seq repository.Seq, wait time.Duration) error {
	if err := refuse.CheckRepository(repo); err != nil {
		return err
	}
	h.packetWaiters.Add(1)
	defer h.packetWaiters.Add(-1)
	over := time.After(wait)
	for {
		p := h.partitionOf(repo)
		applied := p.NextApply()
		var recheck <-chan time.Time
		var info repository.RepoInfo
		err := p.View(func(m *repository.View) (err error) {
			if _, sealed := m.Sealed(); sealed {
				recheck = time.After(splitPollInterval)
			}
			info, _, err = m.Repo(nocopy.Bytes(repo))
			return err
		})
		if err != nil || info.Head >= seq {
			return refuse.OrInternal(err)
		}
		if !cadence.Sleep(ctx, time.Duration(h.packetWaiters.Load())*pausePerWaiter) {
			return ctx.Err()
		}
		select {
		case <-applied:
		case <-recheck:
		case <-over:
			return nil
		case <-h.delivery.Stopping():
			return refuse.Stopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

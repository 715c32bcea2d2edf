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

// AwaitPacket blocks until a repository reaches the given sequence, or the waiting time ends. The repository need not exist.
// AwaitPacket reads the state again after each applied entry. Notifying it of each packet instead would slow down Apply.
func (h *Handler) AwaitPacket(ctx context.Context, repo string, seq repository.Seq, wait time.Duration) error {
	if err := refuse.CheckRepository(repo); err != nil {
		return err
	}
	h.packetWaiters.Add(1)
	defer h.packetWaiters.Add(-1)
	p, over := h.partitionOf(repo), time.After(wait)
	for {
		applied := p.NextApply()
		var info repository.RepoInfo
		err := p.View(func(m *repository.View) (err error) {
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
		case <-over:
			return nil
		case <-h.delivery.Stopping():
			return refuse.Stopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

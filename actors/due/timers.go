package due

import (
	"context"
	"runtime"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// A new packet waits for the timers in its entry, and for their delivery. So timers fire in small rounds, with a short rest after each full one.
// Two rules enlarge a round, so that timers keep up on a slow disk, over a long distance and on an overloaded node.
const (
	smallestRound = 8
	rest          = time.Millisecond
	// timersPerCoreSecond is the least speed: two cores fire 100,000 timers within 10 s. If a round was slower, the next one makes up for it.
	timersPerCoreSecond = 5400
	// overdueMs is the lateness from which timers fire in full rounds.
	overdueMs = 10_000
)

// fireTimers fires timers until none is due.
func (r *Runner) fireTimers(ctx context.Context, p *actors.Partition) (nextMs int64, err error) {
	if r.cfg.TimersHeld != nil && r.cfg.TimersHeld() {
		return r.cfg.NowMs() + retryMs, nil
	}
	r.firing.Add(1)
	defer r.firing.Add(-1)
	for size := smallestRound; ; {
		beganMs := r.cfg.NowMs()
		list, nextMs, err := r.fireRound(ctx, p, repository.Round{Packets: size, Bytes: round.Bytes})
		if len(list) == 0 || err != nil {
			return nextMs, err
		}
		if len(list) == size {
			cadence.Sleep(ctx, rest)
		}
		nowMs := r.cfg.NowMs()
		owed := (nowMs - beganMs) * timersPerCoreSecond * int64(runtime.GOMAXPROCS(0)) / (1000 * r.firing.Load())
		if size = min(max(int(owed), smallestRound), round.Packets); nowMs-list[0].Due.AtMs > overdueMs {
			size = round.Packets
		}
	}
}

// fireRound fires the earliest due timers in one entry, and returns them. If none is due, nextMs is when to look again.
func (r *Runner) fireRound(ctx context.Context, p *actors.Partition, limit repository.Round) (list []repository.PendingTimer, nextMs int64, err error) {
	lastErase := p.LastErase()
	err = p.View(func(m *repository.View) (err error) {
		list, nextMs, err = m.DueTimers(r.cfg.NowMs(), limit)
		return err
	})
	if len(list) == 0 || err != nil {
		return nil, nextMs, err
	}
	bytes := 0
	for i := range list {
		bytes += len(list[i].Packet.Raw)
	}
	if refusal := p.WorkersRefusal(bytes); refusal != nil {
		return nil, 0, refusal
	}
	return list, 0, cadence.Await(ctx, func(done func(error)) {
		p.Command(func(e *repository.EntryBuilder) {
			if p.LastErase() != lastErase { // erased bytes must not enter the log again
				return
			}
			for i := range list {
				e.AddFire(&list[i])
			}
		}, func(res *repository.Results, err error) {
			if err == nil {
				r.fired.Add(float64(res.Fired))
			}
			done(err)
		})
	})
}

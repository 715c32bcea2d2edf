package delivery

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// batchLeaseDivisor is which part of its lease a worker may take for a batch, as far as its speed
// is known: so much less is done again when it dies, and so much sooner its other
// repositories have their turn.
const batchLeaseDivisor = 4

// workerSpeed is how fast a worker was with its last leases. No other lock is taken under its own.
type workerSpeed struct {
	mu sync.Mutex
	lease.Speed
}

// batchSize is how many packets of a repository the worker gets at once. The caller holds s.mu.
func (s *session) batchSize() uint32 {
	v := &s.worker.speed
	v.mu.Lock()
	defer v.mu.Unlock()
	return uint32(v.Fit(time.Duration(s.leaseMs)*time.Millisecond/batchLeaseDivisor, int(s.maxBatch)))
}

// recordSpeed notes how long the worker had packets that it settled now. The caller holds l.mu.
// Of what it got twice, or had before this node led, only the last part says anything.
func (l *openLease) recordSpeed(now time.Duration, settled []lease.Item, kind repository.SettleKind) {
	if len(settled) == 0 {
		return
	}
	began := max(settled[0].HandedAt, l.settledAt)
	l.settledAt = now
	done, failed := len(settled), kind == repository.SettleRetry
	if failed {
		done--
	}
	if began > 0 {
		l.s.adaptRate(began, now, done, failed)
	}
	n, since := l.batch.Done()
	if done == 0 || since == 0 || l.redelivered {
		return
	}
	v := &l.s.worker.speed
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Add(n, now-since)
}

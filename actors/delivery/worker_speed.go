package delivery

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// batchLeaseDivisor: a batch is sized so that the worker needs at most 1/n of the lease for it.
// Smaller batches repeat less work after a crash, and give the worker's other repositories their
// turn sooner.
const batchLeaseDivisor = 4

// workerSpeed estimates a worker's speed from its recent leases. No other lock is taken under its
// lock.
type workerSpeed struct {
	mu sync.Mutex
	lease.SpeedEstimator
	large lease.LargeLeaseLimit
}

// batchSize returns the packet limit of the worker's next grant. The caller holds s.mu.
func (s *session) batchSize() uint32 {
	v := &s.worker.speed
	v.mu.Lock()
	defer v.mu.Unlock()
	return uint32(v.BatchSize(time.Duration(s.leaseMs)*time.Millisecond/batchLeaseDivisor, int(s.maxBatch)))
}

// grantSizes returns the limits of the worker's next grants. The caller holds s.mu.
func (s *session) grantSizes() lease.Sizes {
	batch := int(s.batchSize())
	if !s.largeLeases || batch < int(s.maxBatch) {
		return lease.Sizes{Batch: batch, Large: batch}
	}
	c, v := s.g.cfg.Load(), &s.worker.speed
	extra := s.extraPackets && c.RateLimit == 0 && c.WorkerRate == 0 // rate limits take their tokens with the credit
	v.mu.Lock()
	defer v.mu.Unlock()
	sizes := v.large.Sizes(batch, int(c.MaxBatch), extra)
	if s.growingLeases && growthAllowed(c) {
		sizes.Grown = v.large.Grown()
	}
	return sizes
}

// recordSpeed records the processing time of packets that were just settled. A redelivered lease
// counts only for the worker's rate, because its start time is unknown. The caller holds l.mu.
func (l *openLease) recordSpeed(now time.Duration, settled []lease.LeasedPacket, kind repository.SettleKind) {
	if len(settled) == 0 {
		return
	}
	began := max(settled[0].DeliveredAt, l.settledAt)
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
	v.large.Add(n, l.batch.DoneBytes(), now-since)
}

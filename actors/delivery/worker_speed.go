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

// maxGrownLease limits the packets of a growing lease, because the leader and the entry node keep a record of each packet.
const maxGrownLease = 2048

// workerSpeed estimates a worker's speed from its recent leases. No other lock is taken under its
// lock.
type workerSpeed struct {
	mu sync.Mutex
	lease.SpeedEstimator
	sizer lease.Sizer
}

// batchSize returns the packet limit of the worker's next grant. The caller holds s.mu.
func (s *session) batchSize() uint32 {
	// Stopping a superseded packet revokes its whole lease. That must not stop an earlier packet, if the worker leaves the size to the node.
	if s.takesSinglePackets() || s.g.cfg.Load().StopSuperseded && s.largeLeases {
		return 1
	}
	v := &s.worker.speed
	v.mu.Lock()
	defer v.mu.Unlock()
	return uint32(v.BatchSize(time.Duration(s.leaseMs())*time.Millisecond/batchLeaseDivisor, s.maxBatch()))
}

// leaseSize returns the size of the worker's leases, up to the given limit. For a new lease the limit is the group's
// MaxBatch. The caller holds s.mu.
func (s *session) leaseSize(limit uint64) lease.Size {
	batch, c, v := int(s.batchSize()), s.g.cfg.Load(), &s.worker.speed
	if !s.largeLeases || batch < s.maxBatch() {
		limit = uint64(batch)
	}
	extra := s.extraPackets && c.RateLimit == 0 && c.Further == nil && c.WorkerRate == 0 // rate limits take their tokens with the credit
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.sizer.Size(batch, int(limit), extra)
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
	v.sizer.Add(n, l.batch.DoneBytes(), now-since)
}

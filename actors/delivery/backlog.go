package delivery

import (
	"runtime"
	"sync"
	"time"
)

const (
	// backlogAge is the age from which a packet counts as part of a backlog.
	backlogAge = 2 * time.Second
	// backlogTurnBytes limits the packets of one turn, because a new packet may have to wait for that whole turn.
	backlogTurnBytes = 128 << 10
	// maxBacklogWait limits the wait for a turn, because that wait also delays the replies to the worker.
	maxBacklogWait = 100 * time.Millisecond
	// publishingGap is the time without new packets after which backlogs no longer take turns.
	publishingGap = time.Second
)

// backlogTurns lets new packets go before backlogs (ADR 0052). While new packets arrive, a node reads a backlog in small
// pieces, one for each core, and only after the goroutines that are ready to run. So each stage of a new packet waits for
// one piece, and not for the credit of all workers. It is safe for concurrent use.
type backlogTurns struct {
	turn chan struct{} // holds one value for each turn in progress

	mu        sync.Mutex
	published int64         // the last value of Partition.NodePublishedBytes
	until     time.Duration // backlogs take turns until this time
}

// notePublished returns the bytes that were published since its last call, and whether new packets still arrive.
func (b *backlogTurns) notePublished(p Partition, now time.Duration) (bytes int64, publishing bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if bytes = p.NodePublishedBytes() - b.published; bytes > 0 {
		b.published, b.until = b.published+bytes, now+publishingGap
	}
	return bytes, now < b.until
}

// awaitBacklogTurn waits for a turn if the next packets are a backlog, and returns the byte limit for the Take. If
// inTurn is true, the caller must call endTurn. A turn also has twice the bytes that were published since the previous
// one, so that a backlog shrinks on a busy node too.
//
// The packets stay queued during the wait. So they count as undelivered after a drain, a revocation or a disconnect, and
// the wait does not count as the worker's processing time.
func (h *Connection) awaitBacklogTurn(maxBytes int) (limit int, inTurn bool) {
	d, l := h.s.g.service, h.s.nextBacklogLease()
	if l == nil {
		return maxBytes, false
	}
	published, publishing := d.backlog.notePublished(l.leader.partition, d.mono())
	if !publishing {
		return maxBytes, false
	}
	began, timer := time.Now(), time.NewTimer(maxBacklogWait)
	defer timer.Stop()
	select {
	case d.backlog.turn <- struct{}{}:
		inTurn = true
		runtime.Gosched()
	case <-timer.C:
	}
	d.metrics.backlogWait.Add(time.Since(began).Seconds())
	if h.pull { // a pull releases the packets that it does not take at once
		return maxBytes, inTurn
	}
	return int(min(int64(maxBytes), backlogTurnBytes+2*published)), inTurn
}

func (b *backlogTurns) endTurn() { <-b.turn }

// nextBacklogLease returns the lease of the next queued packet, or nil unless that packet is part of a backlog. It also
// returns nil after the first quarter of the lease's length, because the worker cannot renew leases that are still queued.
func (s *session) nextBacklogLease() *openLease {
	d := s.g.service
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.queue.Items() {
		acceptedMs, ok := l.nextAcceptedMs()
		if !ok || l.hold != nil {
			continue
		}
		if d.cfg.NowMs()-acceptedMs > backlogAge.Milliseconds() && d.mono()-l.createdAt < l.length()/4 {
			return l
		}
		break
	}
	return nil
}

// nextAcceptedMs returns the log time at which the lease's next queued packet was accepted.
func (l *openLease) nextAcceptedMs() (ms int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if queued := l.batch.Queued(); len(queued) > 0 {
		return queued[0].AcceptedMs, true
	}
	return 0, false
}

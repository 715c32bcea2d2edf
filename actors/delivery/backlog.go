package delivery

import (
	"runtime"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

const (
	// backlogAge is the age from which a packet counts as part of a backlog.
	backlogAge = 2 * time.Second
	// backlogTurnBytes limits the packets of one turn, because a new packet may have to wait for that whole turn.
	backlogTurnBytes = 128 << 10
	// maxBacklogWait limits the wait for a turn, because that wait also delays the replies to the worker.
	maxBacklogWait = 100 * time.Millisecond
	// maxUnsettledWait limits the wait for a worker's settlements before its next turn.
	maxUnsettledWait = 10 * time.Millisecond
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
// inTurn is true, the caller must call endBacklogTurn. A turn also has twice the bytes that were published since the previous
// one, so that a backlog shrinks on a busy node too. A stream first waits until its worker has less than two turns for
// each core unsettled. Otherwise the pieces would queue up again behind the turn, in sockets and in the worker's process.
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
	if !h.pull {
		h.unsettled.awaitRoom(2 * cap(d.backlog.turn) * backlogTurnBytes)
	}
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

// endBacklogTurn ends the turn in which the packets were taken.
func (h *Connection) endBacklogTurn(taken []handout) {
	h.unsettled.add(taken)
	<-h.s.g.service.backlog.turn
}

// unsettledBacklog estimates how much of a backlog is on its way to a worker, or waits there. It is safe for concurrent use.
type unsettledBacklog struct {
	mu             sync.Mutex
	packets, bytes int
	settles        bool          // a settlement has arrived on this connection
	settled        chan struct{} // wakes awaitRoom; nil before the first wait
}

func (u *unsettledBacklog) add(taken []handout) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.packets += len(taken)
	for i := range taken {
		u.bytes += int(taken[i].item.Ref.Size())
	}
}

// remove counts settlements. It assumes that their packets had the average size.
func (u *unsettledBacklog) remove(packets int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.settles = true
	if packets = min(packets, u.packets); packets > 0 {
		u.bytes -= u.bytes / u.packets * packets
		u.packets -= packets
		cadence.Wake(u.settled)
	}
}

// awaitRoom waits until fewer bytes than the limit are unsettled. After maxUnsettledWait it forgets the unsettled packets
// instead, because the worker is slow or far away, or will never settle them. Until its first settlement a connection
// waits only once, because it may serve a pull that another node has forwarded.
func (u *unsettledBacklog) awaitRoom(limit int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bytes < limit || u.settled != nil && !u.settles {
		return
	}
	if u.settled == nil {
		u.settled = make(chan struct{}, 1)
	}
	timer := time.NewTimer(maxUnsettledWait)
	defer timer.Stop()
	for u.bytes >= limit {
		u.mu.Unlock()
		select {
		case <-u.settled:
			u.mu.Lock()
		case <-timer.C:
			u.mu.Lock()
			u.packets, u.bytes = 0, 0
		}
	}
}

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

package whole

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// progressTime is how long a packet that nothing holds back may wait for an idle worker, once a fault has ended.
	progressTime = 15 * time.Second
	// longLease is the length of the bookkeepers' leases. A lease that reached nobody would hide its packet for so long.
	longLease = time.Hour
)

// books records what the workers of one group were really given, and what they did with it. The workers lose no answer, so the
// books know which packets must be delivered, with which attempt, and what the group's limits must have been charged.
type books struct {
	u      *randomUser
	name   string
	broken map[string]int // how often each check has failed, also in earlier books

	mu       sync.Mutex
	closed   bool // a check has failed, or an answer may be lost
	packets  map[string]*bookedPacket
	lanes    map[string][]*bookedPacket // the packets that are not done, in order
	charged  charges
	waived   int   // the charged packets that the tenant's rate limit does not count
	lastPull error // the latest error of a pull, for reports
}

// charges is what counts against a rate limit and a budget.
type charges struct{ packets, cost int }

type bookedPacket struct {
	key, lane  string
	size, cost int

	state    bookedState
	since    time.Time // when the packet began to wait, or when the packet before it was done
	given    int
	failures int
	history  []string
}

type bookedState int

const (
	sending   bookedState = iota // the packet has no receipt, but may be stored
	waiting                      // the packet must be delivered once it is the first of its lane
	held                         // a worker has the packet
	returning                    // the worker has asked to end its lease
	finished
)

// ending is a way in which a worker ends its work on a packet.
type ending string

const (
	endDone        ending = "done"
	endCheap       ending = "done at the cost 1"
	endUnstarted   ending = "released unstarted"
	endInterrupted ending = "released after its start"
	endPostponed   ending = "retried uncharged after its start"
	endFailed      ending = "failed"
	endExpired     ending = "left to expire"
)

func (e ending) isDone() bool { return e == endDone || e == endCheap }

// handout is a packet as a worker gets it.
type handout struct {
	content         []byte // may be only the beginning
	size            int
	attempt         uint32
	repo            string
	sequence, token uint64
	handle          string // of MCP or SQS
}

func (p *bookedPacket) note(format string, args ...any) {
	p.history = append(p.history, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (p *bookedPacket) String() string {
	return fmt.Sprintf("packet %s (%s, %d bytes: %s)", p.key, p.lane, p.size, strings.Join(p.history, "; "))
}

// fail reports the first few failures of each kind, and closes the books. The run continues with new books, so that a frequent failure does
// not hide a rare one. The caller holds b.mu.
func (b *books) fail(format string, args ...any) {
	if !b.closed && b.broken[format] < maxViolations {
		b.broken[format]++
		b.u.t.Errorf("%s %s: %s", time.Now().Format("15:04:05.000"), b.name, fmt.Sprintf(format, args...))
	}
	b.closed = true
}

// require fails unless ok is true.
func (b *books) require(ok bool, format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !ok {
		b.fail(format, args...)
	}
}

// abandon closes the books, because an outcome is unknown.
func (b *books) abandon() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
}

func (b *books) isOpen() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.closed
}

// recordSend records a packet before its first try. The returned function records its receipt.
func (b *books) recordSend(p *bookedPacket) (stored func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.packets[p.key], b.lanes[p.lane] = p, append(b.lanes[p.lane], p)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if p.note("stored"); p.state == sending {
			p.state, p.since = waiting, time.Now()
		}
	}
}

func (b *books) recordPullError(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastPull = fmt.Errorf("%s %w", time.Now().Format("15:04:05.000"), err)
}

// recordGiven checks a packet that a worker has got, and charges it. It returns nil once the books are closed.
func (b *books) recordGiven(h *handout, where string) *bookedPacket {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.packets[keyOf(h.content)]
	switch {
	case p == nil || h.size != p.size || !bytes.HasPrefix(contentFor(p.key, p.size), h.content):
		b.fail("a worker gets %d bytes %s, which were not sent: %.80q", h.size, where, h.content)
	case p.state == held || p.state == finished:
		b.fail("a worker gets %s %s, although its last worker has not returned it", p, where)
	case int(h.attempt) != p.failures+1:
		b.fail("the books do not balance: a worker gets %s %s as attempt %d, instead of %d", p, where, h.attempt, p.failures+1)
	}
	if b.closed {
		return nil
	}
	p.note("given %s", where)
	p.state, p.given = held, p.given+1
	b.charged.packets, b.charged.cost = b.charged.packets+1, b.charged.cost+p.cost
	return p
}

// beginEnding records how a worker ends its work on p. Unless p is done, the packets in rest return with it, unstarted. The
// returned function records that the worker's request was answered.
func (b *books) beginEnding(p *bookedPacket, how ending, rest ...*bookedPacket) (answered func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch p.note("%s", how); how {
	case endCheap:
		b.charged.cost -= p.cost - 1
	case endUnstarted:
		b.charged.packets, b.charged.cost = b.charged.packets-1, b.charged.cost-p.cost
	case endPostponed:
		b.waived, b.charged.cost = b.waived+1, b.charged.cost-p.cost // the audited groups have a budget for tenants
	case endFailed, endExpired:
		p.failures++
	default:
	}
	if how.isDone() {
		return func() { b.recordDone(p) }
	}
	given := map[*bookedPacket]int{}
	for _, q := range append([]*bookedPacket{p}, rest...) {
		q.state, given[q] = returning, q.given
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		for q, n := range given {
			if q.given == n { // otherwise another worker has it already
				q.state, q.since = waiting, time.Now()
			}
		}
	}
}

func (b *books) recordDone(p *bookedPacket) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p.state = finished
	b.lanes[p.lane] = slices.DeleteFunc(b.lanes[p.lane], func(q *bookedPacket) bool { return q == p })
	if lane := b.lanes[p.lane]; len(lane) > 0 {
		lane[0].since = time.Now()
	} else {
		delete(b.lanes, p.lane)
	}
}

// awaitDone waits until a packet is done, or the books are closed.
func (b *books) awaitDone(p *bookedPacket) {
	for ; ; sleep(250 * time.Millisecond) {
		b.mu.Lock()
		over := b.closed || p.state == finished
		b.mu.Unlock()
		if over {
			return
		}
	}
}

// overdue returns a packet that should have reached an idle worker by now, or nil.
func (b *books) overdue() *bookedPacket {
	b.mu.Lock()
	defer b.mu.Unlock()
	due := time.Now().Add(-progressTime)
	for _, lane := range b.lanes {
		if p := lane[0]; p.state == waiting && p.since.Before(due) && !b.u.faults.overlaps(due, time.Now()) {
			return p
		}
	}
	return nil
}

// hasWork reports whether the books are open, and a stored packet is not done.
func (b *books) hasWork() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, lane := range b.lanes {
		if lane[0].state != sending {
			return !b.closed
		}
	}
	return false
}

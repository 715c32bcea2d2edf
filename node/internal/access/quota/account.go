package quota

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/tokenbucket"
)

// AccountID names a key, or a namespace if Key is 0.
type AccountID struct {
	Key       uint64
	Namespace namespace.ID
}

// Slot is a kind of connection or request. An account counts how many of each kind are open.
type Slot uint8

// The kinds of slots.
const (
	Connection Slot = iota
	Request
	// An administrator's calls have slots of their own, so that they can stop a key that has taken all
	// the others. Each node counts these alone.
	AdminConnection
	AdminRequest
	// So have settlements and renewals. Otherwise waiting workers could take all slots, and finished work would run again.
	SettleConnection
	SettleRequest
	slotKinds
)

// minAdminSlots is the least limit on the slots that each node counts alone.
const minAdminSlots = 16

// Callers that ask several nodes for the last slots at the same moment all withdraw. Each tries again after
// a random time, which is long enough for the nodes to learn of the withdrawals.
const (
	acquireAttempts        = 5
	minBackoff, maxBackoff = 4 * urgentInterval, 24 * urgentInterval
)

// Changes of the cluster's state, such as a new group, cost far more than a packet. Each node admits
// this many for an account that has any limit, and as many again for its administrators.
const (
	ChangesPerSecond = 20
	changesBurst     = 5 * time.Second
)

// reportLifetime is how long another node's counts are believed. It repeats them more often.
const reportLifetime = 3 * repeatInterval

// Account is the use that a key or a namespace makes of its limits. It is safe for concurrent use.
type Account struct {
	id     AccountID
	ledger *Ledger
	limits atomic.Pointer[Limits]

	mu                         sync.Mutex
	packets, bytes             tokenbucket.Bucket
	changes, adminChanges      tokenbucket.Bucket
	unsentPackets, unsentBytes uint64
	open                       [slotKinds]uint64 // on this node, by Slot
	announced                  [2]uint64         // the part of open that the other nodes certainly know of
	turnover                   [slotKinds]turnover
	lines                      [slotKinds]*line // the queue for each kind of slot; nil until a caller has to wait
	reports                    map[string]report
	listed                     bool // the ledger will report the account
}

// report is what another node has open.
type report struct {
	open [2]uint64
	at   time.Time
}

// Limits returns the account's limits.
func (a *Account) Limits() Limits { return *a.limits.Load() }

func (a *Account) setLimits(l Limits, now time.Time) {
	if old := a.limits.Swap(&l); old != nil && *old == l {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	setRate(&a.packets, l.Packets, l.burst(), now)
	setRate(&a.bytes, l.Bytes, l.burst(), now)
	var changes uint64
	if l != (Limits{}) {
		changes = ChangesPerSecond
		a.list()
	}
	setRate(&a.changes, changes, changesBurst, now)
	setRate(&a.adminChanges, changes, changesBurst, now)
}

// setRate sets the bucket's rate. The capacity is the rate times the burst duration, but at least one token. A rate of 0 removes the limit.
func setRate(b *tokenbucket.Bucket, perSecond uint64, burst time.Duration, now time.Time) {
	rate, capacity := float64(perSecond), 0.0
	if rate != 0 {
		capacity = max(rate*burst.Seconds(), 1)
	}
	b.Set(rate, capacity, now)
}

// list makes the ledger report the account in its next round. The caller holds a.mu.
func (a *Account) list() {
	if !a.listed {
		a.listed = true
		a.ledger.list(a)
	}
}

// Slots returns the limit on a kind of slot, or 0.
func (l *Limits) Slots(s Slot) uint64 {
	limit := l.Requests
	if s.isConnection() {
		limit = l.Connections
	}
	if limit != 0 && !s.shared() {
		return max(limit, minAdminSlots)
	}
	return limit
}

// Unit returns "connections" or "requests".
func (s Slot) Unit() string {
	if s.isConnection() {
		return "connections"
	}
	return "requests"
}

func (s Slot) isConnection() bool {
	return s == Connection || s == AdminConnection || s == SettleConnection
}

// shared reports whether the nodes count a kind of slot together.
func (s Slot) shared() bool { return s <= Request }

// Acquire takes a slot. It reports false if the account has none left, or if ctx ends first. For a lasting slot,
// such as a stream's, it may block until the other nodes know of the claim. Otherwise it trusts their last reports.
func (a *Account) Acquire(ctx context.Context, s Slot, lasting bool) bool {
	for attempt := 1; ; attempt++ {
		taken, certain := a.claim(s, lasting)
		if !taken || certain {
			return taken
		}
		if a.ledger.shareNow(ctx); a.keepOrWithdraw(s, ctx.Err() == nil) {
			return true
		}
		a.ledger.hurry()
		if attempt == acquireAttempts || ctx.Err() != nil {
			return false
		}
		cadence.Sleep(ctx, minBackoff+rand.N(maxBackoff-minBackoff))
	}
}

// claim takes a slot if one seems free. If certain is false, the caller must announce the claim to the other
// nodes, and then call keepOrWithdraw.
func (a *Account) claim(s Slot, lasting bool) (taken, certain bool) {
	limit, nodes := a.limits.Load().Slots(s), 1
	if limit != 0 && lasting && s.shared() {
		nodes = a.ledger.cluster.Size()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if limit != 0 && a.total(s) >= limit {
		return false, true
	}
	a.open[s]++
	a.turnover[s].refusedSince = time.Time{}
	a.noteSlots(s)
	// The slots that the nodes have not announced are at most a tenth of the limit.
	return true, nodes <= 1 || a.open[s] <= a.announced[s]+limit/uint64(10*nodes)
}

// keepOrWithdraw keeps a claimed slot if the claim was announced and is within the limit, and else releases it.
func (a *Account) keepOrWithdraw(s Slot, announced bool) (kept bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if limit := a.limits.Load().Slots(s); announced && (limit == 0 || a.total(s) <= limit) {
		return true
	}
	a.open[s]--
	a.noteSlots(s)
	return false
}

// Release frees a slot. held is how long the slot was in use, or 0 if it was never used.
func (a *Account) Release(s Slot, held time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if held > 0 {
		a.turnover[s].noteHeld(held)
	}
	if l := a.lines[s]; l != nil {
		cadence.Wake(l.freed)
	}
	a.open[s]--
	a.noteSlots(s)
}

// noteSlots schedules a report of a changed count, if the other nodes need it. The caller holds a.mu.
func (a *Account) noteSlots(s Slot) {
	if s.shared() && a.limits.Load().Slots(s) != 0 {
		a.list()
	}
}

// Busy reports whether the account has a request in progress on this node.
func (a *Account) Busy() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.open[Request]+a.open[AdminRequest]+a.open[SettleRequest] > 0
}

// total counts the slots on all nodes. The caller holds a.mu.
func (a *Account) total(s Slot) uint64 {
	n := a.open[s]
	if !s.shared() {
		return n
	}
	for node, r := range a.reports {
		if time.Since(r.at) > reportLifetime {
			delete(a.reports, node)
		} else {
			n += r.open[s]
		}
	}
	return n
}

// ReserveChange reserves a change if that needs a wait of at most maxWait, and returns the wait.
func (a *Account) ReserveChange(byAdmin bool, maxWait time.Duration) (wait time.Duration, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b, now := &a.changes, time.Now()
	if byAdmin {
		b = &a.adminChanges
	}
	if wait = b.Until(1, now); wait > maxWait {
		return wait, false
	}
	b.Take(1, now)
	return wait, true
}

// takeUsage returns the account's next report.
func (a *Account) takeUsage() *peerv1.AccountUsage {
	a.mu.Lock()
	defer a.mu.Unlock()
	u := &peerv1.AccountUsage{Key: a.id.Key, Namespace: uint32(a.id.Namespace), Packets: a.unsentPackets, Bytes: a.unsentBytes}
	l := a.limits.Load()
	if l.Connections != 0 {
		u.Connections = a.open[Connection]
	}
	if l.Requests != 0 {
		u.Requests = a.open[Request]
	}
	a.unsentPackets, a.unsentBytes, a.listed = 0, 0, false
	a.announced = [2]uint64{min(a.announced[Connection], u.Connections), min(a.announced[Request], u.Requests)}
	return u
}

// markAnnounced records that the other nodes have received u.
func (a *Account) markAnnounced(u *peerv1.AccountUsage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announced = [2]uint64{u.GetConnections(), u.GetRequests()}
}

// receive counts another node's report.
func (a *Account) receive(node string, u *peerv1.AccountUsage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.packets.Take(float64(u.GetPackets()), now)
	a.bytes.Take(float64(u.GetBytes()), now)
	if a.reports == nil {
		a.reports = map[string]report{}
	}
	a.reports[node] = report{[2]uint64{u.GetConnections(), u.GetRequests()}, now}
}

package whole

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// ledger records the packets that were sent and their receipts. The promises are checked against
// it.
type ledger struct {
	violate func(format string, args ...any) // reports a broken promise

	mu         sync.Mutex
	packets    map[string]*sentPacket     // by key
	bySequence map[packetKey]*sentPacket  // packets with a receipt
	byQueue    map[queueKey][]*sentPacket // packets with a receipt, sorted by sequence
	bySender   map[string][]*sentPacket   // by sender and repository, in call order
	cancels    map[string]*timeline       // by repository
}

// sentPacket is a packet that was sent at least once.
type sentPacket struct {
	key         string
	send        client.Packet
	firstSentAt time.Time
	sequence    uint64      // 0 until the first receipt
	acceptedAt  time.Time   // an upper bound
	parent      *sentPacket // the packet whose settlement published this packet, or nil
	bulk        bool
	cancelled   bool // the test has asked to cancel the packet in all groups
}

// repo returns the name under which the packet is stored.
func (p *sentPacket) repo() string {
	if p.send.Unordered {
		return wire.UnorderedRepo(p.send.RepoID, p.send.PacketID)
	}
	return p.send.RepoID
}

// logTimeUnit is the resolution of log time. A delay or time to live may end early by this much.
const logTimeUnit = time.Millisecond

type packetKey struct {
	repo     string
	sequence uint64
}

type queueKey struct {
	repo     string
	priority client.Priority
}

func newLedger(broken func(format string, args ...any)) *ledger {
	return &ledger{
		violate: broken, packets: map[string]*sentPacket{}, bySequence: map[packetKey]*sentPacket{}, byQueue: map[queueKey][]*sentPacket{}, bySender: map[string][]*sentPacket{},
		cancels: map[string]*timeline{},
	}
}

// recordSend records a packet before its first try. sender is empty if no order is promised.
func (a *ledger) recordSend(p *sentPacket, sender string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.firstSentAt = time.Now()
	a.packets[p.key] = p
	if sender != "" {
		order := sender + "\x00" + p.repo()
		a.bySender[order] = append(a.bySender[order], p)
	}
}

// recordReceipt records that a packet is durable, and checks that it has exactly one sequence,
// shared with no other packet (P3).
func (a *ledger) recordReceipt(p *sentPacket, r client.Receipt) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.recordSequence(p, r.Sequence)
}

// recordSequence records the sequence that a packet was given, and checks that it is unique and never changes. The caller holds a.mu.
func (a *ledger) recordSequence(p *sentPacket, sequence uint64) {
	at := packetKey{p.repo(), sequence}
	switch other := a.bySequence[at]; {
	case sequence == 0:
		a.violate("%s: a receipt without a number", p)
	case p.sequence != 0 && p.sequence != sequence:
		a.violate("%s: its first number was %d, and now it is %d", p, p.sequence, sequence)
	case other != nil && other != p:
		a.violate("%s: its number %d is that of %s", p, sequence, other)
	}
	if p.sequence != 0 {
		return
	}
	p.sequence, p.acceptedAt = sequence, time.Now()
	a.bySequence[at] = p
	l := queueKey{p.repo(), p.send.Priority}
	i, _ := slices.BinarySearchFunc(a.byQueue[l], p.sequence, func(x *sentPacket, n uint64) int { return cmp.Compare(x.sequence, n) })
	a.byQueue[l] = slices.Insert(a.byQueue[l], i, p)
}

// randomSequence returns the sequence of a random packet of normal priority in a repository, or 0.
func (a *ledger) randomSequence(rng *rand.Rand, repo string) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l := a.byQueue[queueKey{repo, client.PriorityNormal}]; len(l) > 0 {
		return pick(rng, l...).sequence
	}
	return 0
}

// checkOrders checks that each sender's packets have increasing sequences in each repository (P2).
func (a *ledger) checkOrders() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, order := range a.bySender {
		var last *sentPacket
		for _, p := range order {
			if p.sequence == 0 {
				continue
			}
			if last != nil && p.sequence < last.sequence {
				a.violate("%s was sent after %s", p, last)
			}
			last = p
		}
	}
}

func (p *sentPacket) String() string {
	return fmt.Sprintf("packet %s (%s #%d, %s)", p.key, p.repo(), p.sequence, p.send.Priority)
}

// groupLedger records the deliveries and settlements of a consumer group, from its creation to its
// deletion.
type groupLedger struct {
	*ledger
	name      string
	since     time.Time // the group must receive all packets sent after this time
	temporary bool      // the group is deleted during the run
	plain     bool      // the group uses no limits, holds or NewestBy

	resumes  timeline
	stopping timeline // the periods in which StopSuperseded may have been on

	// These fields need no lock: one goroutine (featureLoop) uses them during the run, and the final checks read them afterwards.
	limits      history[limits]
	tenants     history[tenants]
	sharing     history[bool] // whether the group uses the shared limit
	endStopping func()

	// Guarded by ledger.mu.
	settings       groupHistory
	states         map[*sentPacket]*packetState
	lastCallByRepo map[string]*handlerCall // the latest call under the newest lease seen
	calls          map[deliveryKey]*handlerCall
	leases         map[leaseKey]*handlerCall // the first handler call of each lease
	readings       []*reading
	redriven       bool
	retriedUntil   map[string]time.Time // by repository: an operator may have ended the delays of the packets sent until then
	discards       []client.DeadLetterQuery
}

// groupHistory records which settings a group has had at any time during the run.
type groupHistory struct {
	everParked   bool
	everHadTTL   bool
	longestLease time.Duration
	newest       []newest
}

type leaseKey struct {
	repo  string
	token uint64
}

type deliveryKey struct {
	packetKey
	token uint64
}

// packetState records what happened to a packet in one group.
type packetState struct {
	calls        []*handlerCall
	outcome      client.ResultState // the state that the relay reports at the end of the run
	cancelled    bool               // the test has asked to cancel the packet in this group
	done         bool               // a handler reported done
	settled      *handlerCall       // the call whose done the relay accepted
	failed       bool               // a handler reported retry
	reportedDead bool               // a handler reported dead
	rejected     bool               // the relay accepted the report of dead
	overtakenBy  *handlerCall       // a later packet's call that began before this packet was done
	value        []byte
}

// handlerCall is one call of a handler with one packet.
type handlerCall struct {
	ctx          context.Context
	packet       *sentPacket
	worker       string
	d            client.Delivery // without its content
	leasedFrom   time.Time       // the earliest possible time of the grant; not valid for a redelivered lease
	redelivered  bool
	begun, ended time.Time
	answered     time.Time // when the relay accepted the settlement; zero if the settlement was not accepted
	leaseLost    bool      // the lease was lost before the handler began its output
	hold         time.Duration
	steps        []*sentPacket
	outcome      string // empty while the handler runs
	value        []byte
	abandoned    bool // the worker abandoned the handler, so its outcome has no effect
}

func (u *randomUser) newGroupLedger(name string) *groupLedger {
	return &groupLedger{
		ledger: u.ledger, name: name, since: time.Now(), states: map[*sentPacket]*packetState{}, lastCallByRepo: map[string]*handlerCall{}, calls: map[deliveryKey]*handlerCall{},
		leases: map[leaseKey]*handlerCall{}, retriedUntil: map[string]time.Time{}, settings: groupHistory{longestLease: u.cluster.machines[0].seed.Lease},
	}
}

func (g *groupLedger) stateOf(p *sentPacket) *packetState {
	w := g.states[p]
	if w == nil {
		w = &packetState{}
		g.states[p] = w
	}
	return w
}

// begin records the start of a handler call, and checks that the delivery violates no guarantee. The
// lease argument is the lease duration that the worker has requested, or 0 if it requested none.
func (g *groupLedger) begin(ctx context.Context, worker string, lease time.Duration, d *client.Delivery) (r *handlerCall) {
	content, err := d.Decoded()
	var other *handlerCall
	defer func() { g.checkExclusive(r, other) }()
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.packets[keyOf(content)]
	r = &handlerCall{ctx: ctx, packet: p, worker: worker, d: *d, begun: time.Now()}
	r.d.Content = nil
	if p == nil || err != nil || !p.matches(d, content) {
		g.violate("%s: %s got %s #%d, which is not what was sent (%v): %.80q", g.name, worker, d.RepoID, d.Sequence, err, content)
		return r
	}
	w := g.stateOf(p)
	w.calls = append(w.calls, r)
	g.recordSequence(p, d.FirstSequence)
	g.recordLease(r, cmp.Or(lease, g.settings.longestLease))
	last := g.lastCallByRepo[d.RepoID]
	again := d.RedriveOf != 0 || g.redriven
	shortName, _, _ := strings.Cut(d.RepoID, wire.UnorderedMarker) // a retry of a repository includes its unordered packets
	switch {
	case d.RedriveOf == 0 && d.Sequence != p.sequence:
		g.violate("%s: %s was delivered as #%d", g.name, p, d.Sequence)
	case last != nil && d.LeaseToken < last.d.LeaseToken && g.maybeRevoked(r): // see "A packet in flight" in docs/guides/cancel.md
	case w.settled != nil:
		g.violate("%s: %s came to %s again (#%d, attempt %d, token %d, redelivered %v, of %d, context ended by: %v), after its settlement by %s was answered (token %d, begun %v ago)",
			g.name, p, worker, d.Sequence, d.Attempt, d.LeaseToken, d.Redelivered, d.RedriveOf, context.Cause(ctx), w.settled.worker, w.settled.d.LeaseToken, time.Since(w.settled.begun))
	case w.rejected && !again:
		g.violate("%s: %s came to %s again (token %d, context ended by: %v), though it was given up", g.name, p, worker, d.LeaseToken, context.Cause(ctx))
	case w.overtakenBy != nil && d.RedriveOf == 0:
		g.violate("%s: %s comes to %s only now (token %d, context ended by: %v): %s began %v ago",
			g.name, p, worker, d.LeaseToken, context.Cause(ctx), w.overtakenBy.packet, time.Since(w.overtakenBy.begun))
	case d.RedriveOf == 0 && time.Now().Before(p.firstSentAt.Add(p.send.DeliverAfter-logTimeUnit)) && p.firstSentAt.After(g.retriedUntil[shortName]):
		g.violate("%s: %s came after %v, it was to wait for %v", g.name, p, time.Since(p.firstSentAt), p.send.DeliverAfter)
	}
	other = g.recordHolder(r)
	if d.RedriveOf == 0 {
		g.markOvertaken(r)
	}
	g.calls[deliveryKey{packetKey{d.RepoID, d.Sequence}, d.LeaseToken}] = r
	return r
}

// recordLease computes when the lease of a handler call was granted, as its expiry time minus its length. It
// takes the expiry time from the lease's first handler call, because later calls may see a renewed lease.
func (g *groupLedger) recordLease(r *handlerCall, length time.Duration) {
	key := leaseKey{r.d.RepoID, r.d.LeaseToken}
	first := cmp.Or(g.leases[key], r)
	g.leases[key], r.leasedFrom, r.redelivered = first, first.d.LeaseExpiresAt.Add(-length), first.d.Redelivered
}

// recordHolder records the call that now holds a repository. It returns another call that may
// overlap with r, or nil.
func (g *groupLedger) recordHolder(r *handlerCall) (other *handlerCall) {
	last := g.lastCallByRepo[r.d.RepoID]
	if last == nil || r.d.LeaseToken >= last.d.LeaseToken {
		g.lastCallByRepo[r.d.RepoID] = r
	}
	if last != nil && (r.d.LeaseToken < last.d.LeaseToken || last.outcome == "") {
		return last
	}
	return nil
}

// checkExclusive checks that, of two calls for one repository, the one with the older lease has
// finished or lost its lease (P4). It waits a moment first: if the old lease ends and the new one
// starts at the same instant, the old holder may be notified last.
func (g *groupLedger) checkExclusive(r, other *handlerCall) {
	if other == nil || r.ctx.Err() != nil || other.ctx.Err() != nil {
		return
	}
	sleep(logTimeUnit)
	g.mu.Lock()
	defer g.mu.Unlock()
	former := other
	if r.d.LeaseToken < other.d.LeaseToken {
		former = r
	}
	if former.outcome == "" && former.ctx.Err() == nil && !g.maybeRevoked(former) {
		g.violate("%s: %s has %s under token %d since %v, and %s has %s under token %d since %v", g.name,
			r.worker, r.packet, r.d.LeaseToken, time.Since(r.begun), other.worker, other.packet, other.d.LeaseToken, time.Since(other.begun))
	}
}

// markOvertaken marks the unfinished packets before r's packet, in the same repository and
// priority. They must be dead by now, so begin reports any later delivery of them other than a
// redrive (P2).
func (g *groupLedger) markOvertaken(r *handlerCall) {
	for _, q := range g.byQueue[queueKey{r.packet.repo(), r.packet.send.Priority}] {
		if q.sequence >= r.d.Sequence {
			break
		}
		if w := g.stateOf(q); !w.done && w.overtakenBy == nil && g.mustReceive(q) {
			w.overtakenBy = r
		}
	}
}

// mustReceive reports whether the group is guaranteed to receive a packet.
func (g *groupLedger) mustReceive(p *sentPacket) bool {
	return p.firstSentAt.After(g.since) && (g.name != stepsGroup || p.parent != nil)
}

// end records a handler's outcome: done, retry or dead.
func (g *groupLedger) end(r *handlerCall, said string, value []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r.outcome, r.value, r.ended = said, value, time.Now()
	if r.packet == nil || r.abandoned {
		return
	}
	switch w := g.stateOf(r.packet); said {
	case "done":
		w.done = true
	case "dead":
		w.reportedDead = true
	case "retry":
		w.failed = true
	}
}

// recordAbandoned records that a worker abandoned a handler and reports retry for it.
func (g *groupLedger) recordAbandoned(d *client.Delivery) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.calls[deliveryKey{packetKey{d.RepoID, d.Sequence}, d.LeaseToken}]; r != nil && r.packet != nil {
		r.abandoned = true
		g.stateOf(r.packet).failed = true
	}
}

// recordUnreached records a packet that fails because its batch timed out before the handler
// reached it.
func (g *groupLedger) recordUnreached(d *client.Delivery) {
	content, _ := d.Decoded()
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.packets[keyOf(content)]; p != nil {
		g.stateOf(p).failed = true
	}
}

// recordSettled records the relay's reply to a settlement.
func (g *groupLedger) recordSettled(repo string, number, token uint64, err error) {
	if err != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.calls[deliveryKey{packetKey{repo, number}, token}]
	if r == nil || r.packet == nil || r.abandoned {
		return
	}
	r.answered = time.Now()
	switch w := g.stateOf(r.packet); r.outcome {
	case "done":
		w.settled, w.value = r, r.value
	case "dead":
		w.rejected = true
	}
}

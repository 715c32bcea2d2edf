package route

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// leaseKey names a lease within a group.
type leaseKey struct {
	repo  string
	token repository.Token
}

// deliveryKey names a packet under a lease.
type deliveryKey struct {
	leaseKey
	seq repository.Seq
}

// leaseRecord is a lease: what a worker has of it, and what it had.
type leaseRecord struct {
	key      leaseKey
	packets  []packetRecord // by ascending numbers: as they are delivered
	held     int            // of them in the worker's hands
	settling int            // settlements without an answer
	ended    bool           // the lease is: nothing more of it is the worker's
	// returned: the worker gave it back.
	returned       bool
	finishedWeight int           // what it counts for in the book's list of those to be forgotten; 0: it is not there
	duration       time.Duration // a minute until a delivery says it
	expiredBy      time.Time     // the lease is long over by then, unless it was renewed
}

// packetRecord is a packet that a worker has or had.
type packetRecord struct {
	seq      repository.Seq
	settling int32 // its settlements without an answer
	held     bool
	settled  bool
}

// maxFinishedPackets is how many deliveries of leases that are done with are remembered, in
// case that a former leader's word of them comes late.
const maxFinishedPackets = 4096

// leaseLedger knows what a worker holds, has settled, and is done with, so that no packet
// gets into its hands twice under one token. Packets of a lease come and go together:
// all that is known of them lies in one place.
type leaseLedger struct {
	leases          map[leaseKey]*leaseRecord
	held            int
	lastUsed        *leaseRecord   // that was asked for
	finished        []*leaseRecord // of which nothing is going on, those first of which that is so for longest
	finishedWeight  int            // what they count for together: their packets, or one
	recycled        *leaseRecord   // its memory is used again
	lastExpiryCheck time.Time
}

func (l *leaseLedger) init() { l.leases = map[leaseKey]*leaseRecord{} }

// lookup returns a lease, or nil.
func (l *leaseLedger) lookup(k leaseKey) *leaseRecord {
	if rec := l.lastUsed; rec != nil && rec.key == k {
		return rec
	}
	rec := l.leases[k]
	if rec != nil {
		l.lastUsed = rec
	}
	return rec
}

// lookupOrAdd is of for a lease that may be new.
func (l *leaseLedger) lookupOrAdd(k leaseKey) *leaseRecord {
	if rec := l.lookup(k); rec != nil {
		return rec
	}
	rec := l.recycled
	if l.recycled = nil; rec == nil {
		rec = &leaseRecord{}
	}
	*rec = leaseRecord{key: k, duration: time.Minute, packets: rec.packets[:0]}
	l.leases[k], l.lastUsed = rec, rec
	return rec
}

// find is where a packet stands in its lease, or belongs.
func (rec *leaseRecord) find(seq repository.Seq) (at int, known bool) {
	if n := len(rec.packets); n == 0 || rec.packets[n-1].seq < seq {
		return n, false
	}
	return slices.BinarySearchFunc(rec.packets, seq, func(p packetRecord, seq repository.Seq) int { return cmp.Compare(p.seq, seq) })
}

// extend counts the lease from now on. The margin is wide: what is given up while
// the lease lives would exceed the worker's credit.
func (rec *leaseRecord) extend(now time.Time) { rec.expiredBy = now.Add(2*rec.duration + time.Second) }

// addDelivery counts a delivery as held, unless the worker has it, or had it.
func (l *leaseLedger) addDelivery(d *delivery.Delivery, now time.Time) bool {
	rec := l.lookupOrAdd(leaseKey{d.Repo, d.Token})
	if rec.ended {
		return false
	}
	at, known := rec.find(d.Seq)
	if known {
		return false
	}
	rec.packets = slices.Insert(rec.packets, at, packetRecord{seq: d.Seq, held: true})
	rec.held++
	l.held++
	rec.duration = time.Duration(d.LeaseMs) * time.Millisecond // a settlement that came first does not tell
	rec.extend(now)
	return true
}

// beginSettlement notes that the worker settles a packet: it is out of its hands.
func (l *leaseLedger) beginSettlement(k deliveryKey, now time.Time) {
	rec := l.lookupOrAdd(k.leaseKey)
	at, known := rec.find(k.seq)
	if !known {
		rec.packets = slices.Insert(rec.packets, at, packetRecord{seq: k.seq})
	}
	p := &rec.packets[at]
	if p.held {
		p.held = false
		rec.held--
		l.held--
	}
	p.settling++
	rec.settling++
	rec.extend(now)
}

// finishSettlement ends a settlement that took effect, or never can: over says that so is the
// whole lease.
func (l *leaseLedger) finishSettlement(k deliveryKey, leaseEnded bool) {
	rec, p := l.countAnswer(k)
	if rec == nil {
		return
	}
	p.settled = true
	if leaseEnded {
		l.releasePackets(rec)
	}
	l.retireIfIdle(rec)
}

// abortSettlement ends a settlement that was not decided: the worker, which has the packet
// still, is told to send it again.
func (l *leaseLedger) abortSettlement(k deliveryKey) {
	rec, p := l.countAnswer(k)
	if rec == nil {
		return
	}
	if p.settling == 0 && !p.settled && !rec.ended && !p.held {
		p.held = true
		rec.held++
		l.held++
		rec.extend(time.Now())
	}
	l.retireIfIdle(rec)
}

// countAnswer counts an answer to a settlement; nil for one that settle was not told of.
func (l *leaseLedger) countAnswer(k deliveryKey) (*leaseRecord, *packetRecord) {
	rec := l.lookup(k.leaseKey)
	if rec == nil {
		return nil, nil
	}
	at, known := rec.find(k.seq)
	if !known || rec.packets[at].settling == 0 {
		return nil, nil
	}
	rec.packets[at].settling--
	rec.settling--
	return rec, &rec.packets[at]
}

// endLease forgets a lease that is over, but for that.
func (l *leaseLedger) endLease(k leaseKey) {
	rec := l.lookupOrAdd(k)
	l.releasePackets(rec)
	l.retireIfIdle(rec)
}

// returnLease is end for a lease that the worker returned.
func (l *leaseLedger) returnLease(k leaseKey) {
	l.lookupOrAdd(k).returned = true
	l.endLease(k)
}

// releasePackets takes what is held of a lease out of the worker's hands.
func (l *leaseLedger) releasePackets(rec *leaseRecord) {
	l.held -= rec.held
	rec.held, rec.ended = 0, true
	for i := range rec.packets {
		rec.packets[i].held = false
	}
}

// retireIfIdle has a lease forgotten some time after nothing of it is going on any more.
func (l *leaseLedger) retireIfIdle(rec *leaseRecord) {
	if rec.finishedWeight > 0 || rec.held > 0 || rec.settling > 0 {
		return
	}
	rec.finishedWeight = max(1, len(rec.packets))
	l.finishedWeight += rec.finishedWeight
	l.finished = append(l.finished, rec)
	for l.finishedWeight > maxFinishedPackets && len(l.finished) > 1 {
		oldest := l.finished[0]
		l.finished[0] = nil
		l.finished = l.finished[1:]
		l.finishedWeight -= oldest.finishedWeight
		if oldest.finishedWeight = 0; oldest.held == 0 && oldest.settling == 0 { // else more of it came, and it will rest again
			l.forget(oldest)
		}
	}
}

func (l *leaseLedger) forget(rec *leaseRecord) {
	delete(l.leases, rec.key)
	if l.lastUsed == rec {
		l.lastUsed = nil
	}
	l.recycled = rec
}

// extendLease counts a lease from now on.
func (l *leaseLedger) extendLease(k leaseKey) {
	if rec := l.lookup(k); rec != nil {
		rec.extend(time.Now())
	}
}

// endExpired gives up what ran out in the worker's hands: it said something, so it is
// not hung with it.
func (l *leaseLedger) endExpired(now time.Time) {
	if now.Sub(l.lastExpiryCheck) < time.Second {
		return
	}
	l.lastExpiryCheck = now
	l.endHeldIf(func(rec *leaseRecord) bool { return now.After(rec.expiredBy) })
}

// endAllHeld gives up everything that is held.
func (l *leaseLedger) endAllHeld() { l.endHeldIf(func(*leaseRecord) bool { return true }) }

func (l *leaseLedger) endHeldIf(match func(rec *leaseRecord) bool) {
	for _, rec := range l.leases {
		if rec.held > 0 && match(rec) {
			l.releasePackets(rec)
			l.retireIfIdle(rec)
		}
	}
}

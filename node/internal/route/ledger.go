package route

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// leaseKey identifies a lease within a consumer group.
type leaseKey struct {
	repo  string
	token repository.Token
}

// deliveryKey identifies a packet under a lease.
type deliveryKey struct {
	leaseKey
	seq repository.Seq
}

// leaseRecord is the ledger's record of one lease.
type leaseRecord struct {
	key      leaseKey
	packets  []packetRecord // by ascending sequence, which is the order of delivery
	held     int            // packets that the worker holds
	settling int            // unanswered settlements
	ended    bool           // no further packet of this lease is passed to the worker

	finishedWeight int           // its part of leaseLedger.finishedWeight; 0 if it is not in that list
	duration       time.Duration // a minute, until a delivery states the real duration
	expiredBy      time.Time     // the lease has certainly expired by then, unless it is renewed
	slowFrom       time.Time     // from then on the lease counts as slow; zero unless the group has tenants
	statedEnd      time.Time     // the end that the last renewal with a length has set, on the leader's clock
}

// packetRecord is a packet that the worker holds or has held.
type packetRecord struct {
	seq      repository.Seq
	settling int32 // unanswered settlements
	held     bool
	settled  bool
	extra    bool // it uses no credit
}

// maxFinishedPackets is how many packets of finished leases the ledger remembers, in case a former
// leader's delivery of one of them arrives late.
const maxFinishedPackets = 4096

// leaseLedger records the packets that a worker holds or has settled, by lease, so that the worker
// never receives a packet twice under one lease token. The doc of package actors/delivery explains
// how it differs from the ledgers in client and in that package.
type leaseLedger struct {
	leases          map[leaseKey]*leaseRecord
	held            int            // packets that the worker holds and that use credit
	heldExtra       int            // packets that it holds besides
	lastUsed        *leaseRecord   // caches the last lookup
	finished        []*leaseRecord // leases without held packets or unanswered settlements, oldest first
	finishedWeight  int            // the packets in finished; a lease without any counts as one
	recycled        *leaseRecord   // a forgotten record, for reuse
	lastExpiryCheck time.Time
}

func (l *leaseLedger) init() { l.leases = map[leaseKey]*leaseRecord{} }

// lookup returns the record of a lease, or nil.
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

// lookupOrAdd returns the record of a lease, and adds it if there is none.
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

// find returns the index of a packet in rec.packets, or the index at which to insert it.
func (rec *leaseRecord) find(seq repository.Seq) (at int, known bool) {
	if n := len(rec.packets); n == 0 || rec.packets[n-1].seq < seq {
		return n, false
	}
	return slices.BinarySearchFunc(rec.packets, seq, func(p packetRecord, seq repository.Seq) int { return cmp.Compare(p.seq, seq) })
}

// extend sets expiredBy as if the lease began at now, or at its stated end. The margin is wide, because ending a live
// lease here would free its credit and give the worker more packets than it asked for.
func (rec *leaseRecord) extend(now time.Time) {
	if rec.statedEnd.After(now) {
		now = rec.statedEnd
	}
	rec.expiredBy = now.Add(2*rec.duration + time.Second)
}

// setHeld records whether the worker holds a packet.
func (l *leaseLedger) setHeld(rec *leaseRecord, p *packetRecord, held bool) {
	if p.held == held {
		return
	}
	change := -1
	if p.held = held; held {
		change = 1
	}
	rec.held += change
	if p.extra {
		l.heldExtra += change
	} else {
		l.held += change
	}
}

// addDelivery records a delivery, and counts it as held. It returns false if the packet is already
// recorded or its lease has ended.
func (l *leaseLedger) addDelivery(d *delivery.Delivery, now time.Time) bool {
	rec := l.lookupOrAdd(leaseKey{d.Repo, d.Token})
	if rec.ended {
		return false
	}
	at, known := rec.find(d.Seq)
	if known {
		return false
	}
	rec.packets = slices.Insert(rec.packets, at, packetRecord{seq: d.Seq, extra: d.Extra})
	l.setHeld(rec, &rec.packets[at], true)
	rec.duration = time.Duration(d.LeaseMs) * time.Millisecond // the record may stem from a settlement, which has no duration
	if d.Tenant != "" && rec.slowFrom.IsZero() {
		rec.slowFrom = now.Add(slowLease)
	}
	rec.extend(now)
	return true
}

// beginSettlement records that the worker has sent a settlement. The packet no longer counts as
// held.
func (l *leaseLedger) beginSettlement(k deliveryKey, now time.Time) {
	rec := l.lookupOrAdd(k.leaseKey)
	at, known := rec.find(k.seq)
	if !known {
		rec.packets = slices.Insert(rec.packets, at, packetRecord{seq: k.seq})
	}
	p := &rec.packets[at]
	l.setHeld(rec, p, false)
	p.settling++
	rec.settling++
	rec.extend(now)
}

// slowLease is long compared with the time for a settlement.
const slowLease = 100 * time.Millisecond

// endsSlowLease reports whether the worker has held a tenant's lease for a long time, and has just settled its last packet.
func (l *leaseLedger) endsSlowLease(k leaseKey, now time.Time) bool {
	rec := l.lookup(k)
	return rec != nil && rec.held == 0 && !rec.slowFrom.IsZero() && now.After(rec.slowFrom)
}

// hasSettlement reports whether the worker has sent a settlement for a recorded delivery, and need not send it again.
func (l *leaseLedger) hasSettlement(d *delivery.Delivery) bool {
	rec := l.lookup(leaseKey{d.Repo, d.Token})
	if rec == nil {
		return true // only a finished lease is forgotten
	}
	at, known := rec.find(d.Seq)
	return known && (rec.packets[at].settling > 0 || rec.packets[at].settled)
}

// finishSettlement records the final answer to a settlement, whether accepted or refused. If
// leaseEnded is true, it also ends the lease.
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

// abortSettlement records that a settlement was not decided. The worker is told to send it again,
// so the packet counts as held again.
func (l *leaseLedger) abortSettlement(k deliveryKey) {
	rec, p := l.countAnswer(k)
	if rec == nil {
		return
	}
	if p.settling == 0 && !p.settled && !rec.ended && !p.held {
		l.setHeld(rec, p, true)
		rec.extend(time.Now())
	}
	l.retireIfIdle(rec)
}

// countAnswer counts the answer to a settlement and returns its records. They are nil if there was
// no matching beginSettlement.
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

// endLease records that a lease has ended. The record stays, to reject late deliveries.
func (l *leaseLedger) endLease(k leaseKey) {
	rec := l.lookupOrAdd(k)
	l.releasePackets(rec)
	l.retireIfIdle(rec)
}

// endLeaseAt records that a packet has failed or was released, so that the later packets have left the lease. The worker
// may still hold earlier packets.
func (l *leaseLedger) endLeaseAt(k deliveryKey) {
	if rec := l.lookup(k.leaseKey); rec != nil {
		rec.ended = true
		for at, _ := rec.find(k.seq); at < len(rec.packets); at++ {
			l.setHeld(rec, &rec.packets[at], false)
		}
	}
}

// releasePackets ends a lease and stops counting its packets as held.
func (l *leaseLedger) releasePackets(rec *leaseRecord) {
	rec.ended = true
	for i := range rec.packets {
		l.setHeld(rec, &rec.packets[i], false)
	}
}

// retireIfIdle moves a lease without held packets or unanswered settlements to the finished list,
// and forgets the oldest finished leases beyond maxFinishedPackets.
func (l *leaseLedger) retireIfIdle(rec *leaseRecord) {
	if rec.held > 0 || rec.settling > 0 {
		return
	}
	if rec.finishedWeight == 0 {
		l.finished = append(l.finished, rec)
	}
	weight := max(1, len(rec.packets)) // recompute the weight, because packets may have been added to the lease since it was last idle
	l.finishedWeight += weight - rec.finishedWeight
	rec.finishedWeight = weight
	for l.finishedWeight > maxFinishedPackets && len(l.finished) > 1 {
		oldest := l.finished[0]
		l.finished[0] = nil
		l.finished = l.finished[1:]
		l.finishedWeight -= oldest.finishedWeight
		if oldest.finishedWeight = 0; oldest.held == 0 && oldest.settling == 0 { // otherwise it is active again, and will be retired later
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

// extendLease moves a lease's expiry after a renewal.
func (l *leaseLedger) extendLease(k leaseKey) {
	if rec := l.lookup(k); rec != nil {
		rec.extend(time.Now())
	}
}

// setLeaseEnd moves a lease's expiry after a renewal with a length.
func (l *leaseLedger) setLeaseEnd(k leaseKey, end time.Time) {
	if rec := l.lookup(k); rec != nil {
		rec.statedEnd = end
		rec.extend(time.Now())
	}
}

// endExpired ends the held leases that have expired, at most once a second. It is called only when
// the worker has sent something, because a worker that hangs must not get new packets.
func (l *leaseLedger) endExpired(now time.Time) {
	if now.Sub(l.lastExpiryCheck) < time.Second {
		return
	}
	l.lastExpiryCheck = now
	l.endHeldIf(func(rec *leaseRecord) bool { return now.After(rec.expiredBy) })
}

func (l *leaseLedger) endHeldIf(match func(rec *leaseRecord) bool) {
	for _, rec := range l.leases {
		if rec.held > 0 && match(rec) {
			l.releasePackets(rec)
			l.retireIfIdle(rec)
		}
	}
}

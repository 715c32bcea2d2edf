package repository

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// lane is one group's delivery state for one repository.
type lane struct {
	cursors [Ranks]Seq // settled up to here; at or above the priority's last sequence if nothing waits
	// The lease, if token is not 0. It covers every retained packet of leaseRank in
	// (cursors[leaseRank], leaseLast].
	token           Token
	leaseRank       Rank
	leaseLast       Seq
	leaseMs         uint32
	session         string
	ended           endedLeases   // to recognise repeated settlements
	redriven        [Ranks]uint64 // counts of waiting redriven packets
	blockedSeq      Seq           // the dead letter that blocks the lane, of priority blockedRank; 0: none
	parkThrough     Seq           // waiting packets up to this sequence become dead letters; 0: none
	matchedEpoch    uint64        // the variant epoch that a packet matched; 0: none
	delayedRedriven uint64        // count of waiting redriven packets with a delivery time
	inPlace         [Ranks]inPlaceRedrive

	worker   *Worker // holds the lease; nil: no lease, or granted below Level7
	leasedMs int64   // log time of the grant, if worker is set

	priorityTurn byte // see rankOrder

	blockedRank  Rank
	heads        [Ranks]headAttempts
	readyIndexMs [Ranks]int64 // the times of its records in the ready index; 0: no record

	reindexAtMs int64 // if not 0, the next updateReadyIndex moves the ready lane to this time
	storedToken Token // the token in the lease table
	unstored    bool  // it has no record, so its cursors are computed from the group's start
	dirty       bool
	touched     bool
	cachesRuns  bool // it was granted or read ahead since it was loaded, and keeps run caches
	runCaches   [Ranks]*runCache
}

// Flags of a lane's record. laneHead and laneReady are shifted left by the rank.
const (
	laneHead   = 1 << 0
	laneReady  = 1 << 3
	laneLeased = 1 << 6
	laneRare   = 1 << 7 // rarely used fields follow
)

// Flags of the rarely used fields.
const (
	rareRedriven = 1 << 0
	rareBlocked  = 1 << 1
	rareParking  = 1 << 2
	rareTurn     = 1 << 3
	rareMatched  = 1 << 4
)

func (l *lane) flags() (flags byte) {
	for k := range Ranks {
		if l.heads[k].seq != 0 {
			flags |= laneHead << k
		}
		if l.readyIndexMs[k] != 0 {
			flags |= laneReady << k
		}
	}
	if l.token != 0 {
		flags |= laneLeased
	}
	if l.rareFlags() != 0 {
		flags |= laneRare
	}
	return flags
}

func (l *lane) rareFlags() (flags byte) {
	if l.redriven != [Ranks]uint64{} {
		flags |= rareRedriven
	}
	if l.blockedSeq != 0 {
		flags |= rareBlocked
	}
	if l.parkThrough != 0 {
		flags |= rareParking
	}
	if l.priorityTurn != 0 {
		flags |= rareTurn
	}
	if l.matchedEpoch != 0 {
		flags |= rareMatched
	}
	return flags
}

func (l *lane) appendRare(b []byte) []byte {
	flags := l.rareFlags()
	b = append(b, flags)
	if flags&rareRedriven != 0 {
		for _, n := range l.redriven {
			b = binary.AppendUvarint(b, n)
		}
	}
	if flags&rareBlocked != 0 {
		b = append(binary.AppendUvarint(b, uint64(l.blockedSeq)), byte(l.blockedRank))
	}
	if flags&rareParking != 0 {
		b = binary.AppendUvarint(b, uint64(l.parkThrough))
	}
	if flags&rareTurn != 0 {
		b = append(b, l.priorityTurn)
	}
	if flags&rareMatched != 0 {
		b = binary.AppendUvarint(b, l.matchedEpoch)
	}
	return b
}

func (l *lane) decodeRare(d *decoder) error {
	flags := d.byte()
	if flags&rareRedriven != 0 {
		for i := range l.redriven {
			l.redriven[i] = d.uvarint()
		}
	}
	if flags&rareBlocked != 0 {
		l.blockedSeq, l.blockedRank = Seq(d.uvarint()), Rank(d.byte())
	}
	if flags&rareParking != 0 {
		l.parkThrough = Seq(d.uvarint())
	}
	if flags&rareTurn != 0 {
		l.priorityTurn = d.byte()
	}
	if flags&rareMatched != 0 {
		l.matchedEpoch = d.uvarint()
	}
	if d.err == nil && (flags == 0 || flags&^(rareRedriven|rareBlocked|rareParking|rareTurn|rareMatched) != 0 || l.blockedRank >= Ranks) {
		return fmt.Errorf("rare flags %x, rank %d", flags, l.blockedRank)
	}
	return nil
}

func (l *lane) append(b []byte) []byte {
	flags := l.flags()
	b = append(b, version1, flags)
	for _, c := range l.cursors {
		b = binary.AppendUvarint(b, uint64(c))
	}
	if l.token != 0 {
		b = binary.AppendUvarint(b, uint64(l.token))
		b = append(b, byte(l.leaseRank))
		b = binary.AppendUvarint(b, uint64(l.leaseLast))
		b = binary.AppendUvarint(b, uint64(l.leaseMs))
		b = appendBytes(b, l.session)
	}
	b = l.ended.append(b)
	for k := range Ranks {
		if h := &l.heads[k]; flags&(laneHead<<k) != 0 {
			b = binary.AppendUvarint(b, uint64(h.seq))
			b = binary.AppendUvarint(b, uint64(h.attempts))
			b = binary.AppendUvarint(b, uint64(h.notBeforeMs))
			b = h.failures.append(b)
		}
		if flags&(laneReady<<k) != 0 {
			b = binary.AppendUvarint(b, uint64(l.readyIndexMs[k]))
		}
	}
	if flags&laneRare != 0 {
		b = l.appendRare(b)
	}
	return l.appendTrailer(b)
}

func (l *lane) decode(b []byte) error {
	d := decoder{b: b}
	if v := d.byte(); d.err == nil && v != version1 {
		return fmt.Errorf("unknown version %d", v)
	}
	flags := d.byte()
	for i := range l.cursors {
		l.cursors[i] = Seq(d.uvarint())
	}
	if flags&laneLeased != 0 {
		l.token, l.leaseRank, l.leaseLast = Token(d.uvarint()), Rank(d.byte()), Seq(d.uvarint())
		l.leaseMs, l.session = uint32(d.uvarint()), string(d.bytes())
	}
	if err := l.ended.decode(&d); err != nil {
		return err
	}
	for k := range Ranks {
		if flags&(laneHead<<k) != 0 {
			h := &l.heads[k]
			h.seq, h.attempts, h.notBeforeMs = Seq(d.uvarint()), uint32(d.uvarint()), int64(d.uvarint())
			h.failures.decode(&d)
		}
		if flags&(laneReady<<k) != 0 {
			l.readyIndexMs[k] = int64(d.uvarint())
		}
	}
	if flags&laneRare != 0 {
		if err := l.decodeRare(&d); err != nil {
			return err
		}
	}
	l.decodeTrailer(&d)
	l.storedToken = l.token
	if d.err == nil && l.leaseRank >= Ranks {
		return fmt.Errorf("rank %d", l.leaseRank)
	}
	return d.err
}

// leaseCovers reports whether the packet is under the lane's lease.
func (l *lane) leaseCovers(rank Rank, seq Seq) bool {
	return l.token != 0 && l.leaseRank == rank && seq > l.cursors[rank] && seq <= l.leaseLast
}

// exemptionMs returns for how long the lane protects a packet from expiry and retention, or 0. A
// packet is protected while it is leased or blocks the lane.
func (l *lane) exemptionMs(rank Rank, seq Seq) int64 {
	switch {
	case l.leaseCovers(rank, seq):
		return second
	case l.blockedSeq == seq && l.blockedRank == rank && seq != 0:
		return minute // it waits for an operator's decision
	}
	return 0
}

// isHalted reports whether the lane is blocked by a dead letter or is being parked. A halted lane
// cannot be granted.
func (l *lane) isHalted() bool { return l.blockedSeq != 0 || l.parkThrough != 0 }

// backoffEndMs returns the end of the lane's back-off. A back-off stops all priorities of the lane,
// because order is promised.
func (l *lane) backoffEndMs() (ms int64) {
	for k := range l.heads {
		ms = max(ms, l.heads[k].notBeforeMs)
	}
	return ms
}

// backoffRank returns the priority whose failure causes the current back-off.
func (l *lane) backoffRank(now int64) (Rank, bool) {
	for k := range Rank(Ranks) {
		if at := l.heads[k].notBeforeMs; at > now && at == l.backoffEndMs() {
			return k, true
		}
	}
	return 0, false
}

// loadLane returns a group's lane. A lane without a record is at the group's start.
func (m *Machine) loadLane(g *group, r *repo) (*lane, error) {
	l, err := m.cachedLane(g, r)
	if err == nil && l.unstored && !l.dirty {
		// Compute the start at each use. If it were cached, the queries that a replica happened to
		// serve would change what it stores.
		err = m.initCursors(g, r, l)
	}
	return l, err
}

// initCursors sets the cursors of a lane without a record. With StartLatest nothing waits, because
// the first packet after the start creates a record. With StartEarliest all retained packets wait.
func (m *Machine) initCursors(g *group, r *repo, l *lane) error {
	for rank := range Rank(Ranks) {
		s := &r.ranks[rank]
		if l.cursors[rank] = s.last; s.count > 0 && g.cfg.Start == StartEarliest {
			l.cursors[rank] = s.first - 1
		}
	}
	if g.cfg.Start == StartTime {
		return m.initCursorsAtTime(g, r, l)
	}
	return nil
}

func (m *Machine) cachedLane(g *group, r *repo) (*lane, error) {
	at, found := slices.BinarySearchFunc(r.lanes, g.cfg.ID, func(x groupLane, id GroupID) int { return cmp.Compare(x.group, id) })
	if found {
		return r.lanes[at].lane, nil
	}
	l := &lane{unstored: true}
	if r.stored { // a new repository has no lane records
		key := m.keyLane(g.cfg.ID, r.id)
		v, ok, err := m.state.Get(key)
		if err != nil {
			return nil, err
		}
		if l.unstored = !ok; ok {
			if err := l.decode(v); err != nil {
				return nil, &CorruptError{bytes.Clone(key), err.Error()}
			}
		}
	}
	r.lanes = slices.Insert(r.lanes, at, groupLane{g.cfg.ID, l})
	m.repos.charge(r, laneCost+len(l.session))
	return l, nil
}

// fixLateStarts stores the lanes of groups that start at the end or at a time. Call it before
// adding packets, so that the cursors stay below them.
func (m *Machine) fixLateStarts(r *repo) error {
	for _, g := range m.publishGroups.lateStart {
		l, err := m.loadLane(g, r)
		if err != nil {
			return err
		}
		l.dirty = l.dirty || l.unstored
	}
	return nil
}

// touchActiveLanes marks the repository's lanes in all active groups for reindexing after a
// publish.
func (m *Machine) touchActiveLanes(r *repo) error {
	for _, g := range m.publishGroups.active {
		l, err := m.loadLane(g, r)
		if err != nil {
			return err
		}
		if !l.unstored || l.dirty || g.isIndexed(r.id) { // otherwise the backfill will index it
			m.touchLane(g, r, l)
		}
	}
	return nil
}

// cachePublishedRun adds a newly published run to the run caches of the loaded lanes. A lane
// without cachesRuns keeps it only if it is the priority's only retained run. That is true of most
// lanes that are granted soon, and reading the run from the state would cost more than the grant.
func (m *Machine) cachePublishedRun(r *repo, rank Rank, x *run) {
	alone := r.ranks[rank].count == uint64(len(x.packets))
	kept := run{}
	for i := range r.lanes {
		l := r.lanes[i].lane
		if !l.cachesRuns {
			m.dropRunCache(r, l, rank)
			if cursor := l.cursors[rank]; alone && cursor < x.first() {
				l.runCaches[rank] = &runCache{from: cursor + 1, to: cursor, complete: true}
			}
		}
		w := l.runCaches[rank]
		if w == nil || !w.complete {
			continue
		}
		if kept.packets == nil { // one immutable copy, shared by all caches
			kept = *x
			kept.packets = append([]runPacket(nil), x.packets...)
		}
		before := w.packets
		w.addPublished(kept)
		m.repos.charge(r, (w.packets-before)*cachedPacketCost)
	}
}

func (m *Machine) trimRunCache(r *repo, l *lane, rank Rank) {
	if w := l.runCaches[rank]; w != nil {
		before := w.packets
		w.trim(l.cursors[rank])
		m.repos.charge(r, (w.packets-before)*cachedPacketCost)
	}
}

package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Start says where a new group begins in the retained packets.
type Start uint8

// The starts. They are stored: never renumber.
const (
	StartEarliest Start = 0
	StartLatest   Start = 1
	StartTime     Start = 2 // at the first packet accepted at or after GroupConfig.StartMs
)

// String returns the start's name in the API. For StartTime the API shows the time instead.
func (s Start) String() string {
	switch s {
	case StartEarliest:
		return "earliest"
	case StartLatest:
		return "latest"
	case StartTime:
		return "time"
	}
	return fmt.Sprintf("start(%d)", uint8(s))
}

// startSection tags StartMs in the settings of a StartTime group. The number is stored.
const startSection = 11

func (c *GroupConfig) appendStart(b []byte) []byte {
	if c.Start != StartTime {
		return b
	}
	return binary.AppendUvarint(append(b, startSection), uint64(c.StartMs))
}

func (c *GroupConfig) decodeStart(d *decoder) {
	if c.Start != StartTime {
		return
	}
	if d.byte() != startSection {
		d.fail()
	}
	c.StartMs = int64(d.uvarint())
}

// initCursorsAtTime sets the cursors of a StartTime group's lane without a record. Log time never
// decreases, so packets in sequence order are also in time order. Only packets older than the group
// need this search: a later packet first creates the lane's record (see fixLateStarts).
func (m *Machine) initCursorsAtTime(g *group, r *repo, l *lane) error {
	if r.retainedPackets() == 0 || g.cfg.StartMs > m.logTimeMs {
		return nil
	}
	found := false
	for rank := range Rank(Ranks) {
		if r.ranks[rank].count == 0 {
			continue
		}
		var err error
		if l.cursors[rank], err = m.cursorBeforeTime(r, rank, g.cfg.StartMs); err != nil {
			return err
		}
		found = found || hasWaiting(r, l, rank)
	}
	if found && m.eff != nil && g.removal.since == 0 { // during an entry, store the result of the search
		l.dirty = true
		m.touchLane(g, r, l)
	}
	return nil
}

// cursorBeforeTime returns a cursor above which are exactly the priority's retained packets
// accepted at or after atMs. If there are none, that is the priority's last sequence. The priority
// must have retained packets. It takes one seek if all are older, and a binary search otherwise.
func (m *Machine) cursorBeforeTime(r *repo, rank Rank, atMs int64) (Seq, error) {
	s := &r.ranks[rank]
	// Retained packets below low are older than atMs; those from high on are not.
	low, high, found := s.first, s.last+1, false
	for at := s.last; low < high; at = low + (high-low)/2 {
		x, err := m.probeRun(r, rank, at)
		switch {
		case err != nil:
			return 0, err
		case x == nil:
			high = at
		case x.acceptedMs < atMs:
			low = x.last() + 1
		default:
			high, found = min(at, max(x.first(), low)), true
		}
	}
	if !found {
		return s.last, nil
	}
	return low - 1, nil
}

// probeRun reads the run that holds seq, or else the next run, or nil. The result is valid until
// the next call.
func (m *Machine) probeRun(r *repo, rank Rank, seq Seq) (x *run, err error) {
	if ok, err := r.inline.find(rank, seq, &m.probedRun); ok || err != nil {
		return &m.probedRun, m.corruptRepoError(r, err)
	}
	m.setRunBounds(r.id, rank, seq)
	var failed error
	err = m.scan(m.lower, m.upper, func(k, v []byte) bool {
		if x = &m.probedRun; x.decode(v) != nil {
			failed = &CorruptError{bytes.Clone(k), "run"}
		}
		return false
	})
	if failed != nil {
		err = failed
	}
	return x, err
}

// startCount is the progress of counting the packets that wait for a StartTime group. Their number
// is unknown when the group is created, and counting them all in one entry could take too long. So
// each backfill command counts some.
type startCount struct {
	until uint64 // packets of entries after this index are counted when they are accepted
	// In the backfill's current repository, the packets up to this rank and sequence are counted.
	rank Rank
	seq  Seq
}

func (c *startCount) append(b []byte) []byte {
	b = append(binary.AppendUvarint(b, c.until), byte(c.rank))
	return binary.AppendUvarint(b, uint64(c.seq))
}

func (c *startCount) decode(d *decoder) {
	*c = startCount{until: d.uvarint(), rank: Rank(d.byte()), seq: Seq(d.uvarint())}
	if c.rank > Ranks {
		d.fail()
	}
}

// hasCounted reports whether a waiting packet of the entry at index is included in the group's
// waiting count.
func (g *group) hasCounted(repo string, rank Rank, seq Seq, index uint64) bool {
	return g.backfill == nil || g.cfg.Start != StartTime || index > g.startCount.until || g.countReached(repo, rank, seq)
}

func (g *group) countReached(repo string, rank Rank, seq Seq) bool {
	c := &g.startCount
	switch bytes.Compare(appendRepo(nil, repo), g.backfill) {
	case -1:
		return true
	case 1:
		return false
	}
	return rank < c.rank || rank == c.rank && seq <= c.seq
}

// continueStartCount counts about limit more waiting packets in the backfill's current repository.
// Only StartTime groups need this: the others know their count from the start.
func (m *Machine) continueStartCount(g *group, limit int) (n int, err error) {
	if g.cfg.Start != StartTime || len(g.backfill) == 0 {
		return 0, nil
	}
	name, _, _ := splitRepo(g.backfill)
	r, err := m.loadRepo(name)
	if err != nil {
		return 0, err
	}
	l, err := m.loadLane(g, r)
	if err != nil {
		return 0, err
	}
	for c := &g.startCount; c.rank < Ranks; c.rank, c.seq = c.rank+1, 0 {
		k, whole, err := m.countRank(g, r, l, limit-n)
		if n += k; err != nil || !whole {
			return n, err
		}
	}
	return n, nil
}

func (m *Machine) countRank(g *group, r *repo, l *lane, limit int) (n int, whole bool, err error) {
	c := &g.startCount
	s := &r.ranks[c.rank]
	if s.count == 0 {
		return 0, true, nil
	}
	after := max(c.seq, l.cursors[c.rank], s.first-1)
	for w := m.iterateRuns(r, nil, c.rank, after+1); ; {
		x, err := w.next()
		if err != nil || x == nil || x.index > c.until {
			return n, true, err
		}
		k := len(x.packets) - x.indexAbove(after)
		m.addWaiting(g, c.rank, uint64(k))
		n += k
		if after, c.seq = x.last(), x.last(); n >= limit {
			return n, false, nil
		}
	}
}

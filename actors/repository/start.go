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
	StartTime     Start = 2 // with the first packet that was accepted at a time, or later
)

// String is the start as the API names it, but for a time, which is named by itself.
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

// startSection begins the time in the settings of a group that starts at one. It is
// stored.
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

// initCursorsAtTime sets the cursors of a lane without a record where its group starts at a time.
// Log time never falls, so in the order of their numbers packets are in that of their
// times. What comes after the start has a record made first, as for a group that starts
// at the end: only what was there before the group is searched.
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
	if found && m.eff != nil && g.removal.since == 0 { // an entry remembers what it has searched for
		l.dirty = true
		m.touchLane(g, r, l)
	}
	return nil
}

// cursorBeforeTime is a cursor below all retained packets of a priority that were accepted at
// a time or later, and of no other; its end if there are none. There must be retained
// ones. It costs a seek if all are older, else one for each halving of their numbers.
func (m *Machine) cursorBeforeTime(r *repo, rank Rank, atMs int64) (Seq, error) {
	s := &r.ranks[rank]
	// What is retained below low is older, from high on it is not.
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

// probeRun reads the run that holds a number, or the next one; nil: there is none. It is
// valid until the next call.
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

// startCount is how far the packets are counted that wait for a group which starts at a
// time. How many these are nobody knows when it is made, and to count them at once would
// cost as much as there are: the backfill does it, a part with each entry.
type startCount struct {
	until uint64 // packets of later entries were counted as they came
	// Of the repository that the backfill has reached, these and what lies before them
	// are counted.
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

// hasCounted says whether a packet of the entry at index is among the group's waiting ones
// that are counted, if it waits.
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

// continueStartCount goes on to count what waits in the repository that the backfill has reached,
// about limit packets. The other groups know from the beginning how many there are.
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

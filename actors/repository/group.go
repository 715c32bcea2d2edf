package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
)

// group is a consumer group's state in one partition.
type group struct {
	cfg        GroupConfig
	startIndex uint64 // the group does not receive packets of entries up to this index
	backfill   []byte // the ready index covers repositories up to this escaped name; nil: all
	startCount startCount
	// notWaiting is how many of the packets that the partition ever accepted do not wait for the
	// group. The waiting count is derived from it, because storing that would need a write for each
	// packet.
	notWaiting [Ranks]uint64
	dead       uint64
	removal    removal
	dirty      bool
	// readyFloors holds, for each priority, a time before which the ready index is empty. A scan
	// from there skips the tombstones of finished lanes. It is not stored; 0 is always valid.
	readyFloors [Ranks]int64
	deadFloor   scanFloor // of the group's dead letters
}

func (g *group) append(b []byte) []byte {
	b = append(b, version1)
	b = binary.AppendUvarint(b, g.startIndex)
	switch {
	case g.backfill == nil:
		b = append(b, 0)
	case g.cfg.Start == StartTime:
		b = g.startCount.append(appendBytes(append(b, 2), g.backfill))
	default:
		b = appendBytes(append(b, 1), g.backfill)
	}
	for _, n := range g.notWaiting {
		b = binary.AppendVarint(b, int64(n)) // signed: a redriven packet waits twice, so n may be negative
	}
	b = binary.AppendUvarint(b, g.dead)
	b = g.removal.append(b)
	return g.cfg.Append(b)
}

func (g *group) decode(b []byte) error {
	d := decoder{b: b}
	if v := d.byte(); d.err == nil && v != version1 {
		return fmt.Errorf("unknown version %d", v)
	}
	g.startIndex = d.uvarint()
	if kind := d.byte(); kind != 0 {
		g.backfill = append([]byte{}, d.bytes()...)
		if kind == 2 {
			g.startCount.decode(&d)
		}
	}
	for i := range g.notWaiting {
		g.notWaiting[i] = uint64(d.varint())
	}
	g.dead = d.uvarint()
	g.removal.decode(&d)
	if d.err != nil {
		return d.err
	}
	return g.cfg.Decode(b[d.off:])
}

// isIndexed reports whether the group's ready index already covers the repository. If not, the
// backfill will index it.
func (g *group) isIndexed(repo string) bool {
	return g.backfill == nil || bytes.Compare(appendRepo(nil, repo), g.backfill) <= 0
}

// receives reports whether the group receives the packets of the entry with this index and log
// time.
func (g *group) receives(index uint64, atMs int64) bool {
	return g.startIndex < index && g.cfg.StartMs <= atMs
}

// groupIndex returns the index in m.groups at which a group is or would be inserted.
func (m *Machine) groupIndex(id GroupID) int {
	return sort.Search(len(m.groups), func(i int) bool { return m.groups[i].cfg.ID >= id })
}

func (m *Machine) group(id GroupID) *group {
	i := m.groupIndex(id)
	if i < len(m.groups) && m.groups[i].cfg.ID == id {
		return m.groups[i]
	}
	return nil
}

// applySetGroup creates or updates a group. Its cost does not depend on the number of lanes,
// because a lane without a record is at the group's start.
func (m *Machine) applySetGroup(body []byte) error {
	var c GroupConfig
	if err := c.Decode(body); err != nil {
		return err
	}
	if g := m.group(c.ID); g != nil {
		if c.Version > g.cfg.Version {
			c.Start, c.StartMs = g.cfg.Start, g.cfg.StartMs // the start cannot change
			if g.cfg.OrderPolicy == OrderBlock && c.OrderPolicy != OrderBlock && g.dead > 0 && m.levelCorrected() {
				m.eff.set(m.keyParking(c.ID, ""), nil)
			}
			g.cfg, g.dirty = c, true
		}
		return nil
	}
	if m.deletedGroup(c.ID) != nil || slices.Contains(m.removedGroups, c.ID) {
		// The proposer does not know of the deletion yet. A new group would still read the lane
		// records that this entry has deleted.
		return nil
	}
	g := &group{cfg: c, dirty: true, backfill: []byte{}, notWaiting: m.stats.accepted}
	switch {
	case c.Start == StartLatest:
		g.startIndex, g.backfill = m.index, nil
	case c.Start == StartTime && c.StartMs > m.logTimeMs:
		g.backfill = nil // the group receives none of the stored packets
	case c.Start == StartTime:
		g.startCount.until = m.index
	default:
		for rank, n := range m.stats.retained {
			g.notWaiting[rank] -= n
		}
	}
	m.groups = append(m.groups, g)
	sort.Slice(m.groups, func(i, j int) bool { return m.groups[i].cfg.ID < m.groups[j].cfg.ID })
	return nil
}

// applyBackfill indexes a group's lanes in repositories that got packets before the group was
// created, or while it was dormant.
func (m *Machine) applyBackfill(body []byte) error {
	d := decoder{b: body}
	gid, limit := GroupID(d.uvarint()), d.limit()
	if d.err != nil {
		return fmt.Errorf("decode backfill: %w", d.err)
	}
	g := m.group(gid)
	if g == nil || g.backfill == nil {
		return nil
	}
	// The scan below must see the repositories that this entry has changed so far.
	if err := m.storeTouched(); err != nil {
		return err
	}
	n, err := m.continueStartCount(g, limit) // finish the repository in which the last command stopped
	if err != nil {
		return err
	}
	room := max(limit-n, 0)
	names, err := m.repoNames(g.backfill, room)
	if err != nil {
		return err
	}
	for i := 0; i < len(names) && n < limit; i++ {
		k, err := m.backfillRepo(g, names[i], limit-n)
		if err != nil {
			return err
		}
		n += max(k, 1)
	}
	m.eff.Results.Worked += n
	if len(names) < room && n < limit {
		g.backfill = nil
	}
	g.dirty = true
	return nil
}

// repoNames returns at most limit repository names above after, escaped as in keys.
func (m *Machine) repoNames(after []byte, limit int) ([][]byte, error) {
	prefix := bytes.Clone(m.key(tableRepo))
	lower := append(bytes.Clone(prefix), after...)
	if len(after) > 0 {
		lower = append(lower, 0) // exclude after itself
	}
	var names [][]byte
	var failed error
	err := m.scan(lower, prefixEnd(prefix), func(k, _ []byte) bool {
		if len(names) == limit {
			return false
		}
		if _, rest, ok := splitRepo(k[len(prefix):]); !ok || len(rest) > 0 {
			failed = &CorruptError{bytes.Clone(k), "repository key"}
			return false
		}
		names = append(names, bytes.Clone(k[len(prefix):]))
		return true
	})
	if failed != nil {
		return nil, failed
	}
	return names, err
}

// backfillRepo indexes the group's lane of one repository, and counts about limit of its packets.
func (m *Machine) backfillRepo(g *group, escaped []byte, limit int) (counted int, err error) {
	g.backfill = append(g.backfill[:0], escaped...)
	g.startCount.rank, g.startCount.seq = 0, 0
	name, _, _ := splitRepo(escaped)
	r, err := m.loadRepo(name)
	if err != nil || r.retainedPackets() == 0 {
		return 0, err
	}
	l, err := m.loadLane(g, r)
	if err != nil {
		return 0, err
	}
	m.touchLane(g, r, l)
	return m.continueStartCount(g, limit)
}

package repository

import "fmt"

// publishGroups lists the groups that a publish command affects. There may be a thousand groups,
// most of them dormant, and visiting all of them for each packet would cost more than the packet.
type publishGroups struct {
	active           []*group // groups whose lanes may become ready through new packets
	lateStart        []*group // active groups that start at the end or at a time
	withVariantMatch []*group // active groups whose variant matches packet metadata
	partlyCounted    []*group // groups that do not count every new packet as waiting
}

// selectPublishGroups fills m.publishGroups for one publish command. Groups change only between
// commands.
func (m *Machine) selectPublishGroups() {
	a := &m.publishGroups
	*a = publishGroups{a.active[:0], a.lateStart[:0], a.withVariantMatch[:0], a.partlyCounted[:0]}
	for _, g := range m.groups {
		asks := g.receives(m.index, m.logTimeMs)
		if !asks || g.startCount.until == m.index {
			a.partlyCounted = append(a.partlyCounted, g)
		}
		if !asks || g.isDormant() {
			continue
		}
		a.active = append(a.active, g)
		if g.cfg.Start != StartEarliest {
			a.lateStart = append(a.lateStart, g)
		}
		if g.cfg.Variant.MatchName != "" {
			a.withVariantMatch = append(a.withVariantMatch, g)
		}
	}
}

// isDormant reports whether the group's ready index is not maintained, because the group has no
// workers. The index is then empty or as it was when the group became dormant. The first backfill
// command makes the group active.
func (g *group) isDormant() bool {
	return g.backfill != nil && len(g.backfill) == 0 && g.canBeDormant()
}

// canBeDormant reports whether a publish may skip the group's lanes. A group with a late start or a
// variant match must write lane records, and a group with a time to live finds expired packets
// through its ready index.
func (g *group) canBeDormant() bool {
	return g.cfg.Start == StartEarliest && g.cfg.Variant.MatchName == "" && g.cfg.TimeToLiveMs == 0
}

// applyDormant makes a group without workers dormant, so that new packets cost nothing for it. When
// a worker returns, a backfill visits all repositories again, as for a new group.
func (m *Machine) applyDormant(body []byte) error {
	d := decoder{b: body}
	g := m.group(GroupID(d.uvarint()))
	if d.err != nil {
		return fmt.Errorf("decode rest: %w", d.err)
	}
	if g != nil && g.canBeDormant() && g.backfill == nil {
		g.backfill, g.dirty = []byte{}, true
	}
	return nil
}

// waitingCounts returns how many packets wait for a group, by priority.
func (m *Machine) waitingCounts(g *group) (n [Ranks]uint64) {
	for rank := range n {
		n[rank] = m.stats.accepted[rank] - g.notWaiting[rank]
	}
	return n
}

// addWaiting raises the group's count of waiting packets by n.
func (m *Machine) addWaiting(g *group, rank Rank, n uint64) {
	g.notWaiting[rank], g.dirty = g.notWaiting[rank]-n, true
}

// subtractWaiting lowers the group's count of waiting packets by n, but not below 0.
func (m *Machine) subtractWaiting(g *group, rank Rank, n uint64) {
	g.notWaiting[rank] += min(n, m.stats.accepted[rank]-g.notWaiting[rank])
	g.dirty = true
}

// Awake counts the groups that are not dormant. A packet for an idle repository changes one lane in
// each of them, so this is a measure of its cost in Apply.
func (m *Machine) Awake() (n int) {
	for _, g := range m.groups {
		if !g.isDormant() {
			n++
		}
	}
	return n
}

// MayRest lists the groups that AddRest would make dormant. It omits groups with a backfill in
// progress: that backfill would restart whenever a worker returns, and might never reach the last
// repositories.
func (m *Machine) MayRest() (list []GroupID) {
	for _, g := range m.groups {
		if g.backfill == nil && g.canBeDormant() {
			list = append(list, g.cfg.ID)
		}
	}
	return list
}

// Unindexed lists the groups whose backfill must continue even without workers: it has already
// started, or the group has a time to live, which is enforced through the ready index.
func (m *Machine) Unindexed() (list []GroupID) {
	for _, g := range m.groups {
		if g.backfill != nil && (len(g.backfill) > 0 || g.cfg.TimeToLiveMs != 0) {
			list = append(list, g.cfg.ID)
		}
	}
	return list
}

// packetWeight is how much one expired or swept packet counts towards a command's limit. It grows
// with the number of groups, because the packet ends in each of them.
func (m *Machine) packetWeight() int { return 1 + len(m.groups)/16 }

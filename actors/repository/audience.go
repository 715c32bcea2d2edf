package repository

import "fmt"

// publishGroups is whom the packets of a publish command concern. There may be a thousand groups, and most of them asleep:
// to go through all of them for each packet would cost more than the packet.
type publishGroups struct {
	active           []*group // whose lanes may run once packets come
	lateStart        []*group // of these, those that start at the end or at a time
	withVariantMatch []*group // whose variant looks into packets
	partlyCounted    []*group // for whom not all of the packets wait
}

// selectPublishGroups finds the audience of a publish command. Groups change between commands only.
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

// isDormant says that none of the group's lanes needs to be found, as nobody works for it: its index has what was there
// when it went to rest, or nothing. The first backfill wakes it.
func (g *group) isDormant() bool {
	return g.backfill != nil && len(g.backfill) == 0 && g.canBeDormant()
}

// canBeDormant says whether a packet may leave the group's lane as it is. Of the others some have a record in each lane in any
// case, and some find by their index whose time to live is over.
func (g *group) canBeDormant() bool {
	return g.cfg.Start == StartEarliest && g.cfg.Variant.MatchName == "" && g.cfg.TimeToLiveMs == 0
}

// applyDormant sends a group to sleep that nobody works for: packets cost it nothing from now on. Who works for it again has its
// repositories looked at once more, as for a new group.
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

// waitingCounts counts the packets that wait for a group.
func (m *Machine) waitingCounts(g *group) (n [Ranks]uint64) {
	for rank := range n {
		n[rank] = m.stats.accepted[rank] - g.notWaiting[rank]
	}
	return n
}

// addWaiting has n packets more wait for a group.
func (m *Machine) addWaiting(g *group, rank Rank, n uint64) {
	g.notWaiting[rank], g.dirty = g.notWaiting[rank]-n, true
}

// subtractWaiting has n packets less wait for a group.
func (m *Machine) subtractWaiting(g *group, rank Rank, n uint64) {
	g.notWaiting[rank] += min(n, m.stats.accepted[rank]-g.notWaiting[rank])
	g.dirty = true
}

// Awake counts the groups of which each packet of an idle repository changes a lane: so much it costs to apply one.
func (m *Machine) Awake() (n int) {
	for _, g := range m.groups {
		if !g.isDormant() {
			n++
		}
	}
	return n
}

// MayRest lists the groups that AddRest would send to sleep: not those in the midst of a backfill, which would begin anew
// each time that somebody works for the group, and never come to the last repositories.
func (m *Machine) MayRest() (list []GroupID) {
	for _, g := range m.groups {
		if g.backfill == nil && g.canBeDormant() {
			list = append(list, g.cfg.ID)
		}
	}
	return list
}

// Unindexed lists the groups whose backfill is to go on though nobody works for them: it has begun, or packets have a time
// to live, which ends for those in the index.
func (m *Machine) Unindexed() (list []GroupID) {
	for _, g := range m.groups {
		if g.backfill != nil && (len(g.backfill) > 0 || g.cfg.TimeToLiveMs != 0) {
			list = append(list, g.cfg.ID)
		}
	}
	return list
}

// packetWeight is what a packet that ends counts for in the limits of a command: it ends in each group.
func (m *Machine) packetWeight() int { return 1 + len(m.groups)/16 }

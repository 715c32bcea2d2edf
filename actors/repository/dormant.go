package repository

import "fmt"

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
		return fmt.Errorf("decode dormant command: %w", d.err)
	}
	if g != nil && g.canBeDormant() && g.backfill == nil {
		g.backfill, g.dirty = []byte{}, true
	}
	return nil
}

// ActiveGroups counts the groups that are not dormant. A packet for an idle repository changes one lane in
// each of them, so this is a measure of its cost in Apply.
func (m *Machine) ActiveGroups() (n int) {
	for _, g := range m.groups {
		if !g.isDormant() {
			n++
		}
	}
	return n
}

// DormancyCandidates lists the groups that AddDormant would make dormant. It omits groups with a
// backfill in progress: that backfill would restart whenever a worker returns, and might never
// reach the last repositories.
func (m *Machine) DormancyCandidates() (list []GroupID) {
	for _, g := range m.groups {
		if g.backfill == nil && g.canBeDormant() {
			list = append(list, g.cfg.ID)
		}
	}
	return list
}

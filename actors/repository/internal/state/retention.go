package state

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// KeepsPackets reports whether no retention ends the packets that wait for a group.
func (st *Partition) KeepsPackets(g *Group) bool {
	return g.Cfg.Stateful && st.Has(feature.NeededStays)
}

// KeepsDeadLetter reports whether a dead letter stays until somebody redrives or discards it.
func (st *Partition) KeepsDeadLetter(g *Group, repo string, reason record.Reason) bool {
	return st.KeepsPackets(g) && g.Cfg.Blocks(repo, reason)
}

// BlocksAtRetention reports whether a packet that reaches the retention blocks its repository. A group that deletes expired packets has
// decided that later packets pass them.
func (g *Group) BlocksAtRetention(repo string) bool {
	return g.Cfg.Blocks(repo, record.ReasonRetention) && g.Cfg.OnExpiry != record.ExpiryDelete
}

// KeepsOrder reports whether the retention lets no packet of a repository pass an earlier one in a group.
func (st *Partition) KeepsOrder(g *Group, repo string) bool {
	return st.KeepsPackets(g) || g.BlocksAtRetention(repo)
}

// OutlastsRetentionBytes reports whether Config.RetentionBytes refuses a group's new packets instead of ending its oldest. Blocking a
// repository would free nothing. The answer is the same for all repositories, because only the group's total of packets is known.
func (st *Partition) OutlastsRetentionBytes(g *Group) bool {
	return st.KeepsOrder(g, "") || st.ExtendsRetention(g)
}

package state

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
)

// A namespace may have thousands of groups, each with repositories of its own. The work for one repository must then not depend on the
// groups that do not take it.

// PossibleTakers returns the groups that may have a lane in a repository, sorted by id. The list may include other groups.
func (st *Partition) PossibleTakers(ns *Namespace, r *Repo) []*Group {
	if a := ns.AudienceOf(r); a != nil && !st.Replays(legacy.VisitsAllGroups) {
		return a.All
	}
	return ns.Groups
}

// AwaitsVisit reports whether a group's walk or removal may still need a repository's records.
func (st *Partition) AwaitsVisit(ns *Namespace, r *Repo) bool {
	if pending := len(ns.Selection.Walking) > 0 || ns.DeletedGroups > 0; !pending || st.Replays(legacy.VisitsAllGroups) {
		return pending
	}
	takes := func(g *Group) bool { return g.TakesRepo(r.ID) }
	return slices.ContainsFunc(ns.Selection.Walking, takes) || slices.ContainsFunc(st.DeletedGroups, takes)
}

// IsEmpty reports whether the group certainly has no waiting packets.
func (st *Partition) IsEmpty(g *Group) bool {
	return st.WaitingCounts(g) == [record.Priorities]uint64{} && g.IsCountFinal()
}

// ExtendsRetention reports whether a group's time to live also applies beyond the retention.
func (st *Partition) ExtendsRetention(g *Group) bool {
	return g.Cfg.OnExpiry == record.ExpiryDelete && g.Cfg.TimeToLiveMs != 0 && (!st.Replays(legacy.RetentionWins) || g.Namespace.Cfg.RetentionMs == 0)
}

// MaxSweepDelayMs limits how long the sweep waits before it checks a packet with an extended retention again. The wait moves
// the repository in the age index. With this limit, a sweep by bytes still finds it among the oldest.
func (ns *Namespace) MaxSweepDelayMs() int64 {
	return max(int64(ns.Limits.RetentionMs)/16, record.Minute)
}

package state

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
)

// Replays reports whether the partition still applies entries by an old rule. It is false in every partition that serves clients.
func (st *Partition) Replays(rule legacy.Rule) bool { return st.Cfg.FeatureLevel < uint64(rule) }

// ReplayPasses reports whether legacy.LateMarks spares a waiting packet its dead letter, because an unfinished seek or purge will remove it.
func (st *Partition) ReplayPasses(g *Group, repo string, p *record.Packet) bool {
	return st.Replays(legacy.LateMarks) && slices.ContainsFunc(g.marksBefore(repo), func(x record.Mark) bool { return x.Passes(p) })
}

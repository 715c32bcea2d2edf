package census

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Usage says how much of a limit is used.
type Usage struct {
	Limit string // the label `limit` of the metric
	// Subject is the stored name of a repository, or a namespace's prefix. It is not set if Wide is true.
	Subject string
	Wide    bool   // the limit belongs to no namespace
	Group   string // the plain name of the group for which the packets wait, if any
	// Used and Most are in the limit's unit. Packets that would be evicted to make room do not count.
	Used, Most uint64
	// Then says what happens at a limit on an age, as a sentence. It may be empty.
	Then string
	// Early is true if the limit deletes work so soon that the usual share of it would leave too little time to act.
	Early bool
}

// busiestRepos is how many of the repositories that got packets in the last minute are checked in each partition.
const busiestRepos = 32

// Usage returns the use of the limits on storage in the partitions of a Watch. It may list a limit several times, and may omit one that
// is less than half used. It reads totals, and the records of the watched and the busiest repositories.
func (c *Census) Usage(watched []*WatchedPartition) (list []Usage) {
	for _, w := range watched {
		p := c.partition(w.ID)
		_ = p.View(func(m *repository.View) error { // the operation that needs an unreadable partition reports it
			list = slices.Concat(list, storageUsage(m, w), heldUsage(m), retentionUsage(m, w, c.nowMs()), timeToLiveUsage(w, c.nowMs()), deadRetentionUsage(m, w, c.nowMs()))
			return nil
		})
		for _, repo := range backlogsToCheck(p, w) {
			list = append(list, repository.Read(p, func(m *repository.View) []Usage { return backlogUsage(m, w, repo) })...)
		}
	}
	return list
}

func storageUsage(m *repository.View, w *WatchedPartition) (list []Usage) {
	m.EachDiskLimit(func(id namespace.ID, u repository.NamespaceUsage) {
		list = append(list, Usage{Limit: "disk_bytes", Subject: id.Qualify(""), Used: u.Stored - u.Spare + u.Elsewhere, Most: u.Limit})
	})
	live, extra := m.RetentionUse()
	share := m.Config().RetentionBytes
	if share == 0 || 4*live < share+extra {
		return list
	}
	waiting := map[namespace.ID]uint64{}
	for _, g := range w.Groups {
		waiting[namespace.Of(g.Name)] += g.Unsettled
	}
	for _, id := range namespacesOf(m) { // subtract the packets that no group waits for, at their namespace's average size
		if packets, bytes := m.NamespaceRetained(id); packets > waiting[id] && (waiting[id] > 0 || len(m.GroupsOf(id)) > 0) {
			live -= min(live, bytes/packets*(packets-waiting[id]))
		}
	}
	most := share + extra
	if slices.ContainsFunc(w.Groups, func(g WatchedGroup) bool { return g.Unsettled > 0 && m.Extends(g.ID) }) {
		most -= most / 4 // see View.IsFullOfExtended
	}
	return append(list, Usage{Limit: "retention_bytes", Wide: true, Used: live, Most: most})
}

// heldUsage returns the states, timers and waiting sends that are near their limits.
func heldUsage(m *repository.View) (list []Usage) {
	near, _ := m.NearLimits() // a damaged replica has its own finding
	for _, x := range near {
		if x.Group != "" {
			list = append(list, Usage{Limit: "state_bytes", Subject: x.Repo, Group: namespace.Plain(x.Group), Used: x.Bytes, Most: wire.MaxStateBytes})
			continue
		}
		_, limits, _ := m.Namespace(namespace.Of(x.Repo))
		list = append(list,
			Usage{Limit: x.What + "_packets", Subject: x.Repo, Used: x.Packets, Most: limits.BacklogPackets},
			Usage{Limit: x.What + "_bytes", Subject: x.Repo, Used: x.Bytes, Most: limits.BacklogBytes})
	}
	return list
}

func namespacesOf(m *repository.View) (ids []namespace.ID) {
	m.EachNamespace(func(id namespace.ID, _ uint64) { ids = append(ids, id) })
	return ids
}

// retentionUsage compares the age of each group's oldest watched packet with the retention. It ignores packets that are not
// due yet, and those that the retention spares, as in a blocked repository.
func retentionUsage(m *repository.View, w *WatchedPartition, nowMs int64) (list []Usage) {
	for _, g := range w.Groups {
		_, limits, _ := m.Namespace(namespace.Of(g.Name))
		oldest := Usage{Limit: "retention", Group: namespace.Plain(g.Name), Most: limits.RetentionMs}
		for i := range g.Lanes {
			l := &g.Lanes[i]
			age := max(nowMs-max(earlier(l.DueMs, l.Next.AcceptedMs), l.RestartedMs), 0)
			if l.Blocked == 0 && l.DueMs != 0 && l.DueMs <= nowMs && uint64(age) > oldest.Used {
				oldest.Subject, oldest.Used = l.Repo, uint64(age)
			}
		}
		switch rule := m.RetentionRule(g.ID, oldest.Subject); {
		case rule.Spares || oldest.Used <= oldest.Most/2:
			continue
		case rule.Deletes:
			oldest.Then, oldest.Early = "It is then deleted, without a dead letter", true
		case rule.Blocks:
			oldest.Then = "It then becomes a dead letter, and blocks its repository"
		default:
			oldest.Then = "It then becomes a dead letter, and later packets pass it"
		}
		list = append(list, oldest)
	}
	return list
}

// minWarnedLifeMs is the shortest time to live that gets a warning. Nobody could act in less time, so a shorter one is meant to drop stale work.
const minWarnedLifeMs = 10 * 60_000

// timeToLiveUsage returns, for each group, the watched packet that has used the largest part of its time to live. A leased or blocking packet
// does not expire.
func timeToLiveUsage(w *WatchedPartition, nowMs int64) (list []Usage) {
	for _, g := range w.Groups {
		oldest, most := Usage{}, 0.0
		for i := range g.Lanes {
			l := &g.Lanes[i]
			age, life := nowMs-l.LivesFromMs, l.ExpiresMs-l.LivesFromMs
			if part := float64(age) / float64(life); l.Token == 0 && l.Blocked == 0 && life >= minWarnedLifeMs && part > most {
				oldest, most = Usage{Limit: "time_to_live", Subject: l.Repo, Group: namespace.Plain(g.Name), Used: uint64(age), Most: uint64(life)}, part
			}
		}
		if most > 0 {
			list = append(list, oldest)
		}
	}
	return list
}

// deadRetentionUsage compares the age of each group's oldest dead letter with the time for which it is kept.
func deadRetentionUsage(m *repository.View, w *WatchedPartition, nowMs int64) (list []Usage) {
	for _, g := range w.Groups {
		x, ok := w.oldestDead[g.ID]
		if !ok || x.AtMs > nowMs {
			continue
		}
		u := Usage{
			Limit: "dead_retention", Subject: cmp.Or(x.Blocked, namespace.Of(g.Name).Qualify("")), Group: namespace.Plain(g.Name),
			Used: uint64(nowMs - x.AtMs), Most: m.Config().DeadRetentionMs,
		}
		if x.Blocked != "" && m.RetentionRule(g.ID, x.Blocked).Blocks {
			u.Then = "Each packet that waits behind it is deleted too, once the --retention and the --dead-retention have both passed for that packet"
		} else if x.Blocked != "" {
			u.Then = "Its repository then continues without it"
		}
		list = append(list, u)
	}
	return list
}

// backlogsToCheck returns the repositories whose backlog is most likely to be large: those that are watched, and those that grow fastest.
func backlogsToCheck(p Partition, w *WatchedPartition) []string {
	large := map[namespace.ID]bool{} // namespaces that store enough to fill half of a backlog
	_ = p.View(func(m *repository.View) error {
		for _, id := range namespacesOf(m) {
			_, limits, _ := m.Namespace(id)
			if packets, bytes := m.NamespaceRetained(id); packets > 0 && (packets >= limits.BacklogPackets/2 || bytes >= limits.BacklogBytes/2) {
				large[id] = true
			}
		}
		return nil
	})
	if len(large) == 0 {
		return nil
	}
	recent := p.RecentPackets()
	maps.DeleteFunc(recent, func(repo string, _ uint64) bool { return !large[namespace.Of(repo)] })
	repos := slices.SortedFunc(maps.Keys(recent), func(a, b string) int { return cmp.Compare(recent[b], recent[a]) })
	repos = repos[:min(len(repos), busiestRepos)]
	for _, g := range w.Groups {
		for i := 0; i < len(g.Lanes) && large[namespace.Of(g.Name)]; i++ {
			repos = append(repos, g.Lanes[i].Repo)
		}
	}
	slices.Sort(repos)
	return slices.Compact(repos)
}

// backlogUsage returns the use of a repository's two limits. A full backlog evicts the packets that no group waits for, but counting
// the others would read them all. So the largest total of a group in the partition serves as their upper bound.
func backlogUsage(m *repository.View, w *WatchedPartition, repo string) []Usage {
	load, err := m.RepoLoad(repo)
	if err != nil || load.Stored == 0 {
		return nil
	}
	waiting, group := uint64(0), ""
	for _, g := range w.Groups {
		if g.Unsettled > waiting && namespace.Of(g.Name) == namespace.Of(repo) && m.GroupTakesRepo(g.ID, repo) {
			waiting, group = g.Unsettled, namespace.Plain(g.Name)
		}
	}
	if waiting > load.Stored || !load.HasGroups {
		waiting = load.Stored
	}
	_, limits, _ := m.Namespace(namespace.Of(repo))
	return []Usage{
		{Limit: "backlog_packets", Subject: repo, Group: group, Used: waiting, Most: limits.BacklogPackets},
		{Limit: "backlog_bytes", Subject: repo, Group: group, Used: load.Bytes / load.Stored * waiting, Most: limits.BacklogBytes},
	}
}

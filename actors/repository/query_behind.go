package repository

import (
	"cmp"
	"slices"
)

// maxGroupsCompared bounds how many groups are compared for one repository.
const maxGroupsCompared = 8

// Behind is the group that has settled the least of a repository, of those that have the most to do in the partition: the
// repository's backlog waits for it. It is empty where no group has anything to do.
func (m *Machine) Behind(repo []byte) (name string, err error) {
	r, err := m.loadRepo(repo)
	if err != nil {
		return "", err
	}
	defer m.repos.trim()
	least := Seq(0)
	for _, g := range m.groupsByBacklog(maxGroupsCompared) {
		l, err := m.loadLane(g, r)
		if err != nil {
			return "", err
		}
		settled := Seq(0)
		for _, cursor := range l.cursors {
			settled += cursor
		}
		if name == "" || settled < least {
			name, least = g.cfg.Name, settled
		}
	}
	return name, nil
}

// Busiest is the group that has the most to settle in the partition. It is empty where no group has anything to do.
func (m *Machine) Busiest() (name string) {
	for _, g := range m.groupsByBacklog(1) {
		name = g.cfg.Name
	}
	return name
}

// groupsByBacklog are at most n groups that have something to settle, those with the most first.
func (m *Machine) groupsByBacklog(n int) []*group {
	sum := func(g *group) (all uint64) {
		for _, waits := range m.waitingCounts(g) {
			all += waits
		}
		return all
	}
	list := slices.DeleteFunc(slices.Clone(m.groups), func(g *group) bool { return sum(g) == 0 })
	slices.SortStableFunc(list, func(a, b *group) int { return cmp.Compare(sum(b), sum(a)) })
	return list[:min(len(list), n)]
}

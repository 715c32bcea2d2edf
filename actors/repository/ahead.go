package repository

import (
	"cmp"
	"slices"
)

// readAheadDivisor is which part of the memory for repositories ReadAhead may fill.
const readAheadDivisor = 4

// ReadAhead loads what the next grants of a group's lanes will ask for: repositories,
// lanes and the first packets' places. Lanes that waited are in no memory, and one by
// one each of their records costs a search through the whole state. It decides and
// changes nothing. What cannot be read is left to whoever needs it, and is told of it.
func (m *Machine) ReadAhead(id GroupID, lanes []LaneEvent) {
	g := m.group(id)
	if _, near := m.state.(NearReader); g == nil || !near {
		return
	}
	names := m.readAheadNames[:0]
	for i := range lanes {
		if m.repos.peek([]byte(lanes[i].Repo)) == nil {
			names = append(names, lanes[i].Repo)
		}
	}
	names = names[:min(len(names), m.repos.maxRepos/readAheadDivisor, m.repos.maxBytes/readAheadDivisor/(repoCost+laneCost))]
	slices.SortFunc(names, cmp.Compare) // about the order of their keys
	defer func() {
		m.repos.trim()
		clear(names)
		m.readAheadNames = names[:0]
	}()
	defer m.useNearReader()()
	for _, load := range [...]func(*repo) error{ // a table at a time, as it lies
		func(*repo) error { return nil },
		func(r *repo) error { _, err := m.loadLane(g, r); return err },
		func(r *repo) error { return m.cacheNextRun(g, r) },
	} {
		for _, name := range names {
			r, err := m.loadRepo([]byte(name))
			if err == nil {
				err = load(r)
			}
			if err != nil {
				return
			}
		}
	}
}

// useNearReader has all reads go through one cursor, where the state has such, until done is called.
func (m *Machine) useNearReader() (done func()) {
	base, ok := m.state.(NearReader)
	if !ok {
		return func() {}
	}
	near, end := base.Near()
	m.state = near
	return func() {
		end()
		m.state = base
	}
}

// cacheNextRun has the lane's window hold the packets that would be granted next.
func (m *Machine) cacheNextRun(g *group, r *repo) error {
	l, err := m.loadLane(g, r)
	if err != nil || l.token != 0 || l.isHalted() {
		return err
	}
	order, _ := l.rankOrder(r, false)
	for _, rank := range order {
		if hasWaiting(r, l, rank) {
			l.cachesRuns = true
			w := m.iterateRuns(r, l, rank, l.cursors[rank]+1)
			_, err = w.next()
			return err
		}
	}
	return nil
}

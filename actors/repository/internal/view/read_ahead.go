package view

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// readAheadDivisor limits ReadAhead to a quarter of the repository cache.
const readAheadDivisor = 4

// ReadAhead caches the records that the next grants of these lanes will read: the repositories, the
// lanes and their first runs. Lanes that have waited long are not cached, and a separate lookup of
// each record would search the whole state. ReadAhead decides nothing and writes nothing. It
// ignores read errors: the call that needs the record reports them.
func (m *View) ReadAhead(id record.GroupID, lanes []LaneEvent) {
	g := m.state.Group(id)
	if _, near := m.state.Reader.(state.NearReader); g == nil || !near {
		return
	}
	names := m.state.ReadAheadNames[:0]
	for i := range lanes {
		if m.state.Repos.Peek([]byte(lanes[i].Repo)) == nil {
			names = append(names, lanes[i].Repo)
		}
	}
	names = names[:min(len(names), m.state.Repos.MaxRepos/readAheadDivisor, m.state.Repos.MaxBytes/readAheadDivisor/(state.RepoCost+state.LaneCost))]
	slices.SortFunc(names, cmp.Compare) // approximately the order of their keys
	defer func() {
		m.state.Repos.Trim()
		clear(names)
		m.state.ReadAheadNames = names[:0]
	}()
	defer m.state.UseNearReader()()
	for _, load := range [...]func(*state.Repo) error{ // one table after the other, in key order
		func(*state.Repo) error { return nil },
		func(r *state.Repo) error { _, err := m.state.LoadLane(g, r); return err },
		func(r *state.Repo) error { return m.cacheNextRun(g, r) },
	} {
		for _, name := range names {
			r, err := m.state.LoadRepo([]byte(name))
			if err == nil {
				err = load(r)
			}
			if err != nil {
				return
			}
		}
	}
}

// cacheNextRun loads the packets of the lane's next grant into its run cache.
func (m *View) cacheNextRun(g *state.Group, r *state.Repo) error {
	l, err := m.state.LoadLane(g, r)
	if err != nil || l.Token != 0 || l.IsHalted() || l.ByKind {
		return err
	}
	order, _ := l.PriorityOrder(r, false)
	for _, priority := range order {
		if state.HasWaiting(r, l, priority) {
			l.CachesRuns = true
			w := m.state.IterateRuns(r, l, priority, l.Cursors[priority]+1)
			_, err = w.Next()
			return err
		}
	}
	return nil
}

package repository

import (
	"bytes"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// applyBackfill indexes a group's lanes in repositories that got packets before the group was
// created, or while it was dormant.
func (m *Machine) applyBackfill(body []byte) error {
	d := decode.New(body)
	gid, limit := GroupID(d.Uvarint()), readLimit(&d)
	if d.Err() != nil {
		return fmt.Errorf("decode backfill: %w", d.Err())
	}
	g := m.state.Group(gid)
	if g == nil || g.Backfill == nil {
		return nil
	}
	// The scan below must see the repositories that this entry has changed so far.
	if err := m.storeTouched(); err != nil {
		return err
	}
	n, err := m.continueStartCount(g, limit) // finish the repository in which the last command stopped
	if err != nil {
		return err
	}
	room := max(limit-n, 0)
	names, err := m.repoNames(g.Namespace.Cfg.ID, g.Backfill, room)
	if err != nil {
		return err
	}
	for i := 0; i < len(names) && n < limit; i++ {
		k, err := m.backfillRepo(g, names[i], limit-n)
		if err != nil {
			return err
		}
		n += max(k, 1)
	}
	m.eff.Results.WorkDone += n
	if len(names) < room && n < limit {
		g.Backfill = nil
	}
	m.touchGroup(g)
	return nil
}

// repoNames returns at most limit of a namespace's repository names above after, escaped as in keys.
func (m *Machine) repoNames(id namespace.ID, after []byte, limit int) ([][]byte, error) {
	prefix := bytes.Clone(m.state.Keys.Table(record.TableRepo))
	lower := record.AppendEscapedPrefix(bytes.Clone(prefix), id)
	upper := storage.PrefixEnd(lower)
	if id == namespace.Default && len(m.state.Namespaces.All) > 0 {
		upper = append(bytes.Clone(prefix), 0xff) // where the other namespaces start
	}
	if len(after) > 0 {
		lower = append(append(bytes.Clone(prefix), after...), 0) // exclude after itself
	}
	var names [][]byte
	err := state.ScanChecked(m.state.Scan, lower, upper, func(k, _ []byte) (bool, error) {
		if len(names) == limit {
			return false, nil
		}
		if _, rest, ok := record.SplitRepo(k[len(prefix):]); !ok || len(rest) > 0 {
			return false, state.Corrupt(k, "repository key")
		}
		names = append(names, bytes.Clone(k[len(prefix):]))
		return true, nil
	})
	return names, err
}

// backfillRepo indexes the group's lane of one repository, and counts about limit of its packets.
func (m *Machine) backfillRepo(g *state.Group, escaped []byte, limit int) (counted int, err error) {
	g.Backfill = append(g.Backfill[:0], escaped...)
	g.StartCount.Priority, g.StartCount.Seq = 0, 0
	name, _, _ := record.SplitRepo(escaped)
	r, err := m.state.LoadRepo(name)
	if err != nil || r.RetainedPackets() == 0 {
		return 0, err
	}
	l, err := m.state.LoadLane(g, r)
	if err != nil {
		return 0, err
	}
	m.touchLane(g, r, l)
	return m.continueStartCount(g, limit)
}

// continueStartCount counts about limit more waiting packets in the backfill's current repository.
// Only StartTime groups need this: the others know their count from the start.
func (m *Machine) continueStartCount(g *state.Group, limit int) (n int, err error) {
	if g.Cfg.Start != StartTime || len(g.Backfill) == 0 || g.StartCount.Until == 0 {
		return 0, nil
	}
	name, _, _ := record.SplitRepo(g.Backfill)
	r, l, err := m.state.LoadRepoLane(g, name)
	if err != nil {
		return 0, err
	}
	for c := &g.StartCount; c.Priority < Priorities; c.Priority, c.Seq = c.Priority+1, 0 {
		k, finished, err := m.countPriority(g, r, l, limit-n)
		if n += k; err != nil || !finished {
			return n, err
		}
	}
	return n, nil
}

func (m *Machine) countPriority(g *state.Group, r *state.Repo, l *state.Lane, limit int) (n int, finished bool, err error) {
	c := &g.StartCount
	s := &r.Priorities[c.Priority]
	if s.Count == 0 {
		return 0, true, nil
	}
	after := max(c.Seq, l.Cursors[c.Priority], s.First-1)
	if l.Gaps[c.Priority] > 0 {
		list, err := m.state.ListOutsideGaps(g, r, l, c.Priority, after, s.Last, max(limit, 1))
		for ; n < len(list) && list[n].Ref.Index <= c.Until; n++ {
			c.Seq = list[n].Info.Seq
		}
		m.addWaiting(g, c.Priority, uint64(n))
		return n, n < max(limit, 1), err
	}
	for w := m.state.IterateRuns(r, nil, c.Priority, after+1); ; {
		x, err := w.Next()
		if err != nil || x == nil || x.Index > c.Until {
			return n, true, err
		}
		k := len(x.Packets) - x.IndexAbove(after)
		m.addWaiting(g, c.Priority, uint64(k))
		n += k
		if after, c.Seq = x.Last(), x.Last(); n >= limit {
			return n, false, nil
		}
	}
}

// reindexLanes starts to rebuild a group's ready index in the background. Call it after changing a setting that affects readiness.
func (m *Machine) reindexLanes(g *state.Group) {
	switch {
	case g.IsDormant():
	case g.Backfill != nil && g.StartCount.Until != 0: // a backfill that counts packets cannot restart, so let a walk index the lanes
		m.queueCompare(g, TenantScope{})
	default: // Start at a name that sorts before all of the namespace's repositories. An empty name would mark the group as dormant.
		g.Backfill, g.StartCount = append(record.AppendEscapedPrefix(nil, g.Namespace.Cfg.ID), 0), record.StartCount{}
	}
}

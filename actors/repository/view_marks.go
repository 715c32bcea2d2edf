package repository

import (
	"bytes"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// skips reports whether a seek or purge removes a waiting packet from its group. For a packet that was redriven in
// place, the time of the redrive counts as the arrival time.
func (m *View) skips(x *Mark, l *lane, priority Priority, p *record.Packet) bool {
	atMs, redriven := l.redrivenInPlaceAt(priority, p.Info.Seq)
	if !m.levelInstantMarks() || !redriven {
		return x.Passes(p)
	}
	return x.Passes(&record.Packet{RedriveOf: p.Info.Seq, AcceptedMs: atMs})
}

// afterMarks reports whether a stored packet will wait in a lane after all pending walks. The argument waits says
// whether the packet waits now. If a mark removes the packet from the group, the result skipped gives the cause.
//
// If in doubt, it reports that the packet waits: it assumes that a seek takes every kind, and that every packet is still stored.
func (m *View) afterMarks(g *group, r *repo, l *lane, priority Priority, p *record.Packet, waits bool) (willWait bool, skipped SkipCause) {
	marks := g.marksFor(r.id)
	for i := range marks {
		switch x := &marks[i]; {
		case waits && m.skips(x, l, priority, p):
			waits, skipped = false, skipCauseOf(x.Kind)
		case x.Kind == MarkSeek && p.RedriveOf == 0 && p.AcceptedMs >= x.AtMs:
			waits, skipped = true, 0
		}
	}
	return waits, skipped
}

// passesHead reports whether a mark's walk moves the cursor of a priority forward. If the head was redriven in
// place after the mark's time, the cursor moves only if the mark skips the packets behind the head.
func (m *View) passesHead(x *Mark, g *group, r *repo, l *lane, priority Priority) (bool, error) {
	if !hasWaiting(r, l, priority) {
		return false, nil
	}
	head, err := m.nextWaiting(g, r, l, priority, l.Cursors[priority])
	if err == nil && head.Info.Seq != 0 && x.Passes(&head) && !m.skips(x, l, priority, &head) {
		head, err = m.nextWaiting(g, r, l, priority, head.Info.Seq)
	}
	return err == nil && head.Info.Seq != 0 && x.Passes(&head), err
}

// restartedBy returns the kind of the first pending mark that restarts a priority of a lane, or 0. A seek
// restarts every lane, because it either skips a packet or delivers it anew.
func (m *View) restartedBy(g *group, r *repo, l *lane, priority Priority) (MarkKind, error) {
	marks := g.marksFor(r.id)
	for i := 0; i < len(marks) && m.levelInstantMarks(); i++ {
		if marks[i].Kind == MarkSeek {
			return MarkSeek, nil
		}
		if moves, err := m.passesHead(&marks[i], g, r, l, priority); moves || err != nil {
			return MarkPurge, err
		}
	}
	return 0, nil
}

func (m *View) seekEndsParking(g *group, r *repo) bool {
	return m.levelInstantMarks() && g.heldFromMs(r.id) != notHeld
}

// waitsAfterMarks combines the results of afterMarks for a published packet over all groups of its repository.
// Both results are false if no mark is pending.
func (m *View) waitsAfterMarks(r *repo, priority Priority, p *record.Packet) (waits, skipped bool, err error) {
	walking := m.namespaceOf(r).selection.walking
	if !m.levelInstantMarks() || len(walking) == 0 {
		return false, false, nil
	}
	for _, g := range slices.Concat(m.groupsOf(r), walking) {
		if !g.takesRepo(r.id) {
			continue
		}
		l, waits, err := m.loadLaneAndWaits(g, r, priority, p.Info.Seq)
		if err != nil {
			return false, false, err
		}
		waits, cause := m.afterMarks(g, r, l, priority, p, waits)
		if waits {
			return true, false, nil
		}
		skipped = skipped || cause != 0
	}
	return false, skipped, nil
}

// seekFloor returns a cursor above which are exactly the stored packets that a seek delivers.
func (m *View) seekFloor(r *repo, priority Priority, x *Mark) (Seq, error) {
	switch s := &r.Priorities[priority]; {
	case s.Count == 0:
		return math.MaxUint64, nil
	case x.AtMs == 0:
		return s.First - 1, nil
	}
	return m.cursorBeforeTime(r, priority, x.AtMs)
}

// listNewest returns the last stored packets of a priority in (low, high], in order: at most limit,
// and none only if there are none. Runs can be read only forwards, and sequences may have large gaps,
// so it bisects until the range holds at most limit sequences.
func (m *View) listNewest(r *repo, priority Priority, low, high Seq, limit int) ([]record.Packet, error) {
	high = min(high, r.Priorities[priority].Last)
	for at := high - min(high, Seq(limit)); low < high && high-low > Seq(limit); at = low + (high-low)/2 {
		x, err := m.probeRun(r, priority, at+1)
		switch {
		case err != nil:
			return nil, err
		case x != nil && x.Packets[x.IndexAbove(at)].Seq <= high:
			low = at
		default:
			high = at
		}
	}
	return m.listStored(r, priority, low, high, limit)
}

// reposToWalk returns the next limit repositories that the group's walk has not finished, or fewer at
// its end.
func (m *View) reposToWalk(g *group, limit int) (names []string, err error) {
	table := cloneKey(m.keys.Table(record.TableRepo))
	next := table
	if w := g.Walk; w.At != "" {
		if next = cloneKey(m.keys.Repo(w.At)); w.Priority == Priorities {
			next = append(next, 0)
		}
	}
	for _, lower := range g.repoPrefixes(table) {
		upper := storage.PrefixEnd(lower)
		if len(lower) == len(table) {
			upper = append(cloneKey(table), 0xff) // the other namespaces follow
		}
		if bytes.Compare(lower, next) > 0 {
			next = lower
		}
		if bytes.Compare(next, upper) >= 0 {
			continue
		}
		err = scanChecked(m.scan, next, upper, func(k, _ []byte) (bool, error) {
			name, rest, ok := record.SplitRepo(k[len(table):])
			if !ok || len(rest) > 0 {
				return false, corrupt(k, "repository key")
			}
			names = append(names, string(name))
			return len(names) < limit, nil
		})
		if next = upper; err != nil || len(names) == limit {
			break
		}
	}
	return names, err
}

// repoPrefixes returns sorted prefixes of keys that cover all repositories that the group takes.
func (g *group) repoPrefixes(table []byte) (list [][]byte) {
	id := namespace.Of(g.Cfg.Name)
	add := func(p record.Pattern) {
		key := record.AppendRepo(cloneKey(table), id.Qualify(p.Name))
		if p.Prefix {
			key = key[:len(key)-2] // the terminator
		}
		list = append(list, key)
	}
	for _, text := range g.Cfg.Filter.Repos {
		if p, _ := record.ParsePattern(text); !p.Excludes {
			if add(p); !p.Prefix {
				add(record.Pattern{Name: p.Name + wire.UnorderedMarker, Prefix: true})
			}
		}
	}
	if len(list) == 0 {
		add(record.Pattern{Prefix: true})
	}
	slices.SortFunc(list, bytes.Compare)
	return list
}

package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// updateRepo updates the spill records and the counts of waiting packets for a changed repository.
func (c *catchUp) updateRepo(name string) error {
	was, err := c.loadRepo(c.earlier, name)
	is, laterErr := c.loadRepo(c.later.State, name)
	changed := c.repos[name]
	if err := cmp.Or(err, laterErr, addInlineRanges(changed, was), addInlineRanges(changed, is)); err != nil {
		return err
	}
	for p := range Priority(Priorities) {
		if a, b := was.Priorities[p], is.Priorities[p]; a.Count > 0 && b.Count > 0 { // a run's first packets go without a write to the run
			changed[p] = append(changed[p], seqRange{min(a.First, b.First) - 1, max(a.First, b.First) - 1})
		}
		changed[p] = mergeRanges(changed[p])
		if err := c.updateSpills(was, is, p, changed[p]); err != nil {
			return err
		}
	}
	if c.halfOf([]byte(name)) != upperHalf {
		return nil
	}
	for id := range c.upper.namespace(namespace.Of(name)).groupsWithLanes { // the order does not affect the sums
		if err := c.updateWaiting(id, was, is, changed); err != nil {
			return err
		}
	}
	return nil
}

func addInlineRanges(ranges *[Priorities][]seqRange, r *splitRepo) error {
	err := r.Inline.Each(func(x *record.InlineRun) bool {
		if x.Priority < Priorities {
			ranges[x.Priority] = append(ranges[x.Priority], seqRange{x.Seq - 1, x.Seq})
		}
		return true
	})
	return state.CorruptIf(r.keys.Repo(r.name), err)
}

// listSpills returns the spill records of the runs that overlap the ranges, in key order.
func (c *catchUp) listSpills(r *splitRepo, p Priority, ranges []seqRange) ([]plannedSpill, error) {
	var list payloadList
	for _, in := range ranges {
		if err := r.eachRun(p, in, func(run *record.Run) { c.planRun(r, p, run, list.add) }); err != nil {
			return nil, err
		}
	}
	list.sort()
	return list.spills, nil
}

func (c *catchUp) updateSpills(was, is *splitRepo, p Priority, changed []seqRange) error {
	old, err := c.listSpills(was, p, changed)
	wanted, laterErr := c.listSpills(is, p, changed)
	for err = cmp.Or(err, laterErr); err == nil && len(old)+len(wanted) > 0; {
		switch {
		case len(wanted) == 0 || len(old) > 0 && old[0].compare(wanted[0].spillID) < 0:
			err, old = c.deleteSpill(old[0]), old[1:]
		case len(old) == 0 || old[0].spillID != wanted[0].spillID:
			err, wanted = c.addSpill(wanted[0]), wanted[1:]
		default:
			if !slices.Equal(old[0].payloads, wanted[0].payloads) {
				err = c.addSpill(wanted[0])
			}
			old, wanted = old[1:], wanted[1:]
		}
	}
	return err
}

func (c *catchUp) updateWaiting(id GroupID, was, is *splitRepo, changed *[Priorities][]seqRange) error {
	counts := c.upper.group(id)
	former, groupChanged := c.formerGroups[id]
	if !groupChanged {
		former = counts.group
	}
	if former == nil {
		return nil
	}
	earlier, err := was.loadLane(former)
	later, laterErr := is.loadLane(counts.group)
	if err = cmp.Or(err, laterErr); err != nil {
		return err
	}
	for p := range Priority(Priorities) {
		ranges := []seqRange{allSeqs()}
		if q := (laneQueue{id, is.name, p}); !c.recounted[q] {
			ranges = mergeRanges(append(rangesBetween(append(c.edges[q], earlier.Cursors[p], later.Cursors[p])), changed[p]...))
		}
		minus, err := earlier.waiting(p, ranges)
		plus, laterErr := later.waiting(p, ranges)
		if err = cmp.Or(err, laterErr); err != nil {
			return err
		}
		counts.waiting[p] += plus - minus
	}
	return nil
}

// rangesBetween returns the sequences that a lane skips in only one of two states. Each cursor and each bound of a gap
// switches between skipping and not skipping, so these sequences lie between every other pair of edges.
func rangesBetween(edges []Seq) (ranges []seqRange) {
	slices.Sort(edges)
	for pair := range slices.Chunk(edges, 2) {
		ranges = append(ranges, seqRange{pair[0], pair[1]})
	}
	return ranges
}

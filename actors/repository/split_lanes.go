package repository

import (
	"cmp"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// No record says how many packets wait in one lane, so a split must count them. A repository may have a million packets, so a
// catch-up counts only within the ranges of sequences that have changed, once in the old state and once in the new one.

// seqRange is the sequences in (after, through].
type seqRange struct{ after, through Seq }

func allSeqs() seqRange { return seqRange{0, math.MaxUint64} }

func (x seqRange) within(y seqRange) seqRange {
	return seqRange{max(x.after, y.after), min(x.through, y.through)}
}

func (x seqRange) isEmpty() bool { return x.after >= x.through }

// mergeRanges returns the union of a list as sorted ranges that do not touch. It reuses the list.
func mergeRanges(list []seqRange) []seqRange {
	slices.SortFunc(list, func(a, b seqRange) int { return cmp.Compare(a.after, b.after) })
	merged := list[:0]
	for _, x := range list {
		if n := len(merged); n > 0 && x.after <= merged[n-1].through {
			merged[n-1].through = max(merged[n-1].through, x.through)
		} else if !x.isEmpty() {
			merged = append(merged, x)
		}
	}
	return merged
}

// splitRepo is a repository in one state of the parent. It is empty if it has no record.
type splitRepo struct {
	record.Repo
	name   string
	parent Reader
	keys   *record.Keys
}

func (h *Halves) loadRepo(parent Reader, name string) (*splitRepo, error) {
	r := &splitRepo{name: name, parent: parent, keys: &h.keys}
	_, err := lookUp(parent, h.keys.Repo(name), r.Decode)
	return r, err
}

// eachRun visits the runs of a priority that overlap a range.
func (r *splitRepo) eachRun(p Priority, in seqRange, visit func(*record.Run)) error {
	if in.through = min(in.through, r.Priorities[p].Last); in.isEmpty() || r.Priorities[p].Count == 0 {
		return nil
	}
	var run record.Run
	err := r.Inline.Each(func(x *record.InlineRun) bool {
		if x.Priority == p && x.Seq > in.after && x.Seq <= in.through {
			x.CopyTo(&run)
			visit(&run)
		}
		return true
	})
	if err != nil || r.AllInline() {
		return state.CorruptIf(r.keys.Repo(r.name), err)
	}
	lower := state.CloneKey(r.keys.Run(r.name, p, in.after+1))
	return state.ScanChecked(r.parent.Scan, lower, keyAfter(r.keys.Run(r.name, p, r.Priorities[p].Last)), func(k, v []byte) (bool, error) {
		if err := run.Decode(v); err != nil || run.First() > in.through {
			return false, state.CorruptIf(k, err)
		}
		visit(&run)
		return run.Last() < in.through, nil
	})
}

// splitLane is a lane in one state of the parent.
type splitLane struct {
	record.Lane
	stored bool
	repo   *splitRepo
	group  *state.Group
}

// startsWithAll reports whether all retained packets wait in a lane without a record. In any other group, such a lane has
// no packet that the group has counted.
func startsWithAll(g *state.Group) bool { return g.Cfg.Start == StartEarliest && !g.IsFiltered() }

// isCounting reports whether a backfill is still counting the packets from before the group's creation.
func isCounting(g *state.Group) bool { return g.Backfill != nil && g.StartCount.Until != 0 }

func (r *splitRepo) loadLane(g *state.Group) (l *splitLane, err error) {
	l = &splitLane{repo: r, group: g}
	if l.stored, err = lookUp(r.parent, r.keys.Lane(g.Cfg.ID, r.name), l.Decode); !l.stored && !startsWithAll(g) {
		for p := range l.Cursors {
			l.Cursors[p] = math.MaxUint64
		}
	}
	return l, err
}

// waiting returns how many more packets wait than would in a lane without a record. The number may be negative, and then
// wraps around. So only stored lanes contribute, and a new group needs no pass over all repositories. Packets that wait
// because of the cursor are counted only within the given ranges.
func (l *splitLane) waiting(p Priority, ranges []seqRange) (n uint64, err error) {
	if n = l.Redriven[p]; !l.stored || l.group.ByKind() {
		return n + l.Taken[p], nil
	}
	count := func(in seqRange, factor uint64) error {
		k, err := l.countPackets(p, in)
		n += factor * k
		return err
	}
	for _, in := range ranges {
		if startsWithAll(l.group) {
			err = count(in.within(seqRange{0, l.Cursors[p]}), removed)
		} else {
			err = count(in.within(seqRange{l.Cursors[p], math.MaxUint64}), added)
		}
		if err = cmp.Or(err, l.eachGap(p, in, func(gap seqRange) error { return count(gap.within(in), removed) })); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// eachGap visits the gaps that overlap a range.
func (l *splitLane) eachGap(p Priority, in seqRange, visit func(seqRange) error) error {
	if l.Gaps[p] == 0 {
		return nil
	}
	r, id := l.repo, l.group.Cfg.ID
	lower := state.CloneKey(r.keys.Gap(id, r.name, p, max(in.after+1, l.GapFloors[p])))
	return state.ScanChecked(r.parent.Scan, lower, keyAfter(r.keys.Gap(id, r.name, p, math.MaxUint64)), func(k, v []byte) (bool, error) {
		gap, err := decodeGapRange(k, v)
		if err != nil || gap.after >= in.through {
			return false, err
		}
		return true, visit(gap)
	})
}

func decodeGapRange(key, value []byte) (seqRange, error) {
	gap := record.Gap{Last: record.LastSeqOf(key)}
	err := gap.Decode(value)
	return seqRange{gap.First - 1, gap.Last}, state.CorruptIf(key, err)
}

// countPackets returns the retained packets in a range, except those that the group's backfill has still to count.
func (l *splitLane) countPackets(p Priority, in seqRange) (n uint64, err error) {
	s, counting := &l.repo.Priorities[p], isCounting(l.group)
	retained := seqRange{s.First - 1, s.Last}
	if in = in.within(retained); in == retained && !counting {
		return s.Count, nil
	}
	err = l.repo.eachRun(p, in, func(run *record.Run) {
		for _, it := range run.Packets[run.IndexAbove(in.after):run.IndexAbove(in.through)] {
			if !counting || l.group.HasCounted(l.repo.name, p, it.Seq, run.Index) {
				n++
			}
		}
	})
	return n, err
}

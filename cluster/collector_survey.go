package cluster

import (
	"math"
	"slices"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/space"
)

const (
	// sampledEntries is how many entries of a file are examined to estimate its live bytes.
	sampledEntries = 8
	// surveysPerPass limits the files that one pass examines, so that a large backlog does not keep the node busy.
	// The oldest files do not count while they turn out to be due, because workers usually settle those first.
	surveysPerPass = 32
	// A file is sparse if at most this share of it is live. Copying it then frees at least as much as it writes.
	sparseShare = 0.5
	// scarceSparseShare applies instead if the free space is less than a quarter of the size of all detached files.
	scarceSparseShare = 0.75
	// starvedSparseShare applies if a snapshot does not fit. An earlier snapshot may have replaced one partition's entries, and
	// these are only a small part of each file.
	starvedSparseShare = 0.95
)

// fileSurvey decides which files the collector empties. A settled file is emptied at once. A sparse file is emptied only
// when workers are not about to settle the rest of it, because copying is a second write and delays receipts.
type fileSurvey struct {
	estimates map[storage.SegmentNumber]*fileEstimate
	resumeAt  storage.SegmentNumber // where the previous pass reached surveysPerPass, or 0

	// These fields describe the current pass.
	surveys   int
	atOldest  bool    // all files so far were due
	copyShare float64 // a file with a greater live share is not copied
}

// fileEstimate is what the last survey of a file has found.
type fileEstimate struct {
	live    int64  // bytes
	entries uint64 // the number of detached entries in the file
	stale   bool   // the file may have fewer live bytes now
}

// begin starts a pass over the segments.
func (v *fileSurvey) begin(e *Engine, segments []raftlog.DetachedSegment, ranges fileRanges, roomWanted bool) {
	if v.surveys < surveysPerPass {
		v.resumeAt = 0
	}
	v.surveys, v.atOldest = 0, true
	v.markStale(segments, ranges)
	var total int64
	for _, s := range segments {
		total += s.Bytes
	}
	switch {
	case roomWanted:
		v.copyShare = starvedSparseShare
	case e.room(space.Copy) < total/4:
		v.copyShare = scarceSparseShare
	case e.truncator.timed.draining.Load():
		v.copyShare = 0
	default:
		v.copyShare = sparseShare
	}
}

// markStale marks the estimates of the files that have changed, and forgets those of freed files.
func (v *fileSurvey) markStale(segments []raftlog.DetachedSegment, ranges fileRanges) {
	type indexRange struct{ first, last uint64 }
	released := map[*raftGroup]indexRange{}
	before := v.estimates
	v.estimates = make(map[storage.SegmentNumber]*fileEstimate, len(segments))
	for _, s := range segments {
		f, entries := before[s.Number], uint64(0)
		if f == nil {
			f = &fileEstimate{live: math.MaxInt64}
		}
		for _, x := range ranges[s.Number] {
			r, known := released[x.group]
			if !known {
				r.first, r.last = x.group.sm.(Detacher).TakeReleased()
				released[x.group] = r
			}
			f.stale = f.stale || r.first <= x.Last && x.First <= r.last
			entries += x.Last - x.First + 1
		}
		f.stale, f.entries = f.stale || entries != f.entries, entries
		v.estimates[s.Number] = f
	}
}

// examine reports whether a file is due to be emptied for its space, and about how many bytes that would copy. Call it for each file
// of the pass, oldest first.
func (v *fileSurvey) examine(s raftlog.DetachedSegment, ranges []groupRange) (live int64, due bool) {
	if len(ranges) == 0 {
		return 0, true
	}
	f := v.estimates[s.Number]
	before, inTurn := f.live, s.Number >= v.resumeAt && v.surveys < surveysPerPass
	surveyed := f.stale && (v.atOldest || inTurn || s.BlocksScrub)
	if surveyed {
		f.live, f.stale = estimateLiveBytes(ranges), false
	}
	steady := !f.stale && f.live >= before-before/8
	due = f.live == 0 || steady && float64(f.live) <= v.copyShare*float64(s.Bytes)
	if v.atOldest = v.atOldest && due; surveyed && inTurn && !v.atOldest {
		v.surveys, v.resumeAt = v.surveys+1, s.Number+1
	}
	return f.live, due
}

// estimateLiveBytes estimates how many bytes of the ranges' entries are still needed. It samples entries at equal
// distances in bytes, because their sizes differ greatly. After an error it returns 0: the spill that follows runs in
// the apply loop, and can tell damage from a state that is being replaced.
func estimateLiveBytes(ranges []groupRange) int64 {
	type entry struct {
		sm    Detacher
		index uint64
		size  int64
		end   int64 // the size of this entry and of all before it
	}
	var entries []entry
	var total int64
	for _, x := range ranges {
		sm := x.group.sm.(Detacher)
		sizes, err := sm.DetachedSizes(x.DetachedRange)
		if err != nil {
			return 0
		}
		for i, size := range sizes {
			total += int64(size)
			entries = append(entries, entry{sm, x.First + uint64(i), int64(size), total})
		}
	}
	var live int64
	for i := int64(0); i < sampledEntries && total > 0; i++ {
		at := total * (2*i + 1) / (2 * sampledEntries)
		e, needed := entries[slices.IndexFunc(entries, func(e entry) bool { return e.end > at })], int64(0)
		if catchPanic(func() error {
			_, err := e.sm.PlanDetachedSpill(e.index, e.index, math.MaxInt, func(_ uint64, from, to int) { needed += int64(to - from) })
			return err
		}) != nil {
			return 0
		}
		live += total * min(needed, e.size) / e.size / sampledEntries
	}
	return live
}

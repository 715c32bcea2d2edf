package state

import (
	"sort"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// RunCache holds the next runs of one lane and priority. It contains every retained run whose last sequence is in
// [From, To]. If Complete is set, the range has no upper bound. Newly published runs are added to a complete cache,
// so workers that keep up cause no state reads. The cache only mirrors the state, and may be dropped between any two
// iterations.
type RunCache struct {
	Runs     []record.Run
	From, To record.Seq
	Complete bool
	Packets  int // total of all runs
}

const (
	PacketsPerScan   = 64  // a scan stops once it has read this many
	maxCachedPackets = 256 // a cache with this many takes no more runs
	CachedPacketCost = 48  // bytes of memory per packet, including its share of the run
)

func (w *RunCache) Reset(from record.Seq) {
	*w = RunCache{Runs: w.Runs[:0], From: from, To: from - 1}
}

// covers reports whether an iteration from a sequence can use the cache: it starts inside the
// cached range or directly after it.
func (w *RunCache) covers(from record.Seq) bool {
	return from >= w.From && (w.Complete || from <= w.To+1)
}

// grow appends one run and returns it. It reuses the memory of an earlier run if possible.
func (w *RunCache) grow() *record.Run {
	if len(w.Runs) < cap(w.Runs) {
		w.Runs = w.Runs[:len(w.Runs)+1]
	} else {
		w.Runs = append(w.Runs, record.Run{})
	}
	return &w.Runs[len(w.Runs)-1]
}

// Trim drops the runs that end at or below a cursor.
func (w *RunCache) Trim(cursor record.Seq) {
	for len(w.Runs) > 0 && w.Runs[0].Last() <= cursor {
		w.Packets -= len(w.Runs[0].Packets)
		w.Runs[0] = record.Run{} // another cache may share its packets, so they must not be reused
		w.Runs = w.Runs[1:]
	}
	w.From = max(w.From, cursor+1)
	w.To = max(w.To, cursor)
}

// AddPublished appends a newly published run if the cache is complete. A full cache becomes
// incomplete instead.
func (w *RunCache) AddPublished(x record.Run) {
	if !w.Complete {
		return
	}
	if w.Packets >= maxCachedPackets {
		w.Complete, w.To = false, x.First()-1
		return
	}
	w.Runs = append(w.Runs, x)
	w.Packets += len(x.Packets)
}

// search returns the index of the run that holds from, or else of the next run.
func (w *RunCache) search(from record.Seq) int {
	return sort.Search(len(w.Runs), func(i int) bool { return w.Runs[i].Last() >= from })
}

// AddInline caches a priority's packets above w.To that are described in the repository's own record.
func (w *RunCache) AddInline(l *record.InlineRuns, priority record.Priority) error {
	before := *w
	err := l.Each(func(x *record.InlineRun) bool {
		if x.Priority == priority && x.Seq > w.To {
			x.CopyTo(w.grow())
			w.To = x.Seq
			w.Packets++
		}
		return true
	})
	if err != nil {
		*w = before // leave the cache unchanged
	}
	return err
}

// PacketsPerRecord compares two costs: decoding this many packets of a run takes about as long as reading one record.
const PacketsPerRecord = 32

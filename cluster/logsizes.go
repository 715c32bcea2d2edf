package cluster

import "sync"

// logSizes measures the applied part of a group's log, so that the truncator can
// say which index leaves how many bytes. It keeps marks some distance apart
// instead of a size for each entry.
type logSizes struct {
	mu             sync.Mutex
	markSpacing    int64
	total          int64 // payload bytes of all entries ever counted
	truncatedBytes int64 // those that were truncated
	requested      uint64
	marks          []sizeMark
}

// sizeMark says that the entries up to index hold bytes, counted like total.
type sizeMark struct {
	index uint64
	bytes int64
}

// init begins with what is on disk from first to applied. The sizes in between
// are not known: the marks assume that all entries are alike. Entries behind
// applied are counted here and again when they are applied. Both only shift the
// first truncations a little.
func (x *logSizes) init(first, applied uint64, bytes, step int64) {
	x.markSpacing, x.total = step, bytes
	if applied < first || bytes == 0 {
		return
	}
	n := applied - first + 1
	parts := min(n, max(1, uint64(bytes/step)))
	for k := uint64(1); k <= parts; k++ {
		x.marks = append(x.marks, sizeMark{first + n*k/parts - 1, bytes * int64(k) / int64(parts)})
	}
}

// add counts an applied entry and says whether it made a mark.
func (x *logSizes) add(index uint64, bytes int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.total += int64(bytes)
	last := x.truncatedBytes
	if n := len(x.marks); n > 0 {
		last = x.marks[n-1].bytes
	}
	if x.total-last < x.markSpacing {
		return false
	}
	x.marks = append(x.marks, sizeMark{index, x.total})
	return true
}

// retained returns the bytes that are not truncated.
func (x *logSizes) retained() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.total - x.truncatedBytes
}

// truncationTarget returns the highest mark that leaves at least keep bytes, or lies below an
// index, or 0: one that is at most atOnce bytes from what was asked for before, if
// there is one. An index that is asked for is returned no more: what could not be
// truncated is tried again when the log has grown.
func (x *logSizes) truncationTarget(keep int64, below uint64, maxSpill int64) (index uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	begin := x.truncatedBytes
	for _, m := range x.marks {
		switch {
		case m.index <= x.requested:
			begin = m.bytes
		case x.total-m.bytes < keep && m.index >= below, index > 0 && m.bytes-begin > maxSpill:
			return index
		default:
			index = m.index
		}
	}
	return index
}

// indexLeaving returns the highest mark that leaves at least keep bytes, or 0.
func (x *logSizes) indexLeaving(keep int64) uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := len(x.marks) - 1; i >= 0; i-- {
		if m := x.marks[i]; x.total-m.bytes >= keep {
			return m.index
		}
	}
	return 0
}

// floor returns the index below which nothing is kept for those who lack it: 0
// as long as not more than hold is retained, else what leaves half of that, so
// that not every entry moves it.
func (x *logSizes) floor(hold int64) uint64 {
	if x.retained() <= hold {
		return 0
	}
	return x.indexLeaving(hold / 2)
}

// totalBytes returns the bytes ever counted.
func (x *logSizes) totalBytes() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.total
}

// markRequested notes that a truncation up to index is under way.
func (x *logSizes) markRequested(index uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.requested = max(x.requested, index)
}

// reset forgets all that was counted: the log begins anew.
func (x *logSizes) reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.truncatedBytes, x.marks = x.total, x.marks[:0]
}

// markTruncated notes that the log was truncated up to index.
func (x *logSizes) markTruncated(index uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := 0
	for n < len(x.marks) && x.marks[n].index <= index {
		x.truncatedBytes = x.marks[n].bytes
		n++
	}
	x.marks = append(x.marks[:0], x.marks[n:]...)
}

package cluster

import "sync"

// logSizes tracks the size of the applied part of a group's log, so that the truncator can find the
// index that leaves a given number of bytes. It keeps one mark per markSpacing bytes instead of a
// size for each entry.
type logSizes struct {
	mu             sync.Mutex
	markSpacing    int64
	total          int64 // payload bytes of all entries ever added
	truncatedBytes int64 // the part of total that was truncated
	requested      uint64
	marks          []sizeMark
}

// sizeMark records the value of total after the entry at index.
type sizeMark struct {
	index uint64
	bytes int64
}

// init counts the entries from first to applied that are on disk at startup. Their individual sizes
// are unknown, so the marks assume equal sizes. Entries after applied are counted twice: in the
// argument bytes, and again when they are applied. Both errors only shift the first truncations
// slightly.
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

// add counts an applied entry and reports whether it created a mark.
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

// retained returns the bytes that are not truncated yet.
func (x *logSizes) retained() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.total - x.truncatedBytes
}

// truncationTarget returns the index of the highest mark that leaves at least keep bytes or whose
// index is less than the argument below. It returns 0 if there is none. It advances at most
// maxSpill bytes past the last requested index, but at least one mark. A requested index is never
// returned again, so a failed truncation is retried only after the log has grown.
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

// indexLeaving returns the index of the highest mark that leaves at least keep bytes, or 0.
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

// floor returns the index up to which entries are no longer kept for lagging replicas. It is 0
// while at most hold bytes are retained. Otherwise it leaves hold/2 bytes, so that the floor does
// not move with every entry.
func (x *logSizes) floor(hold int64) uint64 {
	if x.retained() <= hold {
		return 0
	}
	return x.indexLeaving(hold / 2)
}

// totalBytes returns the bytes ever added.
func (x *logSizes) totalBytes() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.total
}

// markRequested records that a truncation up to index has started.
func (x *logSizes) markRequested(index uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.requested = max(x.requested, index)
}

// reset counts all entries as truncated, after a snapshot has replaced the log.
func (x *logSizes) reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.truncatedBytes, x.marks = x.total, x.marks[:0]
}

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

package cluster

import (
	"slices"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// spillReader reads the payloads of spills from the log, so that the apply loop does not wait for
// the disk. A slice of a spill takes three steps:
//
//  1. The apply loop asks the state machine which bytes the next entries still need (planSlice).
//  2. The spillReader waits until the disk and the state have capacity, and reads these bytes.
//  3. The apply loop passes them to StateMachine.Spill.
//
// Entries are applied in between. That is safe because a payload that is not needed never becomes
// needed again, which is also why a spill may omit it.
type spillReader struct {
	engine   *Engine
	requests workQueue[*spillRequest]
	// loaded has an element for each slice that is being read or waits for the apply loop.
	loaded chan struct{}
}

// maxLoadedSlices bounds the memory of spills, at about Config.SpillBytes for each slice.
const maxLoadedSlices = 3

// spillSlice is the next part of a spill.
type spillSlice struct {
	upTo    uint64
	entries []spillEntry // those with needed payloads, in order
	bytes   int          // of the needed payloads
	loaded  bool         // the slice has an element in spillReader.loaded
}

// spillEntry is the needed part of one entry.
type spillEntry struct {
	index uint64
	spans []byteSpan
	bytes int // of all spans
	end   int // the highest end of a span
	// data is the entry up to end if whole is set, or else the bytes of the spans, one after the
	// other. It is nil if nothing was read.
	data  []byte
	whole bool
}

type byteSpan struct{ from, to int }

func newSpillReader(e *Engine) *spillReader {
	return &spillReader{engine: e, requests: newWorkQueue[*spillRequest](), loaded: make(chan struct{}, maxLoadedSlices)}
}

// slicePlanner is the part of SpillPlanner that planSlice needs.
type slicePlanner interface {
	PlanSpill(upTo uint64, budget int, need func(index uint64, from, to int)) (reached uint64, err error)
}

// planSlice runs in the apply loop.
func planSlice(p slicePlanner, upTo uint64, budget int) (s *spillSlice, err error) {
	s = &spillSlice{}
	s.upTo, err = p.PlanSpill(upTo, budget, func(index uint64, from, to int) {
		if n := len(s.entries); n == 0 || s.entries[n-1].index != index {
			s.entries = append(s.entries, spillEntry{index: index})
		}
		e := &s.entries[len(s.entries)-1]
		e.spans = append(e.spans, byteSpan{from, to})
		e.bytes, e.end, s.bytes = e.bytes+to-from, max(e.end, to), s.bytes+to-from
	})
	return s, err
}

func (r *spillReader) loop() {
	for r.requests.wait(r.engine.ctx) {
		requests := r.requests.take()
		for _, s := range requests {
			if !r.awaitCapacity(s) {
				return
			}
			for i := range s.slice.entries {
				r.read(s.group, &s.slice.entries[i])
			}
			r.engine.spiller.requests.push(s)
		}
		r.requests.recycle(requests)
	}
}

// payloadAdmitter is implemented by a StateStore whose commits can stall. See
// storage.State.AdmitPayloads.
type payloadAdmitter interface {
	AdmitPayloads(bytes int) bool
}

// A slice waits for the state in steps of admitRetryInterval. After maxAdmitRetries it continues
// anyway, because compactions may be paused for long.
const (
	admitRetryInterval = 2 * time.Millisecond
	maxAdmitRetries    = 500
)

// awaitCapacity blocks until a slice may be read. It returns false if the engine stops.
func (r *spillReader) awaitCapacity(s *spillRequest) bool {
	e := r.engine
	select {
	case r.loaded <- struct{}{}:
		s.slice.loaded = true
	case <-e.ctx.Done():
		return false
	}
	if s.isPaced() && !e.background.wait(s.slice.bytes) {
		return false
	}
	state, ok := e.cfg.State.(payloadAdmitter)
	for i := 0; ok && i < maxAdmitRetries && !state.AdmitPayloads(s.slice.bytes); i++ {
		if !cadence.Sleep(e.ctx, admitRetryInterval) {
			return false
		}
	}
	return true
}

// read reads the needed spans of an entry, with the gaps if these are less than half. After an error
// it leaves the entry to the apply loop, which knows whether the entry is still needed.
func (r *spillReader) read(g *raftGroup, e *spillEntry) {
	if e.whole = e.bytes > e.end/2; e.whole {
		if data, ok := g.cache.Data(e.index); ok {
			e.data = data
		} else if data, err := g.readStored(e.index, 0, e.end, nil); err == nil {
			e.data = data
		}
		return
	}
	data := make([]byte, 0, e.bytes)
	for _, x := range e.spans {
		var err error
		if data, err = g.readStored(e.index, x.from, x.to-x.from, data); err != nil {
			return
		}
	}
	e.data = data
}

// release ends a request's slice, if it has one.
func (r *spillReader) release(s *spillRequest) {
	if s.slice != nil && s.slice.loaded {
		<-r.loaded
	}
	s.slice = nil
}

// entryData returns an entry with at least its needed bytes in place, or nil if it was not read.
// The result may use scratch, and is then valid until the next call.
func (s *spillSlice) entryData(index uint64, scratch *[]byte) []byte {
	if s == nil {
		return nil
	}
	i, ok := slices.BinarySearchFunc(s.entries, index, func(e spillEntry, index uint64) int { return int(int64(e.index - index)) })
	if !ok {
		return nil
	}
	e := &s.entries[i]
	if e.whole || e.data == nil {
		return e.data
	}
	*scratch = slices.Grow((*scratch)[:0], e.end)[:e.end]
	rest := e.data
	for _, x := range e.spans {
		rest = rest[copy((*scratch)[x.from:x.to], rest):]
	}
	return *scratch
}

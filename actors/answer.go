package actors

// resultGatherer groups results by sink, so that a stream receives all receipts of an entry in one
// call.
type resultGatherer struct {
	batches []sinkBatch
	last    int
	index   map[Sink]int // used above linearSearchSinks
}

type sinkBatch struct {
	sink    Sink
	results []PublishResult
}

// linearSearchSinks is the number of sinks up to which a linear search is faster than a map.
const linearSearchSinks = 16

// next appends a result for sink, and returns it for the caller to fill in.
func (a *resultGatherer) next(sink Sink) *PublishResult {
	if a.last >= len(a.batches) || a.batches[a.last].sink != sink {
		a.last = a.find(sink)
	}
	b := &a.batches[a.last]
	b.results = append(b.results, PublishResult{})
	return &b.results[len(b.results)-1]
}

func (a *resultGatherer) find(sink Sink) int {
	if len(a.batches) <= linearSearchSinks {
		for i := range a.batches {
			if a.batches[i].sink == sink {
				return i
			}
		}
	} else if i, ok := a.index[sink]; ok {
		return i
	}
	return a.add(sink)
}

func (a *resultGatherer) add(sink Sink) int {
	n := len(a.batches)
	if n < cap(a.batches) {
		a.batches = a.batches[:n+1] // reuses the old results slice
	} else {
		a.batches = append(a.batches, sinkBatch{})
	}
	a.batches[n].sink = sink
	if n >= linearSearchSinks {
		if n == linearSearchSinks {
			a.index = make(map[Sink]int, 4*linearSearchSinks)
			for i := range n {
				a.index[a.batches[i].sink] = i
			}
		}
		a.index[sink] = n
	}
	return n
}

// flush sends each sink its results and empties the gatherer.
func (a *resultGatherer) flush() {
	for i := range a.batches {
		b := &a.batches[i]
		b.sink.Results(b.results)
		clear(b.results)
		*b = sinkBatch{results: b.results[:0]}
	}
	a.batches, a.last, a.index = a.batches[:0], 0, nil
}

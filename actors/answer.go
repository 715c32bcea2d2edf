package actors

// resultGatherer gathers results by sink, so that an entry's receipts for one stream
// reach it in one call.
type resultGatherer struct {
	batches []sinkBatch
	last    int
	index   map[Sink]int // with many sinks
}

type sinkBatch struct {
	sink    Sink
	results []PublishResult
}

// linearSearchSinks is how many are found faster by looking at each.
const linearSearchSinks = 16

// next returns the place of the next result for sink.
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
		a.batches = a.batches[:n+1] // with the memory of its results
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

// flush gives each sink its results, and forgets them.
func (a *resultGatherer) flush() {
	for i := range a.batches {
		b := &a.batches[i]
		b.sink.Results(b.results)
		clear(b.results)
		*b = sinkBatch{results: b.results[:0]}
	}
	a.batches, a.last, a.index = a.batches[:0], 0, nil
}

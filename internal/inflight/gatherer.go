package inflight

// Sink receives results of type R. Results must not keep the slice: a Gatherer reuses it.
type Sink[R any] interface {
	comparable
	Results([]R)
}

// maxScannedSinks is the number of sinks up to which a linear search is faster than a map.
const maxScannedSinks = 16

// Gatherer groups results by sink, so that each sink receives all of its results in one call. It
// reuses its memory after each Flush.
type Gatherer[S Sink[R], R any] struct {
	batches []batch[S, R]
	last    int       // index of the batch that Next used last
	index   map[S]int // only with more than maxScannedSinks batches
}

type batch[S, R any] struct {
	sink    S
	results []R
}

// Next appends a zero result for sink, for the caller to fill in. The pointer is valid until the
// next call of Next or Flush.
func (g *Gatherer[S, R]) Next(sink S) *R {
	if g.last >= len(g.batches) || g.batches[g.last].sink != sink {
		g.last = g.find(sink)
	}
	b := &g.batches[g.last]
	var zero R
	b.results = append(b.results, zero)
	return &b.results[len(b.results)-1]
}

// find returns the index of sink's batch, and adds the batch if there is none.
func (g *Gatherer[S, R]) find(sink S) int {
	if len(g.batches) <= maxScannedSinks {
		for i := range g.batches {
			if g.batches[i].sink == sink {
				return i
			}
		}
	} else if i, ok := g.index[sink]; ok {
		return i
	}
	return g.add(sink)
}

func (g *Gatherer[S, R]) add(sink S) int {
	n := len(g.batches)
	if n < cap(g.batches) {
		g.batches = g.batches[:n+1] // reuses the memory of that batch's results
	} else {
		g.batches = append(g.batches, batch[S, R]{})
	}
	g.batches[n].sink = sink
	if n >= maxScannedSinks {
		if n == maxScannedSinks {
			g.index = make(map[S]int, 4*maxScannedSinks)
			for i := range n {
				g.index[g.batches[i].sink] = i
			}
		}
		g.index[sink] = n
	}
	return n
}

// Flush passes each sink its results, in the order in which they were added, and empties the
// Gatherer. The caller must hold no lock that a sink may take.
func (g *Gatherer[S, R]) Flush() {
	for i := range g.batches {
		b := &g.batches[i]
		b.sink.Results(b.results)
		clear(b.results)
		*b = batch[S, R]{results: b.results[:0]}
	}
	g.batches, g.last, g.index = g.batches[:0], 0, nil
}

package actors

import (
	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/prefetch"
)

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

// answerFinishedEntry answers the packets of the entry that has finished.
func (p *Partition) answerFinishedEntry() {
	e := p.loop.finished
	if e == nil {
		return
	}
	p.loop.finished = nil
	switch {
	case e.err != nil && p.relay.notProposed(e.err):
		p.answerPackets(e, intake.NotProposed, nil)
	case e.err != nil || e.applied == nil:
		p.answerPackets(e, intake.Unknown, nil)
	case e.applied.Effects.Results.Void:
		p.answerPackets(e, intake.NotProposed, nil)
	default:
		p.answerPackets(e, intake.Decided, e.applied.Effects.Results.Publish)
	}
	p.relay.intake.addDrained(e.bytes)
	e.reset()
}

// reposPrefetchDistance is how many repositories ahead of the one in hand are fetched from memory.
const reposPrefetchDistance = 6

// answerPackets gives the packets of an entry their outcomes: decided, or one failure
// for all. Whoever sent them is answered from here; the actors only learn the
// outcomes, for their filters and for the resends that wait there, and are not
// woken for it without need.
func (p *Partition) answerPackets(e *entry, failure intake.Failure, decided []repository.PublishResult) {
	out, t := &p.loop.results, metric.Tally{}
	now, full := p.relay.now(), p.relay.nearActorLimit()
	refused := refusalCounter{metrics: p.relay.metrics}
	for i := range e.repos {
		g := &e.repos[i]
		if next := i + reposPrefetchDistance; next < len(e.repos) {
			prefetch.Object(e.repos[next].repo)
			prefetch.Object(e.packets[e.repos[next].from].flight)
		}
		var first, last *packetFlight
		var backlog *refuse.Refusal // the same for all that found the backlog full
		accepted := 0
		for at := g.from; at < g.to; at++ {
			s, o := &e.packets[at], intake.Outcome{Failure: failure}
			if failure == intake.Decided {
				o.Result = decided[at]
			}
			res := out.next(s.sink)
			fillResult(res, g.repo.name, e.ids[s.idStart:s.idEnd:s.idEnd], s.index, &o)
			if res.Duplicate {
				p.addDeadLetter(res)
				p.relay.logReusedID(res)
			}
			if res.Refusal == refusedBacklogFull {
				if backlog == nil {
					g.repo.backlogDrain.accepted += accepted
					accepted = 0
					backlog = p.backlogRefusal(g.repo.name, now, g.repo.backlogDrain.retryAfter(now, g.to-at))
				}
				res.Refusal = backlog
			}
			if failure == intake.Decided && o.Result.Code == repository.OK {
				accepted++
			}
			if res.Refusal == nil {
				t.Add(now - s.arrived)
			} else {
				refused.add(res.Refusal)
			}
			if s.flight == nil {
				continue
			}
			s.flight.Outcome, s.flight.Next = o, nil
			if first == nil {
				first = s.flight
			} else {
				last.Next = s.flight
			}
			last = s.flight
		}
		g.repo.backlogDrain.accepted += accepted
		if full && backlog == nil && p.registry.recycleAfterEntry(g.repo, int32(g.to-g.from), first) {
			continue
		}
		g.repo.packetsInFlight.Add(int32(g.from - g.to)) // from here on the resident is the actor's, and so are the flights
		if first != nil {
			g.repo.mailbox.PostLazy(first, &g.repo.waitingResends)
		}
	}
	out.flush()
	refused.flush()
	p.relay.metrics.publishDuration.Add(&t)
}

func fillResult(res *PublishResult, repo, id []byte, index uint64, o *intake.Outcome) {
	*res = PublishResult{
		Index: index, Repo: repo, ID: id, Seq: o.Result.Seq, ContentDiffers: o.Result.ContentDiffers,
		Duplicate: o.Result.Code == repository.Duplicate, Refusal: outcomeRefusal(o),
	}
}

func (e *entry) reset() {
	if e.applied != nil {
		e.applied.Drop()
	}
	clear(e.settles)
	clear(e.grants)
	clear(e.commands)
	clear(e.repos)
	clear(e.packets)
	e.settles, e.grants, e.commands = e.settles[:0], e.grants[:0], e.commands[:0]
	e.repos, e.packets, e.ids = e.repos[:0], e.packets[:0], e.ids[:0]
	e.applied, e.err, e.bytes = nil, nil, 0
}

// refusalCounter counts refusals of one kind together: they come in rows.
type refusalCounter struct {
	metrics *relayMetrics
	refusal *refuse.Refusal
	n       int
}

func (c *refusalCounter) add(r *refuse.Refusal) {
	if c.n > 0 && c.refusal.Reason != r.Reason {
		c.flush()
	}
	c.refusal = r
	c.n++
}

func (c *refusalCounter) flush() {
	if c.n > 0 {
		c.metrics.countRefusals(c.refusal, c.n)
	}
	c.n = 0
}

package actors

import "github.com/waystation/waystation/actors/refuse"

// Offer takes a frame in. Each of its packets is answered once through sink, now
// or later; f.Release is called when the frame's bytes are not needed any more.
// Offer validates the packets itself. It does not block but for the microseconds
// in which a passivated actor makes room for its next incarnation.
func (r *Relay) Offer(f *Frame, sink Sink) {
	in := r.newInboundFrame(f, sink)
	defer in.unref(1)
	in.groupByRepo(&r.cfg.Limits, r.cfg.HashSeed)
	defer func() { r.sendResults(sink, in.results) }()
	if r.draining.Load() {
		for i := range in.batches {
			in.refuseChain(in.batches[i].head, refuse.Stopping)
		}
		return
	}
	if len(in.batches) == 0 {
		return
	}
	in.findActors()
	r.intake.reserve(in)
	for i := range in.batches {
		switch o := &in.batches[i]; {
		case o.count > 0:
			in.post(o)
		case o.repo != nil: // it had no room
			o.repo.mailbox.skipPost()
		}
	}
}

// sendResults counts and hands out answers of one frame.
func (r *Relay) sendResults(sink Sink, rs []PublishResult) {
	if len(rs) == 0 {
		return
	}
	refused := refusalCounter{metrics: r.metrics}
	duplicates := 0
	for i := range rs {
		if rs[i].Refusal != nil {
			refused.add(rs[i].Refusal)
		} else {
			duplicates++ // what is answered without an entry was accepted before
		}
	}
	refused.flush()
	if duplicates > 0 {
		r.metrics.deduplicated.Add(float64(duplicates))
	}
	sink.Results(rs)
}

package actors

import "github.com/waystation/waystation/actors/refuse"

// Offer validates and admits the packets of a frame. Each packet is answered once through sink,
// during the call or later. f.Release is called when the frame's bytes are no longer needed. Offer
// blocks only for the microseconds in which a passivated actor finishes stopping.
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
		case o.repo != nil: // the intake budget refused the whole batch
			o.repo.mailbox.skipPost()
		}
	}
}

// sendResults counts and sends answers that needed no entry.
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
			duplicates++ // a receipt without an entry is always for a duplicate
		}
	}
	refused.flush()
	if duplicates > 0 {
		r.metrics.deduplicated.Add(float64(duplicates))
	}
	sink.Results(rs)
}

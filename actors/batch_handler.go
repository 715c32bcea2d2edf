package actors

import (
	"slices"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// batchHandler is the state of an actor while it handles one repoBatch. Each packet is in exactly
// one place: answered (results, unconfirmed), queued, or in the chain that starts at next.
type batchHandler struct {
	actor       *repositoryActor
	batch       *repoBatch
	next        int32
	results     []PublishResult
	unconfirmed []PublishResult // valid only if this node still leads
	queued      []queuedPacket
	freedBytes  int // budget to release for answered packets
	frameRefs   int // references to the frame that finish drops
	completed   bool
	assumeNext  bool // a single packet while many repositories are active; see intake.Packet.AssumeNext

	packetBytes    uint64 // the namespace's limit; 0: none
	namespaceKnown bool
}

// handleBatch answers or queues each packet of a batch exactly once, even if it panics.
func (a *repositoryActor) handleBatch(o *repoBatch) {
	relay := a.r.partition.relay
	t, _ := relay.handlerPool.Get().(*batchHandler)
	if t == nil {
		t = &batchHandler{}
	}
	*t = batchHandler{actor: a, batch: o, next: o.head, results: t.results[:0], unconfirmed: t.unconfirmed[:0], queued: t.queued[:0]}
	t.assumeNext = o.count == 1 && relay.manyActors() && a.r.partition.PacketRefusal() == nil && !a.r.partition.hadFullNamespace()
	t.packetBytes, t.namespaceKnown = a.r.partition.PacketBytes(namespace.Of(a.r.name))
	defer t.finish()
	for t.next != endOfChain {
		if relay.onPacket != nil {
			relay.onPacket(string(a.r.name), o.in.packet(t.next))
		}
		t.filterPacket()
	}
	t.queuePackets()
	t.completed = true
}

// filterPacket runs the next packet through the filter. This is where the leader recognises a
// duplicate without proposing it. Apply decides about all packets that pass.
func (t *batchHandler) filterPacket() {
	a, in, i := t.actor, t.batch.in, t.next
	p := in.packet(i)
	if refusal := t.namespaceRefusal(p); refusal != nil {
		t.answer(in.refusedResult(i, refusal))
		return
	}
	view := intake.Packet{ID: p.ID, Fingerprint: repository.FingerprintOf(p.CRC, p.Kind), MustMatch: len(p.ID) > 0 && !p.FirstWins}
	if p.HasPosition {
		view.Producer, view.Epoch, view.Sequence = producerOf(p), p.Epoch, p.Sequence
		view.AssumeNext = t.assumeNext
	} else if p.Inherits || (p.IDByContent || p.IDWindowMs != 0 && fifoqueue.Has(namespace.Plain(a.r.name))) && t.mayBeRenewed(p) {
		view.ID = nil // let Apply detect duplicates, because this packet may be new even if its id is known
	}
	v, err := a.filter.Offer(&view, a.r)
	if err != nil {
		a.r.partition.relay.logger.Error("applied state could not be read", "partition", a.r.partition.id, "error", err)
		t.answer(in.refusedResult(i, refuse.StateUnreadable))
		return
	}
	switch v.Action {
	case intake.Propose:
		t.next = in.next[i]
		t.queued = append(t.queued, queuedPacket{in: in, at: i, repo: a.r, flight: v.Flight})
	case intake.Attach:
		w := waitingResend{sink: in.sink, index: in.frame.Index(int(i)), id: string(p.ID)}
		a.filter.Attach(v.Flight, view.Fingerprint, w)
		in.relay.metrics.countContentID(p.IDByContent, true)
		t.skip(p)
	case intake.Busy:
		t.answer(in.refusedResult(i, refusedInFlight.ForRepository(a.r.name, a.r.partition.relay.drainRetryDelay(a.r))))
	case intake.Reply:
		refusalOf := CodeRefusal
		if wire.IsSendProducer(p.Producer) {
			refusalOf = SendRefusal
		}
		res := in.refusedResult(i, refusalOf(v.Result.Code, v.Result.Expected))
		if res.Refusal == nil {
			res.Seq, res.Duplicate, res.ContentDiffers = v.Result.Seq, true, v.Result.ContentDiffers
			in.relay.metrics.countContentID(p.IDByContent, true)
			a.r.partition.explainDuplicate(a.r.name, &res)
		}
		if code := v.Result.Code; code == repository.Gap || code == repository.UnknownProducer {
			t.answerAfterBarrier(res)
			return
		}
		t.answer(res)
	}
}

// mayBeRenewed reports whether Apply may accept p as a new packet although its id is already known.
func (t *batchHandler) mayBeRenewed(p *wire.Packet) (renewed bool) {
	r, now := t.actor.r, int64(0)
	if p.IDByContent && !p.Unordered && (len(t.queued) > 0 || r.packetsInFlight.Load() > 0) {
		return true // a packet in flight may supersede the earlier packet with this id
	}
	if clock := r.partition.relay.cfg.NowMs; clock != nil {
		now = clock()
	}
	err := r.partition.View(func(m *repository.View) (err error) {
		renewed, err = m.IsRenewed(r.name, p, now)
		return err
	})
	return renewed || err != nil
}

// answer answers the current packet.
func (t *batchHandler) answer(res PublishResult) {
	p := t.batch.in.packet(t.next)
	t.results = append(t.results, res)
	t.skip(p)
}

// answerAfterBarrier refuses the current packet for a gap or an unknown producer. A deposed leader
// would give the same refusal for positions that its successor has accepted, and the sender would
// then reuse those positions for other packets. The refusal therefore waits until a majority has
// confirmed this leader.
func (t *batchHandler) answerAfterBarrier(res PublishResult) {
	t.unconfirmed = append(t.unconfirmed, res)
	t.freedBytes += chargedBytes(t.batch.in.packet(t.next))
	t.next = t.batch.in.next[t.next]
}

// skip advances to the next packet. The bytes of p are needed only until the results are sent.
func (t *batchHandler) skip(p *wire.Packet) {
	t.freedBytes += chargedBytes(p)
	t.frameRefs++
	t.next = t.batch.in.next[t.next]
}

// queuePackets hands the new packets to the partition's batcher, or refuses them if the partition
// accepts none.
func (t *batchHandler) queuePackets() {
	if len(t.queued) == 0 {
		return
	}
	r, n := t.actor.r, int32(len(t.queued))
	r.packetsInFlight.Add(n)
	refusal := r.partition.checkRetentionBytes(t.queued)
	if refusal == nil {
		refusal = r.partition.checkDiskLimit(t.queued)
	}
	if refusal == nil {
		refusal = r.partition.checkRoomForSends(t.queued)
	}
	if refusal == nil {
		refusal = r.partition.queuePackets(t.queued)
	}
	if refusal != nil {
		r.packetsInFlight.Add(-n)
		t.abandonFlights()
		t.refuseQueued(refusal)
		return
	}
	t.clearQueued()
}

// abandonFlights tells the actor's duplicate filter that the queued packets will not be proposed, so that it stops waiting for them.
func (t *batchHandler) abandonFlights() {
	for _, q := range t.queued {
		if q.flight != nil {
			q.flight.Outcome = intake.Outcome{Failure: intake.NotProposed}
			t.actor.filter.Resolve(q.flight, t.actor.answerResend)
		}
	}
}

func (t *batchHandler) refuseQueued(refusal *refuse.Refusal) {
	for _, q := range t.queued {
		t.results = append(t.results, q.in.refusedResult(q.at, refusal))
		t.freedBytes += chargedBytes(q.in.packet(q.at))
		t.frameRefs++
	}
	t.clearQueued()
}

func (t *batchHandler) clearQueued() {
	clear(t.queued)
	t.queued = t.queued[:0]
}

// finish sends the answers. After a panic it first refuses the packets that have no answer;
// handlePanic does the rest.
func (t *batchHandler) finish() {
	a, in := t.actor, t.batch.in
	relay := a.r.partition.relay
	if !t.completed {
		t.refuseRemaining()
	}
	a.r.waitingResends.Store(int32(a.filter.AttachedCount()))
	relay.sendResults(in.sink, t.results)
	t.sendAfterBarrier()
	relay.intake.release(a.r, t.freedBytes)
	in.unref(t.frameRefs + 1)
	clear(t.results)
	t.actor, t.batch = nil, nil
	relay.handlerPool.Put(t)
}

// refuseRemaining refuses the packets that are neither answered nor handed to the batcher.
func (t *batchHandler) refuseRemaining() {
	t.refuseQueued(refusedPanic)
	for t.next != endOfChain {
		t.answer(t.batch.in.refusedResult(t.next, refusedPanic))
	}
}

// sendAfterBarrier sends the unconfirmed answers once a majority has confirmed this leader.
func (t *batchHandler) sendAfterBarrier() {
	if len(t.unconfirmed) == 0 {
		return
	}
	in, relay, list := t.batch.in, t.actor.r.partition.relay, slices.Clone(t.unconfirmed)
	clear(t.unconfirmed)
	t.actor.r.partition.Barrier(func(err error) {
		if err != nil {
			for i := range list {
				list[i].Refusal = refuse.NotLeader
			}
		}
		relay.sendResults(in.sink, list)
		in.unref(len(list))
	})
}

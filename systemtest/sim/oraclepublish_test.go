package sim

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository"
)

type repoModel struct {
	head      repository.Seq
	floor     repository.Seq // if an unordered packet's repository is created again, its sequences must be higher than this value
	bySeq     map[repository.Seq]*sentPacket
	atMs      map[repository.Seq]int64 // log time at which the packet was accepted
	byID      map[string]packetIDModel
	producers map[string]*producerModel
	// redriven holds the sequences assigned to redriven packets. Each belongs to one group.
	redriven map[repository.Seq]bool
	fates    map[repository.Seq]*packetFate // in a managed run
}

type packetIDModel struct {
	seq  repository.Seq
	atMs int64
}

type producerModel struct {
	epoch, last uint64
	seqs        map[uint64]repository.Seq // by position, in the current epoch
	newest      repository.Seq            // the producer's highest sequence, in any epoch
}

// checkPublish checks Apply's result for a packet: order and deduplication (P2, P3).
func (t *groupModel) checkPublish(w *world, p *sentPacket, r *repository.PublishResult) {
	x := t.repos[p.repo]
	prod := x.producers[p.producer]
	if prod == nil {
		prod = &producerModel{seqs: map[uint64]repository.Seq{}}
		x.producers[p.producer] = prod
	}
	known, had := x.byID[string(p.id)]
	had = had && len(p.id) > 0
	within := had && t.inDedupWindow(w, p.repo, known)
	same := prod.epoch == p.epoch && p.position > 0
	w.trace("%s: %+v", p, *r)
	switch r.Code {
	case repository.OK:
		if x.head == 0 && isUnordered(p.repo) {
			x.head, x.floor = t.forgottenSeq, t.forgottenSeq
		}
		switch {
		case r.Seq != x.head+1:
			w.violate("%s: number %d follows %d", p, r.Seq, x.head)
		case within:
			w.violate("%s: number %d, but its id has number %d", p, r.Seq, known.seq)
		case same && prod.seqs[p.position] != 0:
			w.violate("%s: number %d, but its position has number %d", p, r.Seq, prod.seqs[p.position])
		case p.position > 0 && r.Seq < prod.newest:
			w.violate("%s: number %d after number %d", p, r.Seq, prod.newest)
		}
		x.head = r.Seq
		x.bySeq[r.Seq], x.atMs[r.Seq] = p, t.timeMs
		t.skipForLaterGroups(p.repo, r.Seq)
		if len(p.id) > 0 {
			x.byID[string(p.id)] = packetIDModel{r.Seq, t.timeMs}
		}
		prod.newest = r.Seq
		t.recordPosition(w, prod, p, r.Seq)
	case repository.Duplicate:
		switch {
		case same && prod.seqs[p.position] != 0:
			if prod.seqs[p.position] != r.Seq {
				w.violate("%s: duplicate of %d, but its position has number %d", p, r.Seq, prod.seqs[p.position])
			}
		case had:
			erased := x.fates[r.Seq] != nil && x.fates[r.Seq].erased // that deletes the checksum
			if known.seq != r.Seq || r.ContentDiffers && !erased {
				w.violate("%s: duplicate of %d, but its id has number %d (content differs: %v)", p, r.Seq, known.seq, r.ContentDiffers)
			}
			t.recordPosition(w, prod, p, r.Seq)
		default:
			w.violate("%s: duplicate of %d, but nothing like it was accepted", p, r.Seq)
		}
	case repository.Conflict:
		w.violate("%s: conflict with %d, but senders only resend the same packet", p, r.Seq)
	case repository.Gap:
		if same && r.Expected != prod.last+1 || !same && (p.epoch < prod.epoch || r.Expected != 1) {
			w.violate("%s: gap, expected %d, but position %d of epoch %d was the last", p, r.Expected, prod.last, prod.epoch)
		}
	case repository.UnknownProducer:
		if prod.last > 0 {
			w.violate("%s: unknown producer, but position %d of epoch %d was accepted", p, prod.last, prod.epoch)
		}
	case repository.Fenced:
		if p.epoch >= prod.epoch {
			w.violate("%s: fenced, but the newest epoch is %d", p, prod.epoch)
		}
	case repository.TooOld:
		if !same || p.position > prod.last {
			w.violate("%s: too old, but position %d of epoch %d was the last", p, prod.last, prod.epoch)
		}
	}
}

// recordPosition records the sequence of a packet's position, and checks that positions have no
// gaps.
func (t *groupModel) recordPosition(w *world, prod *producerModel, p *sentPacket, seq repository.Seq) {
	if p.position == 0 {
		return
	}
	if p.epoch > prod.epoch {
		prod.epoch, prod.last, prod.seqs = p.epoch, 0, map[uint64]repository.Seq{}
	}
	if p.epoch < prod.epoch || p.position != prod.last+1 {
		w.violate("%s: accepted behind position %d of epoch %d", p, prod.last, prod.epoch)
	}
	prod.last = p.position
	prod.seqs[p.position] = seq
}

// checkReceipt checks a receipt that has reached its producer.
func (o *oracle) checkReceipt(p *sentPacket, r *repository.PublishResult) {
	x := o.groups[o.w.heir(p.group, p.repo)].repos[p.repo]
	first := x.bySeq[r.Seq]
	switch {
	case first == nil:
		o.w.violate("%s: acknowledged as %d, which was never committed", p, r.Seq)
	case p.acked != 0 && p.acked != r.Seq && len(p.id) == 0:
		o.w.violate("%s: acknowledged as %d, and before as %d", p, r.Seq, p.acked)
	case !bytes.Equal(first.content, p.content):
		o.w.violate("%s: acknowledged as %d, which is %s", p, r.Seq, first)
	}
	o.w.count(resentWithdrawn, r.Code == repository.Duplicate && x.fates[r.Seq] != nil && x.fates[r.Seq].cancelled)
	p.acked = r.Seq
	o.w.progress++
}

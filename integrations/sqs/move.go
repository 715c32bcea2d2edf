package sqs

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A message moves in two steps: its copy is published, and then the original is settled. If the second step is lost, the
// original is delivered and moved again. The copy has the same id each time, so the destination stores it once.

const (
	// moveWindow is how long the destination recognises a copy. It exceeds the longest visibility timeout.
	moveWindow = 24 * time.Hour
	// moveLimit is how long each step of a move to a dead-letter queue may delay a receive.
	moveLimit = 3 * time.Second
	// movingLeaseMs outlasts all steps of a move.
	movingLeaseMs = 12_000
)

// copyOf returns a new message for another queue, with the delivery's body and attributes.
func copyOf(d *waystationv1.Delivery, from, to *queue) *waystationv1.CodePacket {
	p := d.GetPacket()
	out := &waystationv1.CodePacket{
		Content: p.GetContent(), ContentEncoding: p.GetContentEncoding(), Metadata: map[string]string{},
		Kind: p.GetKind(), Priority: p.GetPriority(), Cost: p.GetCost(), Traceparent: p.GetTraceparent(),
	}
	maps.Copy(out.Metadata, p.GetMetadata())
	for _, name := range []string{metaID, metaSource, metaReceives} {
		delete(out.Metadata, name)
	}
	// The time is part of the id, because a native sender can use an unordered packet's repository and sequence again.
	id := deriveID(p.GetRepoId(), d.GetSequence(), uint64(d.GetAcceptedAt().AsTime().UnixMilli()))
	to.place(out, from.groupOf(p), id, moveWindow)
	return out
}

// deadLetterOf returns a copy that remembers its past, unless a native sender has left no room in the metadata.
func deadLetterOf(d *waystationv1.Delivery, from, to *queue) *waystationv1.CodePacket {
	p, limits := copyOf(d, from, to), wire.DefaultLimits()
	past := map[string]string{metaID: messageID(d), metaSource: from.name, metaReceives: decimal(receives(d) - 1)}
	if len(p.Metadata)+len(past) <= limits.MetadataPairs && sizeOf(p.Metadata)+sizeOf(past) <= limits.MetadataBytes {
		maps.Copy(p.Metadata, past)
	}
	p.CreatedAt = timestamppb.New(sentAt(d))
	return p
}

// move publishes the copies, and settles the originals of those that were stored. It returns the deliveries whose copies
// have failed, the errors of the settlements, and the first error of a copy. The details are those of op.settle.
func (o *op) move(api waystationv1.WaystationClient, from *queue, list []*waystationv1.Delivery, copies []*publication, details ...func(*waystationv1.Settlement)) (left []*waystationv1.Delivery, unsettled []error, err error) {
	o.publish(api, copies)
	var moved []handle
	for i, x := range copies {
		if err = cmp.Or(err, x.err); x.err == nil {
			moved = append(moved, handleOf(list[i]))
		} else {
			left = append(left, list[i])
		}
	}
	o, cancel := o.detached().within(moveLimit) // the copies may have used up the time, and must not stay beside their originals
	defer cancel()
	return left, o.settle(api, from, moved, waystationv1.Outcome_DONE, details...), err
}

// moveExhausted moves the messages that were received too often to the dead-letter queue, and returns the others. It acts
// with the node's authority, because the receiver need not have access to that queue. A message whose move is refused is
// returned too: it is delivered once more, and the next receive tries again. But if its copy may have been stored, the message
// is released with the rest of its lease, because it must not be both delivered and moved. If a lease may still be
// open afterwards, the receive must fail. The node then takes back all its leases, and keeps trying through an outage.
//
// The messages that it returns have leases of leaseMs, however long the move has taken.
func (o *op) moveExhausted(q *queue, list []*waystationv1.Delivery, leaseMs uint32) ([]*waystationv1.Delivery, error) {
	if !slices.ContainsFunc(list, func(d *waystationv1.Delivery) bool { return d.GetAttempt() > 1 }) {
		return list, nil
	}
	name, maxReceives := q.deadLetterQueue()
	exhausted := slices.DeleteFunc(slices.Clone(list), func(d *waystationv1.Delivery) bool { return int(d.GetAttempt()) <= maxReceives })
	if name == "" || name == q.name || len(exhausted) == 0 {
		return list, nil
	}
	began, extended := time.Now(), leaseMs < movingLeaseMs
	if extended {
		o.setLeases(q, list, movingLeaseMs)
	}
	o, cancel := o.detached().within(moveLimit)
	defer cancel()
	to, err := o.resolve(o.cfg.Node, name, recent)
	copies := make([]*publication, len(exhausted))
	for i, d := range exhausted {
		if copies[i] = (&publication{to: to, err: err}); err == nil {
			copies[i].packet = deadLetterOf(d, q, to)
		}
	}
	left, unsettled, _ := o.move(o.cfg.Node, q, exhausted, copies, func(s *waystationv1.Settlement) { s.Error = wire.MovedAsDead })
	doubted := map[string]bool{}
	for i, x := range copies {
		// Without an answer, nothing shows whether an earlier receive has stored the copy.
		if x.err != nil && x.inDoubt || isUnanswered(x.err) && !hasCode(x.err, codeExhausted) {
			doubted[handleOf(exhausted[i]).repo] = true
		}
	}
	isMoved := func(d *waystationv1.Delivery) bool { return slices.Contains(exhausted, d) && !slices.Contains(left, d) }
	var rest, withheld []*waystationv1.Delivery
	for _, d := range slices.DeleteFunc(list, isMoved) {
		if doubted[handleOf(d).repo] {
			withheld = append(withheld, d)
		} else {
			rest = append(rest, d)
		}
	}
	if slices.ContainsFunc(slices.Concat(unsettled, o.release(q, withheld)), isUnanswered) {
		return nil, awswire.Errorf(awswire.ServiceUnavailable, "The cluster has not confirmed a move to the dead-letter queue in time. Try again.")
	}
	if extended || time.Since(began) > time.Second/4 {
		o.detached().setLeases(q, rest, leaseMs)
	}
	return rest, nil
}

// isUnanswered reports whether a call has ended without a final answer.
func isUnanswered(err error) bool { return err != nil && (isTemporary(err) || detailOf(err) == nil) }

package sqs

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// movingLimit is how long a receive continues beyond its wait while it finds only messages for the dead-letter queue.
	movingLimit = time.Second
	// releaseLimit is how long the node tries to return messages that nobody will get.
	releaseLimit = 2 * time.Second
)

// receiveRequest lacks ReceiveRequestAttemptId, because that id does not say which of two requests is the later one.
// The SDKs' own retries do: see api.WithTry.
type receiveRequest struct {
	QueueURL                                                string
	MaxNumberOfMessages, VisibilityTimeout, WaitTimeSeconds *int
	AttributeNames                                          []string `query:"AttributeName"`
	MessageSystemAttributeNames                             []string `query:"MessageSystemAttributeName"`
	MessageAttributeNames                                   []string `query:"MessageAttributeName"`
}

// incoming is a received message.
type incoming struct {
	MessageID, ReceiptHandle, MD5OfBody string
	Body                                string            `aws:"always"`
	Attributes                          map[string]string `query:"Attribute"`
	MD5OfMessageAttributes              string
	MessageAttributes                   attributes `query:"MessageAttribute"`
}

type receiveAnswer struct {
	Messages []incoming `query:"Message"`
}

func checkVisibility(seconds *int, fallback int) (int, error) {
	return optionalInt(attrVisibility, seconds, fallback, 0, maxVisibilitySeconds, "Must be >= 0 and <= 43200, if provided.")
}

func (o *op) receiveMessage(in *receiveRequest) (any, error) {
	q, err := o.open(in.QueueURL, recent)
	if err != nil {
		return nil, err
	}
	most, badMost := optionalInt("MaxNumberOfMessages", in.MaxNumberOfMessages, 1, 1, maxBatch, "Must be between 1 and 10, if provided.")
	wait, badWait := optionalInt("WaitTimeSeconds", in.WaitTimeSeconds, q.number(attrWait), 0, maxWaitSeconds, "Must be >= 0 and <= 20, if provided.")
	visibility, badVisibility := checkVisibility(in.VisibilityTimeout, q.number(attrVisibility))
	if err := cmp.Or(badMost, badWait, badVisibility); err != nil {
		return nil, err
	}
	pull := &waystationv1.PullRequest{Group: q.name, Max: uint32(most), LeaseMs: uint32(max(visibility, 1)) * 1000}
	list, err := o.take(q, pull, time.Now().Add(time.Duration(wait)*time.Second))
	switch {
	case err != nil:
		return nil, err
	case len(list) == 0 && o.isCutOff(q): // a pull skips the partitions that have no leader
		return nil, awswire.Errorf(awswire.ServiceUnavailable, "This node does not reach a majority of the cluster, so the queue may have messages. Try again, or use another node.")
	}
	if visibility == 0 && o.ctx.Err() == nil { // the shortest lease is a second
		o.setLeases(q, list, 0)
	}
	out := &receiveAnswer{make([]incoming, len(list))}
	for i, d := range q.inOrderOfSending(list) {
		out.Messages[i] = o.incomingOf(q, d, in)
	}
	if o.ctx.Err() != nil { // the client has gone
		o.release(q, list)
		return nil, o.ctx.Err()
	}
	if o.add(q, receivedMessages, len(list)); len(list) == 0 {
		o.add(q, emptyReceives, 1)
	}
	return out, nil
}

// take waits until the deadline for messages. It moves those that were received too often, and returns the others.
func (o *op) take(q *queue, pull *waystationv1.PullRequest, deadline time.Time) ([]*waystationv1.Delivery, error) {
	for {
		var answer *waystationv1.PullResponse
		err := o.retry(func() (err error) {
			pull.WaitMs = uint32(max(time.Until(deadline).Round(time.Millisecond).Milliseconds(), 0))
			answer, err = o.cfg.API.Pull(o.ctx, pull)
			return err
		})
		if len(answer.GetDeliveries()) == 0 {
			return nil, err
		}
		if rest, err := o.moveExhausted(q, answer.GetDeliveries(), pull.GetLeaseMs()); len(rest) > 0 || err != nil || time.Since(deadline) > movingLimit {
			return rest, err
		}
	}
}

// firstOfLeases returns the first packet of each lease.
func firstOfLeases(list []*waystationv1.Delivery) (first []handle) {
	for _, d := range list {
		if h := handleOf(d); !slices.ContainsFunc(first, func(x handle) bool { return x.repo == h.repo }) {
			first = append(first, h)
		}
	}
	return first
}

// setLeases makes messages visible again after a time, and counts their receive. If that fails, their leases keep their ends.
func (o *op) setLeases(q *queue, list []*waystationv1.Delivery, leaseMs uint32) {
	var leases []*waystationv1.LeaseRef
	for _, h := range firstOfLeases(list) {
		leases = append(leases, &waystationv1.LeaseRef{RepoId: h.repo, LeaseToken: h.token, LeaseMs: &leaseMs})
	}
	o, cancel := o.within(releaseLimit)
	defer cancel()
	o.renew(q, leases)
}

// release makes messages visible again without counting a receive. It returns an error for each lease.
func (o *op) release(q *queue, list []*waystationv1.Delivery) []error {
	o, cancel := o.detached().within(releaseLimit)
	defer cancel()
	return o.settle(o.cfg.Node, q, firstOfLeases(list), waystationv1.Outcome_RELEASE)
}

func sentAt(d *waystationv1.Delivery) time.Time {
	return cmp.Or(d.GetPacket().GetCreatedAt(), d.GetAcceptedAt()).AsTime()
}

// inOrderOfSending sorts the leases by the age of their first packets. The packets of a lease keep their order. As in SQS, a
// message group that has returned follows those that are received for the first time.
func (q *queue) inOrderOfSending(list []*waystationv1.Delivery) []*waystationv1.Delivery {
	firsts := make(map[string]*waystationv1.Delivery, len(list))
	for _, d := range slices.Backward(list) {
		firsts[d.GetPacket().GetRepoId()] = d
	}
	slices.SortStableFunc(list, func(a, b *waystationv1.Delivery) int {
		x, y := firsts[a.GetPacket().GetRepoId()], firsts[b.GetPacket().GetRepoId()]
		if returned := cmp.Compare(min(x.GetAttempt(), 2), min(y.GetAttempt(), 2)); q.fifo && returned != 0 {
			return returned
		}
		return cmp.Or(sentAt(x).Compare(sentAt(y)), strings.Compare(x.GetPacket().GetRepoId(), y.GetPacket().GetRepoId()))
	})
	return list
}

func (o *op) incomingOf(q *queue, d *waystationv1.Delivery, in *receiveRequest) incoming {
	e := envelopeOf(d.GetPacket())
	e.MessageAttributes.keep(in.MessageAttributeNames)
	m := incoming{
		MessageID: messageID(d), ReceiptHandle: handleOf(d).String(), Body: e.Body, MD5OfBody: digestOf([]byte(e.Body)),
		MessageAttributes: e.MessageAttributes, MD5OfMessageAttributes: e.MessageAttributes.digest(),
	}
	if names := slices.Concat(in.AttributeNames, in.MessageSystemAttributeNames); len(names) > 0 {
		m.Attributes = o.systemAttributes(q, d)
		maps.DeleteFunc(m.Attributes, func(name, value string) bool {
			return value == "" || !isText(value) || !slices.Contains(names, "All") && !slices.Contains(names, name)
		})
	}
	return m
}

// receives returns how often a message was received, in this queue and before its move to this queue.
func receives(d *waystationv1.Delivery) uint64 {
	earlier, _ := strconv.ParseUint(d.GetPacket().GetMetadata()[metaReceives], 10, 32) // 0 if absent
	return earlier + uint64(d.GetAttempt())
}

// systemAttributes has "" for an attribute that the message lacks.
func (o *op) systemAttributes(q *queue, d *waystationv1.Delivery) map[string]string {
	meta, firstReceive := d.GetPacket().GetMetadata(), time.Now()
	if receives(d) > 1 { // the time of the first receive is not stored
		firstReceive = sentAt(d)
	}
	values := map[string]string{
		"SenderId":                         cmp.Or(meta[metaSender], "anonymous"),
		"SentTimestamp":                    strconv.FormatInt(sentAt(d).UnixMilli(), 10),
		"ApproximateReceiveCount":          decimal(receives(d)),
		"ApproximateFirstReceiveTimestamp": strconv.FormatInt(firstReceive.UnixMilli(), 10),
		"MessageGroupId":                   q.groupOf(d.GetPacket()),
		"MessageDeduplicationId":           meta[metaDedup],
		traceAttribute:                     meta[metaTrace],
	}
	if source := meta[metaSource]; source != "" {
		values["DeadLetterQueueSourceArn"] = o.arnOf(source)
	}
	if q.fifo {
		values["SequenceNumber"] = sequenceNumber(d.GetSequence())
		id, _, _ := strings.Cut(d.GetPacket().GetPacketId(), purgedMark)
		if d.GetPacket().GetIdWindow().AsDuration() == moveWindow { // a sender who reused a copy's id would be deduplicated for that long
			id = messageID(d)
		}
		values["MessageDeduplicationId"] = cmp.Or(meta[metaID], id) // in a dead-letter queue, SQS shows the MessageId
	}
	return values
}

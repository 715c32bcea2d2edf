package sqs

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// dedupWindow is how long a FIFO queue recognises a deduplication id.
	dedupWindow = 5 * time.Minute
	// retryWindow is how long a standard queue recognises the random id under which a message is retried. It exceeds actionLimit.
	retryWindow = time.Minute

	traceAttribute = "AWSTraceHeader"
	maxTraceBytes  = 2 << 10
	maxIDBytes     = 128
)

// outgoing is the request of SendMessage, or an entry of SendMessageBatch.
type outgoing struct {
	ID, QueueURL, MessageBody              string
	DelaySeconds                           *int
	MessageGroupID, MessageDeduplicationID *string
	MessageAttributes                      attributes `query:"MessageAttribute"`
	MessageSystemAttributes                attributes `query:"MessageSystemAttribute"`
}

func (m *outgoing) size() int { return len(m.MessageBody) + m.MessageAttributes.size() }

// sent is the answer to an outgoing message.
type sent struct {
	ID, MessageID, SequenceNumber                                          string
	MD5OfMessageBody, MD5OfMessageAttributes, MD5OfMessageSystemAttributes string
}

func (o *op) sendMessage(m *outgoing) (any, error) {
	q, err := o.open(m.QueueURL, recent)
	if err != nil {
		return nil, err
	}
	if q.fifo && m.MessageGroupID == nil {
		return nil, missing("MessageGroupId")
	}
	p, err := o.packetOf(q, m, time.Now(), "are invalid")
	if err != nil {
		return nil, err
	}
	x := &publication{packet: p, to: q}
	if o.publish(o.cfg.API, []*publication{x}); x.err != nil {
		return nil, x.err
	}
	m.ID = ""
	return new(o.noteSent(m, x)), nil
}

type sendBatchRequest struct {
	QueueURL string
	Entries  []outgoing `query:"SendMessageBatchRequestEntry"`
}

type sendBatchAnswer struct {
	Successful []sent        `query:"SendMessageBatchResultEntry" aws:"always"`
	Failed     []failedEntry `query:"BatchResultErrorEntry"`
}

func (o *op) sendMessageBatch(in *sendBatchRequest) (any, error) {
	q, err := o.open(in.QueueURL, recent)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(checkBatch(o, in.Entries, func(m outgoing) string { return m.ID }), checkSendBatch(q, in.Entries)); err != nil {
		return nil, err
	}
	list, now := make([]*publication, len(in.Entries)), time.Now()
	for i := range list {
		// The entries' times differ by a nanosecond, so that a receive can list them in their order.
		p, err := o.packetOf(q, &in.Entries[i], now.Add(time.Duration(i)), "cannot be validated")
		list[i] = &publication{packet: p, to: q, err: err}
	}
	o.publish(o.cfg.API, list)
	out, errs := &sendBatchAnswer{}, make([]error, len(list))
	for i, x := range list {
		if errs[i] = x.err; x.err != nil {
			out.Failed = append(out.Failed, o.failedEntry(in.Entries[i].ID, x.err))
		} else {
			out.Successful = append(out.Successful, o.noteSent(&in.Entries[i], x))
		}
	}
	return out, o.batchError(errs)
}

// checkSendBatch finds the faults for which SQS refuses a whole batch.
func checkSendBatch(q *queue, entries []outgoing) error {
	size := 0
	for i := range entries {
		m := &entries[i]
		if q.fifo && m.MessageGroupID == nil {
			return invalid("The request must contain the parameter MessageGroupId.")
		}
		if err := checkDeduplication(q, m); err != nil {
			return err
		}
		size += m.size()
	}
	if size > maxMessageBytes {
		return awswire.Errorf(awswire.BatchRequestTooLong, "Batch requests cannot be longer than %d bytes. You have sent %d bytes.", maxMessageBytes, size)
	}
	return nil
}

func checkDeduplication(q *queue, m *outgoing) error {
	if q.fifo && m.MessageDeduplicationID == nil && q.attribute(attrByContent) != "true" {
		return invalid("The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly")
	}
	return nil
}

// checkID checks an optional MessageGroupId or MessageDeduplicationId.
func checkID(parameter string, id *string) error {
	if id != nil && (*id == "" || len(*id) > maxIDBytes || strings.ContainsFunc(*id, func(c rune) bool { return c <= ' ' || c > '~' })) {
		return invalidValue(parameter, *id, parameter+" can only include alphanumeric and punctuation characters. 1 to 128 in length.")
	}
	return nil
}

// check refuses a message that the queue cannot take. SQS words the refusal of a large message differently in a batch.
func (m *outgoing) check(q *queue, tooLarge string) error {
	switch limit := q.number(attrMaxSize); {
	case m.MessageBody == "":
		return missing("MessageBody")
	case m.size() > limit:
		return invalid("One or more parameters %s. Reason: Message must be shorter than %d bytes.", tooLarge, limit)
	case !isText(m.MessageBody):
		return awswire.Errorf(awswire.InvalidMessageContents, "Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF")
	}
	for name, a := range m.MessageSystemAttributes {
		if name != traceAttribute || a.DataType != typeString || len(a.StringValue) > maxTraceBytes {
			return invalid("Message system attribute '%.256s' is invalid. Only AWSTraceHeader is supported, as a String of at most %d bytes.", name, maxTraceBytes)
		}
	}
	return cmp.Or(m.MessageAttributes.check(), m.MessageSystemAttributes.check(), checkDeduplication(q, m),
		checkID("MessageGroupId", m.MessageGroupID), checkID("MessageDeduplicationId", m.MessageDeduplicationID))
}

// delay returns the seconds for which a message is hidden at first. A FIFO queue always uses its own delay.
func (m *outgoing) delay(q *queue) (int, error) {
	if !q.fifo {
		return optionalInt(attrDelay, m.DelaySeconds, q.number(attrDelay), 0, maxDelaySeconds, "DelaySeconds must be >= 0 and <= 900.")
	}
	_, err := optionalInt(attrDelay, m.DelaySeconds, 0, 0, 0, "The request include parameter that is not valid for this queue type.")
	return q.number(attrDelay), err
}

func (o *op) packetOf(q *queue, m *outgoing, now time.Time, tooLarge string) (*waystationv1.CodePacket, error) {
	delay, err := m.delay(q)
	if err = cmp.Or(m.check(q, tooLarge), err); err != nil {
		return nil, err
	}
	p := envelope{m.MessageBody, m.MessageAttributes}.packet()
	if p.CreatedAt = timestamppb.New(now); delay > 0 {
		p.DeliverAfter = &durationpb.Duration{Seconds: int64(delay)}
	}
	if trace := cmp.Or(m.MessageSystemAttributes[traceAttribute].StringValue, o.TraceHeader); trace != "" && len(trace) <= maxTraceBytes && isText(trace) {
		p.Metadata[metaTrace] = trace
	}
	if o.Sender != "" {
		p.Metadata[metaSender] = o.Sender
	}
	group, id := *cmp.Or(m.MessageGroupID, new("")), *cmp.Or(m.MessageDeduplicationID, new(""))
	if !q.fifo {
		if id != "" {
			p.Metadata[metaDedup] = id
		}
		q.place(p, group, deriveID(rand.Text()), retryWindow)
		return p, nil
	}
	if id == "" {
		sum := sha256.Sum256([]byte(m.MessageBody))
		id = hex.EncodeToString(sum[:])
	}
	q.place(p, group, id, dedupWindow)
	return p, nil
}

// place addresses a packet to the queue. Its metadata must not be nil.
func (q *queue) place(p *waystationv1.CodePacket, group, id string, window time.Duration) {
	p.FirstWins = true // SQS deduplicates by the id alone
	if p.PacketId, p.IdWindow = id, durationpb.New(window); q.fifo {
		p.RepoId, p.ForgetIdle = q.repoOf(group), true
		return
	}
	if p.RepoId, p.Unordered = q.prefix+"messages", true; group != "" {
		p.Metadata[metaGroup] = group
	}
}

// noteSent counts a message that has its receipt, and returns the answer to it.
func (o *op) noteSent(m *outgoing, x *publication) sent {
	q, r := x.to, x.receipt
	if r.GetDuplicate() && !x.inDoubt { // otherwise it may be a duplicate of this node's own earlier try
		o.add(q, deduplicatedMessages, 1)
	} else {
		o.add(q, sentMessages, 1)
		o.add(q, sentBytes, m.size())
	}
	out := sent{
		ID: m.ID, MessageID: messageIDOf(r.GetRepoId(), r.GetPacketId(), r.GetSequence()), MD5OfMessageBody: digestOf([]byte(m.MessageBody)),
		MD5OfMessageAttributes: m.MessageAttributes.digest(), MD5OfMessageSystemAttributes: m.MessageSystemAttributes.digest(),
	}
	if q.fifo {
		out.SequenceNumber = sequenceNumber(r.GetSequence())
	}
	return out
}

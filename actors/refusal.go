package actors

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

var (
	refusedPanic = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonPanic,
		Message: "the repository's actor failed and restarts; send again",
	}
	refusedParked = &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: 30 * time.Second, Reason: refuse.ReasonParked,
		Message: "the repository is stopped, because its actor kept failing: its packets are safe; see the node's log, then `repo R --unpark`",
	}
	refusedTooManyActors = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: time.Second, Reason: refuse.ReasonActors,
		Message: "too many repositories are active at once (--max-actors, --memory-limit); send again later",
	}
	refusedMailboxFull = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonMailbox,
		Message: "the repository's mailbox is full (--mailbox-packets, --mailbox-bytes); send again later",
	}
	refusedBudget = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonBudget,
		Message: "the node's intake budget has no room for more packets of this repository (--intake-bytes); send again later",
	}
	refusedInFlight = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonInFlight,
		Message: "the producer has too many packets of this repository in flight; wait for receipts",
	}
	refusedBacklogFull = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: time.Second, Reason: refuse.ReasonBacklog,
		Message: "the repository's backlog is full; send again when workers have caught up, or delete the groups that have no workers",
	}
	refusedTimersFull = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: time.Second, Reason: refuse.ReasonBacklog,
		Message: "the repository's timers have reached the limits of a backlog (--backlog-packets, --backlog-bytes): " +
			"wait until some have fired, raise the limit, or see `timer list REPO` and `timer cancel REPO --all`",
	}
	refusedFenced = &refuse.Refusal{
		Code: refuse.CodeFenced, Field: "position.epoch", Reason: refuse.ReasonFenced,
		Message: "a newer epoch of this producer is known; only its newest owner may send",
	}
	refusedUnknownProducer = &refuse.Refusal{
		Code: refuse.CodeUnknownProducer, Field: "position.producer", Reason: refuse.ReasonUnknownProducer,
		Message: "this producer is unknown and its sequence is not 1; open its next epoch and begin at 1",
	}
	refusedTooOld = &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: "position.sequence", Reason: refuse.ReasonTooOld,
		Message: "was accepted so long ago that its receipt is not kept any more",
	}
)

var refusedTooManyCommands = &refuse.Refusal{
	Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonCommands,
	Message: "the partition has too many commands waiting; try again",
}

// refusedSpelling refuses a packet that would create a repository with an invalid name. Either the
// name was not checked before forwarding, or the partition did not restrict names yet. At the next
// attempt the entry node resolves the name.
var refusedSpelling = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "repo_id", RetryAfter: refuse.RetrySoon, Reason: refuse.ReasonInvalid,
	Message: "this name is not allowed for a new repository; send again, and the node corrects the name or reports what is wrong",
}

// invalidPacketRefusal refuses a packet that can never be accepted.
func invalidPacketRefusal(err error) *refuse.Refusal {
	r := &refuse.Refusal{Code: refuse.CodeInvalidArgument, Message: err.Error(), Reason: refuse.ReasonInvalid}
	if field, ok := errors.AsType[*wire.FieldError](err); ok {
		r.Field, r.Message = field.Field, field.Message
	}
	return r
}

func gapRefusal(expected uint64) *refuse.Refusal {
	return &refuse.Refusal{
		Code: refuse.CodeGap, Field: "position.sequence", Expected: expected, Reason: refuse.ReasonGap,
		Message: "leaves a gap: " + strconv.FormatUint(expected, 10) + " is expected; send again from there",
	}
}

// conflictRefusal refuses a packet because the packet with the sequence first has its id.
func conflictRefusal(id []byte, first repository.Seq) *refuse.Refusal {
	owner := fmt.Sprint("packet ", first)
	if first == 0 {
		owner = "an earlier timer or next packet"
	}
	return &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: wire.IDConflictField, Reason: refuse.ReasonInvalid,
		Message: fmt.Sprintf("the id %q belongs to %s, which has another kind or content: give this packet an id of its own, "+
			"or set first_wins (--first-wins) to drop it as a duplicate", id, owner),
	}
}

var refusedOldSend = &refuse.Refusal{Code: refuse.CodeAcceptedEarlier, Field: refusedTooOld.Field, Reason: refusedTooOld.Reason, Message: refusedTooOld.Message}

// SendRefusal is CodeRefusal for a send. Its source deletes a send that was accepted earlier, so that answer has a code of its own.
func SendRefusal(code repository.Code, expected uint64) *refuse.Refusal {
	if code == repository.TooOld {
		return refusedOldSend
	}
	return CodeRefusal(code, expected)
}

// CodeRefusal maps Apply's code for a packet to a refusal. It returns nil for OK and Duplicate.
func CodeRefusal(code repository.Code, expected uint64) *refuse.Refusal {
	switch code {
	case repository.OK, repository.Duplicate:
		return nil
	case repository.Gap:
		return gapRefusal(expected)
	case repository.Fenced:
		return refusedFenced
	case repository.UnknownProducer:
		return refusedUnknownProducer
	case repository.BacklogFull:
		return refusedBacklogFull
	case repository.TimersFull:
		return refusedTimersFull
	case repository.NamespaceFull:
		return refusedNamespaceFull
	case repository.TooOld:
		return refusedTooOld
	case repository.Void:
		return refuse.NotLeader
	case repository.UnknownNamespace:
		return refuse.NamespacePending
	case repository.NameNotAllowed:
		return refusedSpelling
	}
	return refuse.StateUnreadable
}

// outcomeRefusal maps the outcome of a proposed packet to a refusal. It returns nil for a receipt.
func outcomeRefusal(o *intake.Outcome, id []byte) *refuse.Refusal {
	switch o.Failure {
	case intake.NotProposed:
		return refuse.NotLeader
	case intake.Unknown:
		return refuse.Unknown
	}
	if o.Result.Code == repository.Conflict {
		return conflictRefusal(id, o.Result.Seq)
	}
	return CodeRefusal(o.Result.Code, o.Result.Expected)
}

// checkDelay refuses a delay so long that retention would drop the packet before its delivery.
func (p *Partition) checkDelay(id namespace.ID, deliverAfterMs int64) *refuse.Refusal {
	retained := p.RetentionMs(id)
	if retained == 0 || deliverAfterMs < retained {
		return nil
	}
	return invalidPacketRefusal(&wire.FieldError{Field: "deliver_after", Message: fmt.Sprintf(
		"is %v, and packets are retained for %v: the packet would be dropped before it is delivered; "+
			"shorten the delay, or raise the namespace's retention with `namespace set --retention`",
		days.Format(time.Duration(deliverAfterMs)*time.Millisecond), days.Format(time.Duration(retained)*time.Millisecond))})
}

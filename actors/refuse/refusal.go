package refuse

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/messages/wire"
)

// Refusal is why a packet, a settlement or a call was not accepted. Refusals are
// shared: never change one.
type Refusal struct {
	// Code is one of the Code constants.
	Code string
	// Field names the request's field, when one is at fault.
	Field string
	// Message says what happened and what to do.
	Message string
	// RetryAfter is when the same request may succeed; 0: not by waiting.
	RetryAfter time.Duration
	// Expected is the position that a GAP asks for.
	Expected uint64
	// Leader is the public address of the node that leads the packet's partition,
	// where who refuses knows it and is another one; "" otherwise.
	Leader string

	Reason string // the metric's label
}

// Error is the message, behind the field if there is one.
func (r *Refusal) Error() string {
	if r.Field != "" {
		return r.Field + ": " + r.Message
	}
	return r.Message
}

// Retriable says whether the same request may succeed later.
func (r *Refusal) Retriable() bool { return r.RetryAfter > 0 }

// WithRetryAfter returns r with another delay.
func (r *Refusal) WithRetryAfter(d time.Duration) *Refusal {
	c := *r
	c.RetryAfter = d
	return &c
}

// ForRepository returns r with another delay, and with the repository's name before its message.
func (r *Refusal) ForRepository(repo []byte, d time.Duration) *Refusal {
	c := r.WithRetryAfter(d)
	c.Message = string(repo) + ": " + r.Message
	return c
}

// The codes of a Refusal: those of Error in the public API.
const (
	CodeInvalidArgument   = "INVALID_ARGUMENT"
	CodeNotFound          = "NOT_FOUND"
	CodeResourceExhausted = "RESOURCE_EXHAUSTED"
	CodeUnavailable       = "UNAVAILABLE"
	CodeUnknown           = "UNKNOWN"
	CodeGap               = "GAP"
	CodeFenced            = "FENCED"
	CodeUnknownProducer   = "UNKNOWN_PRODUCER"
	CodeStaleLease        = "STALE_LEASE"
	CodeInternal          = "INTERNAL"
)

// The reasons by which refusals are counted.
const (
	ReasonInvalid         = "invalid"
	ReasonMailbox         = "mailbox"
	ReasonBudget          = "budget"
	ReasonInFlight        = "in_flight"
	ReasonBacklog         = "backlog"
	ReasonGap             = "gap"
	ReasonFenced          = "fenced"
	ReasonUnknownProducer = "unknown_producer"
	ReasonTooOld          = "too_old"
	ReasonUnknown         = "unknown"
	ReasonNotLeader       = "not_leader"
	ReasonActors          = "actors"
	ReasonParked          = "parked"
	ReasonPanic           = "panic"
	ReasonStopping        = "stopping"
	ReasonInternal        = "internal"
	ReasonDisk            = "disk"
	ReasonSnapshot        = "snapshot"
	ReasonCommands        = "commands"
	ReasonCallers         = "callers"
)

// Reasons for CountOverload: what is full in front of the relay.
const (
	ReasonHTTPMemory   = "http_memory"
	ReasonGRPCMemory   = "grpc_memory"
	ReasonAnswerMemory = "answer_memory"
	ReasonForwarding   = "forwarding"
)

// RetrySoon is the delay of a refusal that has no queue to compute one from: an
// election, or an actor that comes back.
const RetrySoon = 100 * time.Millisecond

// retryLeaderChange is that of a partition whose leadership is being handed over, as a
// rule: that takes milliseconds. Should it be an election, clients back off.
const retryLeaderChange = 20 * time.Millisecond

func Invalid(field, message string) *Refusal {
	return &Refusal{Code: CodeInvalidArgument, Field: field, Message: message}
}

// OrUnavailable is err as a Refusal, or as it is when it is a context's.
func OrUnavailable(err error) error {
	var r *Refusal
	switch {
	case errors.As(err, &r), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return &Refusal{Code: CodeUnavailable, RetryAfter: RetrySoon, Message: err.Error()}
}

// OrInternal marks what went wrong in the state; refusals stay what they are.
func OrInternal(err error) error {
	var r *Refusal
	if err == nil || errors.As(err, &r) {
		return err
	}
	return &Refusal{Code: CodeInternal, Message: err.Error()}
}

func CheckRepository(repo string) error {
	l := wire.DefaultLimits()
	if repo == "" || len(repo) > l.RepoID || !utf8.ValidString(repo) {
		return Invalid("repo_id", fmt.Sprintf("must be 1 to %d bytes of UTF-8", l.RepoID))
	}
	return nil
}

// DiskFull is for packets that a voter of their partition has no room for. behind is the group that has the most to
// settle; empty: none has anything. nodes are the names of the voters that lack room.
func DiskFull(after time.Duration, behind string, nodes ...string) *Refusal {
	r := &Refusal{
		Code: CodeResourceExhausted, RetryAfter: after, Reason: ReasonDisk,
		Message: "the disk of a node that keeps this partition is nearly full: packets are refused until workers or retention have made room, or --disk-reserve is lowered",
	}
	if len(nodes) > 0 {
		r.Message += "; nodes under their reserve: " + strings.Join(nodes, ", ")
	}
	if behind != "" {
		r.Message += fmt.Sprintf("; group %q has the most still to settle: if nobody works for it, delete it", behind)
	}
	return r
}

// SnapshotThrottle is for packets that come faster than a replica which is being
// sent a snapshot could catch up with.
func SnapshotThrottle(after time.Duration) *Refusal {
	return &Refusal{
		Code: CodeResourceExhausted, RetryAfter: after, Reason: ReasonSnapshot,
		Message: "publishing is slowed down while a replica of this partition catches up; send again",
	}
}

// Refusals that several packages return.
var (
	// NotLeader means that the request was not proposed, because this node does not lead the partition.
	NotLeader = &Refusal{
		Code: CodeUnavailable, RetryAfter: retryLeaderChange, Reason: ReasonNotLeader,
		Message: "the partition has no leader on this node at the moment; send again",
	}
	// Loading means that this node leads the partition, but cannot serve the request yet.
	Loading = &Refusal{
		Code: CodeUnavailable, RetryAfter: RetrySoon,
		Message: "the partition's leader is still finding its leases; send again",
	}
	// Unknown means that the request was proposed, and may or may not be committed.
	Unknown = &Refusal{
		Code: CodeUnknown, RetryAfter: RetrySoon, Reason: ReasonUnknown,
		Message: "the outcome is unknown; send again under the same id or position",
	}
	// Stopping means that the node shuts down.
	Stopping = &Refusal{
		Code: CodeUnavailable, RetryAfter: RetrySoon, Reason: ReasonStopping,
		Message: "the node is stopping; send again",
	}
	// StateUnreadable means that a read of the applied state failed.
	StateUnreadable = &Refusal{
		Code: CodeInternal, Reason: ReasonInternal,
		Message: "the partition's state could not be read; see the node's log",
	}
)

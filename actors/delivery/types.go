package delivery

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/internal/resultcodec"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Delivery is one packet under a lease, as a worker gets it.
type Delivery struct {
	Repo  string
	Seq   repository.Seq
	Token repository.Token
	// Attempt counts from 1.
	Attempt uint32
	// LeaseMs is the lease's length.
	LeaseMs uint32
	// ExpiresMs is the wall-clock time until which the lease is promised.
	ExpiresMs int64
	// AcceptedMs is the log time of acceptance.
	AcceptedMs int64
	// Redelivered is set if the same worker gets the packet again under the same lease.
	Redelivered bool
	// RedriveOf is the sequence of the dead letter that this packet redrives, or 0.
	RedriveOf repository.Seq
	// FirstSeq is the sequence under which a redriven packet was first published, or 0.
	FirstSeq repository.Seq
	// KeyScope is as in the public Delivery.
	KeyScope uint64
	// Suspect is set if the previous attempt ended without a settlement.
	Suspect bool
	// Extra is set if the packet does not use the worker's credit.
	Extra bool
	// StartsFirst is set on the first packet of a lease that the worker should start before those that it has read ahead.
	StartsFirst bool
	// Tenant is empty unless the group has tenants. It is "(none)" if the repository names none.
	Tenant string
	// Superseded is the number of packets that this packet replaces. SupersededMetadata is the metadata of the oldest
	// replaced packet, encoded as in wire.DeliveryView.
	Superseded         uint64
	SupersededMetadata []byte
	// State, StateFollows, Checkpoint and MaxDepth are as in wire.DeliveryView.
	State, Checkpoint []byte
	StateFollows      bool
	MaxDepth          uint32
	// Packet is the packet's protobuf encoding. If SessionConfig.Packed is true, it may still be compressed by wire.Pack.
	// After a pull, the receiver may modify these bytes. On a stream it must not, because they can be a slice of a cached entry.
	Packet []byte

	buffer *packetBuffer // holds Packet; nil if that is not pooled
}

// Outcome is a worker's verdict on one packet.
type Outcome uint8

// The outcomes, with the values of the public enum.
const (
	OutcomeDone  Outcome = 1
	OutcomeRetry Outcome = 2
	OutcomeDead  Outcome = 3
	// OutcomeRelease gives up the packet and the later ones of its lease, without counting an
	// attempt.
	OutcomeRelease Outcome = 4
)

// Settlement ends one delivery.
type Settlement struct {
	Repo    string
	Seq     repository.Seq
	Token   repository.Token
	Outcome Outcome
	// Error, at most 4 KiB, is kept with a retry or a dead letter.
	Error string
	// Result, at most 1 MiB, is stored with OutcomeDone. It must not be modified until the
	// settlement is answered.
	Result []byte
	// RetryAfterMs is the minimum delay of a retry, at most a day. The group's back-off applies if
	// it is longer.
	RetryAfterMs uint32
	// If Uncharged is true, a retry does not count as an attempt, because the packet was not at fault.
	Uncharged bool
	// If Unstarted is true in a release or a retry, this packet and the lease's later packets no longer count against the group's limits.
	Unstarted bool
	// If HoldGroup is true in an uncharged retry, deliveries to the whole group stop. If Cost is not nil, it is the
	// attempt's actual cost, which counts against the group's budget.
	HoldGroup bool
	Cost      *uint32
	// If HoldTenant is true in a retry, deliveries to the packet's tenant stop.
	HoldTenant bool
	// Paid says that a retry's failed attempt may have cost money.
	Paid bool
	// Next holds the packets that are published if the outcome is OutcomeDone. The caller must not modify them until the settlement is answered.
	Next []*waystationv1.CodePacket
	// These fields are allowed with OutcomeDone. State replaces the repository's state unless it
	// is nil. The caller must not modify it until the settlement is answered.
	State         []byte
	CancelTimers  []string
	WithFollowing bool
}

// HasEffects reports whether the settlement stores or publishes anything besides its result. If the node refuses such a settlement,
// the worker still holds the packet.
func (x *Settlement) HasEffects() bool {
	return len(x.Next) > 0 || x.State != nil || len(x.CancelTimers) > 0 || x.WithFollowing
}

func (x *Settlement) check() *refuse.Refusal {
	switch repo := namespace.Plain(x.Repo); {
	case repo == "" || len(repo) > maxRepoName || !utf8.ValidString(repo):
		return refuse.Invalid("repo_id", "must be 1 to 512 bytes of UTF-8")
	case x.Seq == 0:
		return refuse.Invalid("sequence", "must be at least 1")
	case x.Token == 0:
		return refuse.Invalid("lease_token", "must be the token of the delivery")
	case x.Outcome < OutcomeDone || x.Outcome > OutcomeRelease:
		return refuse.Invalid("outcome", "must be done, retry, dead or release")
	case len(x.Error) > maxSettleError || !utf8.ValidString(x.Error):
		return refuse.Invalid("error", "must be at most 4 KiB of UTF-8")
	case len(x.Result) > resultcodec.MaxBytes:
		return refuse.Invalid("result", "must be at most 1 MiB")
	case len(x.Result) > 0 && x.Outcome != OutcomeDone:
		return refuse.Invalid("result", "is allowed only with the outcome done")
	case x.RetryAfterMs > 0 && x.Outcome != OutcomeRetry:
		return refuse.Invalid("retry_after_ms", "is allowed only with the outcome retry")
	case x.Unstarted && x.Outcome != OutcomeRetry && x.Outcome != OutcomeRelease:
		return refuse.Invalid("started", "can be false only with the outcome release or retry")
	case x.HoldGroup && x.Outcome != OutcomeRetry:
		return refuse.Invalid("hold_group", "is allowed only with the outcome retry")
	case x.HoldTenant && x.Outcome != OutcomeRetry:
		return refuse.Invalid("hold_tenant", "is allowed only with the outcome retry")
	case x.Paid && x.Outcome != OutcomeRetry:
		return refuse.Invalid("paid", "is allowed only with the outcome retry")
	case x.Uncharged && x.Outcome != OutcomeRetry:
		return refuse.Invalid("uncharged", "is allowed only with the outcome retry")
	case x.RetryAfterMs > maxRetryAfterMs:
		return refuse.Invalid("retry_after_ms", "must be at most a day")
	case x.HasEffects():
		return x.checkEffects()
	}
	return nil
}

func (x *Settlement) checkEffects() *refuse.Refusal {
	const onlyWithDone = "is allowed only with the outcome done"
	switch failed := x.Outcome != OutcomeDone; {
	case failed && len(x.Next) > 0:
		return refuse.Invalid("next", onlyWithDone)
	case failed && x.State != nil:
		return refuse.Invalid("state", onlyWithDone+": save a checkpoint to keep the progress of a failed attempt")
	case failed && x.WithFollowing:
		return refuse.Invalid("with_following", onlyWithDone)
	case failed:
		return refuse.Invalid("cancel_timers", onlyWithDone)
	case len(x.Next) > wire.MaxNextPackets:
		return refuse.Invalid("next", "must have at most 1,000 packets: let one of them send the others")
	case len(x.CancelTimers) > wire.MaxNextPackets:
		return refuse.Invalid("cancel_timers", "must have at most 1,000 names")
	case len(x.State) > wire.MaxStateBytes:
		return refuse.Invalid("state", fmt.Sprintf("has %d bytes, and may have 256 KiB: store the data elsewhere, and keep a reference", len(x.State)))
	}
	for _, name := range x.CancelTimers {
		if f, bad := errors.AsType[*wire.FieldError](wire.CheckTimerName("cancel_timers", name)); bad {
			return refuse.Invalid(f.Field, f.Message)
		}
	}
	return nil
}

const (
	maxSettleError  = 4 << 10
	maxStoredError  = 512 // Apply truncates a longer error text
	maxRetryAfterMs = 24 * 60 * 60 * 1000
	maxRepoName     = 512
)

// SettleReply answers one settlement.
type SettleReply struct {
	// Index is the settlement's index in the list that was passed to Settle.
	Index int
	Repo  string
	Seq   repository.Seq
	// Refusal is nil if the settlement took effect and is durable. A retry or release that overtakes earlier packets
	// of its lease is answered sooner, and takes effect after them.
	Refusal *refuse.Refusal
	// Dead is set if the settlement made the packet a dead letter.
	Dead bool
}

// ByRepo divides replies into runs that have the same repository, so that the caller looks up each lease once.
func ByRepo(replies []SettleReply) iter.Seq[[]SettleReply] {
	return func(yield func([]SettleReply) bool) {
		for from, to := 0, 1; from < len(replies); to++ {
			if to < len(replies) && replies[to].Repo == replies[from].Repo {
				continue
			}
			if !yield(replies[from:to]) {
				return
			}
			from = to
		}
	}
}

// LeaseRef names a lease.
type LeaseRef struct {
	Repo  string
	Token repository.Token
	// LeaseMs, if not nil, makes a renewal end the lease this long from now: 0 to 43,200,000.
	LeaseMs *uint32
	// Seq, if not 0, gives that time to one packet. The lease ends when the times of all its unsettled packets have passed.
	Seq repository.Seq
	// Received says that a client has sent the renewal, which proves that the lease was handed out. See confirmation.go.
	Received bool
}

func (x *LeaseRef) check() *refuse.Refusal {
	switch repo := namespace.Plain(x.Repo); {
	case repo == "" || len(repo) > maxRepoName:
		return refuse.Invalid("repo_id", "must be 1 to 512 bytes of UTF-8")
	case x.Token == 0:
		return refuse.Invalid("lease_token", "must be the token of the delivery")
	case x.LeaseMs != nil && *x.LeaseMs > maxLeaseMs:
		return refuse.Invalid("lease_ms", "must be at most 43,200,000 (12 hours)")
	case x.LeaseMs == nil && x.Seq != 0:
		return refuse.Invalid("lease_ms", "is required in a renewal with a sequence")
	}
	return nil
}

// RenewReply answers one renewal.
type RenewReply struct {
	// Index is the lease's index in the list that was passed to Renew.
	Index int
	Repo  string
	Token repository.Token
	// ExpiresMs is the wall-clock time until which the lease is promised now.
	ExpiresMs int64
	// Refusal is nil if the lease was renewed.
	Refusal *refuse.Refusal
}

// DefaultCredit is the credit of a worker that names neither a credit nor a batch size.
const DefaultCredit = 32

// OverheadBytes is the maximum size of an encoded delivery, not counting the packet, state, checkpoint and superseded packets.
const OverheadBytes = 96

// Size returns an upper bound on the size of the encoded delivery. It counts the packet at its unpacked size.
func (d *Delivery) Size() int { return d.HeadSize() + wire.UnpackedSize(d.Packet) }

// HeadSize returns an upper bound on the size of the encoded delivery without its packet.
func (d *Delivery) HeadSize() int {
	n := OverheadBytes
	if d.Superseded > 0 {
		n += 1 + binary.MaxVarintLen64 + len(d.SupersededMetadata)
	}
	if d.State != nil || d.StateFollows || d.Checkpoint != nil || d.MaxDepth != 0 {
		n += 3*binary.MaxVarintLen64 + len(d.State) + len(d.Checkpoint)
	}
	return n
}

// setReplaced fills in the delivery's information about the superseded packets.
func (d *Delivery) setReplaced(r *repository.Replaced) {
	d.Superseded = r.Count
	r.EachMetadata(func(k, v []byte) { d.SupersededMetadata = wire.AppendSupersededPair(d.SupersededMetadata, k, v) })
}

// CountFitting returns how many leading deliveries fit into a message of maxBytes. A larger packet
// gets a message of its own. Stock gRPC clients refuse a message above 4 MiB, and lose all
// deliveries in it.
func CountFitting(list []Delivery, maxBytes int) int {
	size := 0
	for i := range list {
		if size += list[i].Size(); size > maxBytes && i > 0 {
			return i
		}
	}
	return len(list)
}

// ReleaseSettlements returns the settlements that release deliveries which a pull does not return.
// It skips redeliveries, because a named worker keeps its earlier leases for its next pull.
func ReleaseSettlements(list []Delivery) (out []Settlement) {
	for i := range list {
		if d := &list[i]; !d.Redelivered {
			out = append(out, Settlement{Repo: d.Repo, Seq: d.Seq, Token: d.Token, Outcome: OutcomeRelease, Unstarted: true})
		}
	}
	return out
}

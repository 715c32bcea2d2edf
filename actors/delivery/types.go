package delivery

import (
	"unicode/utf8"

	"github.com/waystation/waystation/actors/internal/resultcodec"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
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
	// Redelivered: an open grant that is handed to the same worker again.
	Redelivered bool
	// RedriveOf is the dead letter that it was before it was redriven; 0: none.
	RedriveOf repository.Seq
	// FirstSeq is the number under which a redriven packet was published; 0: it was never redriven.
	FirstSeq repository.Seq
	// Suspect: each attempt before ended without a word of its worker.
	Suspect bool
	// Packet is the packet's protobuf bytes as sent. The receiver owns them.
	Packet []byte
}

// Outcome is what a worker says of one packet.
type Outcome uint8

// The outcomes, with the values of the public enum.
const (
	OutcomeDone  Outcome = 1
	OutcomeRetry Outcome = 2
	OutcomeDead  Outcome = 3
	// OutcomeRelease gives the packet back, and those behind it under the lease. Nothing is charged.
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
	// Result, at most 1 MiB, is kept with what is done. It must not be changed
	// until the settlement is answered.
	Result []byte
	// RetryAfterMs is the least delay of a retry, in milliseconds, a day at most;
	// the group's back-off counts where it is longer. 0: that alone.
	RetryAfterMs uint32
	// Uncharged, with a retry: the attempt does not count, as the packet was not at fault. It does count until the
	// partition's feature level is repository.Level6.
	Uncharged bool
}

func (x *Settlement) check() *refuse.Refusal {
	switch {
	case x.Repo == "" || len(x.Repo) > maxRepoName || !utf8.ValidString(x.Repo):
		return refuse.Invalid("repo_id", "must be 1 to 512 bytes of UTF-8")
	case x.Seq == 0:
		return refuse.Invalid("sequence", "must be at least 1")
	case x.Token == 0:
		return refuse.Invalid("lease_token", "must be the delivery's")
	case x.Outcome < OutcomeDone || x.Outcome > OutcomeRelease:
		return refuse.Invalid("outcome", "must be done, retry, dead or release")
	case len(x.Error) > maxSettleError || !utf8.ValidString(x.Error):
		return refuse.Invalid("error", "must be at most 4 KiB of UTF-8")
	case len(x.Result) > resultcodec.MaxBytes:
		return refuse.Invalid("result", "must be at most 1 MiB")
	case len(x.Result) > 0 && x.Outcome != OutcomeDone:
		return refuse.Invalid("result", "goes with the outcome done only")
	case x.RetryAfterMs > 0 && x.Outcome != OutcomeRetry:
		return refuse.Invalid("retry_after_ms", "goes with the outcome retry only")
	case x.Uncharged && x.Outcome != OutcomeRetry:
		return refuse.Invalid("uncharged", "goes with the outcome retry only")
	case x.RetryAfterMs > maxRetryAfterMs:
		return refuse.Invalid("retry_after_ms", "must be at most a day")
	}
	return nil
}

const (
	maxSettleError  = 4 << 10
	MaxBytes        = 1 << 20
	maxRetryAfterMs = 24 * 60 * 60 * 1000
	maxRepoName     = 512
)

// SettleReply answers one settlement.
type SettleReply struct {
	// Index is its place in the slice that was given to Settle.
	Index int
	Repo  string
	Seq   repository.Seq
	// Refusal is why it did not take effect; nil: it did, durably.
	Refusal *refuse.Refusal
	// Dead says that the settlement made the packet a dead letter.
	Dead bool
}

// LeaseRef names a lease.
type LeaseRef struct {
	Repo  string
	Token repository.Token
}

// RenewReply answers one renewal.
type RenewReply struct {
	// Index is its place in the slice that was given to Renew.
	Index int
	Repo  string
	Token repository.Token
	// ExpiresMs is the wall-clock time until which the lease is promised now.
	ExpiresMs int64
	// Refusal is why the lease was not renewed; nil: it was.
	Refusal *refuse.Refusal
}

// DefaultCredit is the credit of a worker that names neither a credit nor a batch size.
const DefaultCredit = 32

// OverheadBytes bounds what a delivery has in a message beside its packet, in bytes.
const OverheadBytes = 96

// CountFitting is how many of the deliveries, from the first on, go into one message of most bytes. A larger packet goes into a
// message of its own: stock gRPC clients refuse messages above 4 MiB, and lose all that is in them.
func CountFitting(list []Delivery, most int) int {
	size := 0
	for i := range list {
		if size += len(list[i].Packet) + OverheadBytes; size > most && i > 0 {
			return i
		}
	}
	return len(list)
}

// ReleaseSettlements are the settlements that give deliveries back which a pull does not return. A worker that pulls again under its
// name keeps what it held before.
func ReleaseSettlements(list []Delivery) (out []Settlement) {
	for i := range list {
		if d := &list[i]; !d.Redelivered {
			out = append(out, Settlement{Repo: d.Repo, Seq: d.Seq, Token: d.Token, Outcome: OutcomeRelease})
		}
	}
	return out
}

package state

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Result is a worker's stored result for a packet.
type Result struct {
	Compressed bool  // Data is compressed with zstd
	UntilMs    int64 // log time at which it expires
	Data       []byte
	Seq        record.Seq // the packet's last sequence, which differs from the requested one after a redrive
	Skipped    SkipCause
	Successor  record.Seq
	Empty      bool // the packet is done, and its worker has returned no result
}

// maxResultRedirects limits how many redirects ResultOf follows.
const maxResultRedirects = 16

// ReadOutcome returns a group's unexpired result for a packet, or the record of why the packet was skipped.
func (st *Partition) ReadOutcome(id record.GroupID, repo []byte, seq record.Seq, now int64) (x Result, ok bool, err error) {
	for range maxResultRedirects {
		moved, err := st.readResult(id, repo, seq, &x)
		if err != nil || moved == 0 {
			return x, x.UntilMs > max(now, st.LogTimeMs), err
		}
		seq = moved
	}
	return Result{}, false, nil
}

// readResult reads the result stored under seq into x, or returns the sequence that it redirects
// to. If there is no record, x.UntilMs is 0.
func (st *Partition) readResult(id record.GroupID, repo []byte, seq record.Seq, x *Result) (moved record.Seq, err error) {
	*x = Result{Seq: seq}
	newestMs := int64(0)
	for b := range st.BucketsOf(st.Namespace(namespace.Of(repo))) {
		if b.Timed {
			continue
		}
		key := st.Keys.Result(b.ID, id, string(repo), seq)
		v, ok, err := st.Get(key)
		if err != nil {
			return 0, err
		}
		if !ok {
			continue
		}
		o, ok := record.DecodeOutcome(v)
		if !ok {
			return 0, Corrupt(key, "result")
		}
		if o.UntilMs < newestMs {
			continue
		}
		if newestMs, moved = o.UntilMs+1, o.To; moved == 0 {
			*x = Result{Compressed: o.Flags&record.ResultCompressed != 0, UntilMs: o.UntilMs, Data: bytes.Clone(o.Data), Seq: seq}
			if x.Empty = SkipCause(o.Skipped) == NotSkipped; !x.Empty {
				x.Skipped, x.Successor = SkipCause(o.Skipped), o.Successor
			}
		}
		if !b.IsShared() { // with several classes, an older bucket may have the later result
			break
		}
	}
	return moved, nil
}

// LoadCancelRecord returns a packet's cancellation. seq may be the packet's current sequence or an earlier one. If
// there is no cancellation, the result's time is 0.
func (st *Partition) LoadCancelRecord(repo string, seq record.Seq) (c record.Cancellation, err error) {
	if c, err = st.ReadCancelRecord(repo, seq); err != nil || c.AtMs == 0 || c.Seq == seq {
		return c, err
	}
	return st.ReadCancelRecord(repo, c.Seq)
}

func (st *Partition) ReadCancelRecord(repo string, seq record.Seq) (c record.Cancellation, err error) {
	if found, err := st.GetRecord(st.Keys.Cancelled(repo, seq), c.Decode); !found {
		return record.Cancellation{}, err
	}
	return c, nil
}

// SkipCause says why a group will not process a packet.
type SkipCause uint8

// The causes. They are stored: never renumber.
const (
	SkippedBySeek      SkipCause = 1
	SkippedByPurge     SkipCause = 2
	SkippedByDiscard   SkipCause = 3 // the packet's dead letter was discarded
	SkippedByCancel    SkipCause = 4 // the packet was cancelled only in this group
	SkippedBySuccessor SkipCause = 5 // queries report StateSuperseded instead
	SkippedByExpiry    SkipCause = 6 // the group has record.ExpiryDelete
	NotSkipped         SkipCause = 7 // the packet is done despite its dead letter; ReadOutcome reports Result.Empty instead
)

// String returns the cause's name in the API, or "" for 0.
func (c SkipCause) String() string {
	switch c {
	case SkippedBySeek:
		return "skipped"
	case SkippedByPurge:
		return "purged"
	case SkippedByDiscard:
		return "discarded"
	case SkippedByCancel:
		return "cancelled"
	case SkippedByExpiry:
		return "expired"
	}
	return ""
}

package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/invariant"
)

// HeadAttempts records the delivery attempts of a lane's first unsettled packet of one priority. Each priority has a
// separate record, so that a packet keeps its failures when a higher priority overtakes it.
type HeadAttempts struct {
	Seq         Seq
	Attempts    uint32
	NotBeforeMs int64 // end of the back-off; if not 0, the packet has failed, and is delivered alone unless attempts are unlimited
	Failures    FailureHistory
}

// Failure is one failed attempt at a packet.
type Failure struct {
	AtMs int64 // log time
	// Silent is true if the lease expired without a settlement.
	Silent bool
	Error  string
	// Worker is the worker that held the lease. It is empty in the records of release 0.1.0.
	Worker Worker
	// Blame is always BlamePacket in records from before release 0.5.0.
	Blame Blame
}

// Blame says what caused a failure, as the worker has judged it.
type Blame uint8

// The values are stored: never renumber.
const (
	BlamePacket  Blame = iota
	BlameService       // the attempt was not counted
	BlameTenant        // the worker has held the tenant
	BlameGroup         // the worker has held the group
)

// Flags of a stored failure.
const (
	failureSilent = 1 << 0
	failureWorker = 1 << 1

	failureBlameShift = 2
)

func (x *Failure) flags() (flags byte) {
	if x.Silent {
		flags |= failureSilent
	}
	if x.Worker != (Worker{}) {
		flags |= failureWorker
	}
	return flags | byte(x.Blame)<<failureBlameShift
}

// FailureHistory holds a packet's latest failures, oldest first.
type FailureHistory []Failure

// Limits of a FailureHistory: the number of failures, and the length of each error text.
const (
	MaxFailuresKept = 10
	MaxErrorBytes   = 512
)

// Add returns a copy of the history with x appended. It copies because dead letters and lanes share the list.
func (f FailureHistory) Add(x Failure) FailureHistory {
	if n := len(f) - MaxFailuresKept + 1; n > 0 {
		f = f[n:]
	}
	return append(f[:len(f):len(f)], x)
}

// Newest returns the last failure, or the zero value.
func (f FailureHistory) Newest() Failure {
	if len(f) == 0 {
		return Failure{}
	}
	return f[len(f)-1]
}

// LastError returns the text of the last failure.
func (f FailureHistory) LastError() string { return f.Newest().Error }

// AllSilent reports whether there are failures and all were lease expiries. The packet may then be
// crashing its workers.
func (f FailureHistory) AllSilent() bool {
	for i := range f {
		if !f[i].Silent {
			return false
		}
	}
	return len(f) > 0
}

func (f FailureHistory) append(b []byte) []byte {
	b = append(b, byte(len(f)))
	at := int64(0)
	for i := range f {
		x := &f[i]
		b = binary.AppendVarint(b, x.AtMs-at)
		at = x.AtMs
		flags := x.flags()
		b = AppendBytes(append(b, flags), x.Error)
		if flags&failureWorker != 0 {
			b = x.Worker.Append(b)
		}
	}
	return b
}

func (f *FailureHistory) decode(d *decode.Decoder) {
	*f = nil
	at := int64(0)
	n := int(d.Byte())
	if n > MaxFailuresKept {
		d.Fail()
	}
	for ; n > 0 && d.Err() == nil; n-- {
		at += d.Varint()
		flags := d.Byte()
		x := Failure{AtMs: at, Silent: flags&failureSilent != 0, Blame: Blame(flags >> failureBlameShift & 3), Error: string(d.Bytes())}
		if flags&failureWorker != 0 {
			x.Worker = readWorker(d)
		}
		*f = append(*f, x)
	}
}

// ForPacket returns h if it describes packet seq, and an empty record otherwise.
func (h *HeadAttempts) ForPacket(seq Seq) HeadAttempts {
	if h.Seq != seq {
		return HeadAttempts{Seq: seq}
	}
	return *h
}

// Refund takes back the attempt that the grant counted, because the packet was not run. The record
// is kept only if the packet has earlier attempts or failures.
func (h *HeadAttempts) Refund(cursor Seq) {
	if h.Seq <= cursor || h.Attempts == 0 || invariant.Broken(invariant.ReleaseCounted) {
		return
	}
	if h.Attempts--; h.Attempts == 0 && h.NotBeforeMs == 0 {
		*h = HeadAttempts{}
	}
}

// DeadReason returns why the packet becomes a dead letter after a failure, or 0 if it is retried.
func (h *HeadAttempts) DeadReason(maxAttempts uint64, rejected bool) Reason {
	switch {
	case rejected:
		return ReasonRejected
	case maxAttempts == 0 || uint64(h.Attempts) < maxAttempts:
		return 0
	case h.Failures.AllSilent():
		return ReasonPoison
	}
	return ReasonAttempts
}

package repository

import "encoding/binary"

// headAttempts is what became of the first packet of a priority so far. There is one for
// each: what overtakes a packet that fails must not make its failures forgotten.
type headAttempts struct {
	seq         Seq
	attempts    uint32
	notBeforeMs int64 // back-off: it holds the lane. Not 0: it failed, and comes alone
	failures    failureHistory
}

// Failure is one attempt at a packet that failed.
type Failure struct {
	AtMs int64 // log time
	// Silent says that the lease ran out: no worker said anything.
	Silent bool
	Error  string
	// Worker had the packet. It is empty for failures below Level7.
	Worker Worker
}

// Flags of a stored failure.
const (
	failureSilent = 1 << 0
	failureWorker = 1 << 1
)

func (x *Failure) flags() (flags byte) {
	if x.Silent {
		flags |= failureSilent
	}
	if x.Worker != (Worker{}) {
		flags |= failureWorker
	}
	return flags
}

// failureHistory are the last attempts that failed, oldest first.
type failureHistory []Failure

// maxFailuresKept bounds how many attempts are remembered, maxErrorBytes what is kept
// of each one's text, in bytes.
const (
	maxFailuresKept = 10
	maxErrorBytes   = 512
)

// add appends to a copy: dead letters and lanes share the list.
func (f failureHistory) add(x Failure) failureHistory {
	if n := len(f) - maxFailuresKept + 1; n > 0 {
		f = f[n:]
	}
	return append(f[:len(f):len(f)], x)
}

// newest is the last failure, or the zero value.
func (f failureHistory) newest() Failure {
	if len(f) == 0 {
		return Failure{}
	}
	return f[len(f)-1]
}

// lastError is the newest one's text.
func (f failureHistory) lastError() string { return f.newest().Error }

// allSilent says whether no worker ever said what was wrong: the packet may be what
// kills them.
func (f failureHistory) allSilent() bool {
	for i := range f {
		if !f[i].Silent {
			return false
		}
	}
	return len(f) > 0
}

func (f failureHistory) append(b []byte) []byte {
	b = append(b, byte(len(f)))
	at := int64(0)
	for i := range f {
		x := &f[i]
		b = binary.AppendVarint(b, x.AtMs-at)
		at = x.AtMs
		flags := x.flags()
		b = appendBytes(append(b, flags), x.Error)
		if flags&failureWorker != 0 {
			b = x.Worker.append(b)
		}
	}
	return b
}

func (f *failureHistory) decode(d *decoder) {
	*f = nil
	at := int64(0)
	n := int(d.byte())
	if n > maxFailuresKept {
		d.fail()
	}
	for ; n > 0 && d.err == nil; n-- {
		at += d.varint()
		flags := d.byte()
		x := Failure{AtMs: at, Silent: flags&failureSilent != 0, Error: string(d.bytes())}
		if flags&failureWorker != 0 {
			x.Worker = d.worker()
		}
		*f = append(*f, x)
	}
}

// forPacket is what is known forPacket the packet.
func (h *headAttempts) forPacket(seq Seq) headAttempts {
	if h.seq != seq {
		return headAttempts{seq: seq}
	}
	return *h
}

// refund takes the attempt back that the grant charged: it never ran. What is
// known of it stays only if it failed before.
func (h *headAttempts) refund(cursor Seq) {
	if h.seq <= cursor || h.attempts == 0 {
		return
	}
	if h.attempts--; h.attempts == 0 && h.notBeforeMs == 0 {
		*h = headAttempts{}
	}
}

// deadReason is why the head is given up after a failure; 0: it is tried again.
func (h *headAttempts) deadReason(maxAttempts uint64, rejected bool) Reason {
	switch {
	case rejected:
		return ReasonRejected
	case uint64(h.attempts) < maxAttempts:
		return 0
	case h.failures.allSilent():
		return ReasonPoison
	}
	return ReasonAttempts
}

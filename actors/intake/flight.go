package intake

import "github.com/waystation/waystation/actors/repository"

// Failure says that a packet's outcome is not what Apply decided.
type Failure uint8

// The failures.
const (
	Decided     Failure = iota // none: Apply decided
	NotProposed                // certainly not in the log
	Unknown                    // in the log or not
)

// Outcome is what became of a proposed packet.
type Outcome struct {
	Result  repository.PublishResult
	Failure Failure
}

func (o *Outcome) accepted() bool {
	return o.Failure == Decided && (o.Result.Code == repository.OK || o.Result.Code == repository.Duplicate)
}

// Flight is a packet that was proposed, or is about to be. Between Offer and
// Resolve the caller may use Outcome and Next; the rest is the Filter's.
type Flight[W any] struct {
	// Outcome is set by the caller before Resolve.
	Outcome Outcome
	// Next links flights that are handed on together.
	Next *Flight[W]

	owner    *Filter[W]
	producer *producerState[W] // nil: found by id
	chain    uint64            // the producer's row in which it flies; 0: in none
	id       string
	crc      uint32
	attached []attachedResend[W]
}

type attachedResend[W any] struct {
	waiter W
	crc    uint32
}

// maxFreeFlights bounds what an idle filter keeps of flights.
const maxFreeFlights = 128

func (f *Filter[W]) newFlight(p *Packet) *Flight[W] {
	f.unresolved++
	var fl *Flight[W]
	if n := len(f.free); n > 0 {
		fl = f.free[n-1]
		f.free = f.free[:n-1]
	} else if !f.inline.flightUsed {
		f.inline.flightUsed = true
		fl = &f.inline.flight
	} else {
		fl = &Flight[W]{}
	}
	fl.owner, fl.crc = f, p.ContentCRC
	return fl
}

func (f *Filter[W]) recycle(fl *Flight[W]) {
	*fl = Flight[W]{}
	if f.free == nil {
		f.free = f.inline.free[:0]
	}
	if len(f.free) < maxFreeFlights {
		f.free = append(f.free, fl)
	}
}

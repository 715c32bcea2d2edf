package intake

import "github.com/waystation/waystation/actors/repository"

// Failure says why a packet has no decision from Apply.
type Failure uint8

// The failures.
const (
	Decided     Failure = iota // no failure: Apply decided
	NotProposed                // the packet is certainly not in the log
	Unknown                    // the packet may or may not be in the log
)

// Outcome is the result of proposing a packet.
type Outcome struct {
	Result  repository.PublishResult
	Failure Failure
}

func (o *Outcome) accepted() bool {
	return o.Failure == Decided && (o.Result.Code == repository.OK || o.Result.Code == repository.Duplicate)
}

// Flight tracks a packet from its Propose verdict until Resolve. In that time the caller may use
// Outcome and Next.
type Flight[W any] struct {
	// Outcome is set by the caller before Resolve.
	Outcome Outcome
	// Next lets the caller link flights into a list.
	Next *Flight[W]

	owner       *Filter[W]
	producer    *producerState[W] // nil: the flight is tracked by its id
	chain       uint64            // the producer's chain that it belongs to; 0: none
	id          string
	fingerprint repository.Fingerprint
	mustMatch   bool
	attached    []attachedResend[W]
}

// decidesFor reports whether the flight's outcome also answers p, which has the same id or position.
func (fl *Flight[W]) decidesFor(p *Packet) bool {
	return p.MustMatch == fl.mustMatch && (!p.MustMatch || p.Fingerprint == fl.fingerprint)
}

type attachedResend[W any] struct {
	waiter      W
	fingerprint repository.Fingerprint
}

// maxFreeFlights limits the flights that a filter keeps for reuse.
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
	fl.owner, fl.fingerprint, fl.mustMatch = f, p.Fingerprint, p.MustMatch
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

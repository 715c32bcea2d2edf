package order

// Verdict is what an answer says about one try.
type Verdict uint8

// The verdicts.
const (
	// Accepted: the packet has its receipt.
	Accepted Verdict = iota
	// Refused for good: the packet can never be accepted.
	Refused
	// Busy: this try was refused for load; a later one may be accepted.
	Busy
	// Unavailable: nobody was there to take this try; a later one may be accepted.
	Unavailable
	// Unknown: this try may have been accepted.
	Unknown
	// Gap: a number before this one was not accepted, so this one was not.
	Gap
	// UnknownProducer: the server has no record of the producer.
	UnknownProducer
	// Fenced: the server has a record under a higher epoch.
	Fenced
)

// Answer is what came back for a try.
type Answer struct {
	Verdict Verdict
	// Expected is the number that a Gap asks for.
	Expected uint64
	// DelayMs is how long the server asks to wait before the next try.
	DelayMs int64
}

// Answer takes the answer to the open try of key, and says whether the packet
// ended with it. Otherwise it will be sent again, unless it was withdrawn: then
// Ended has it once it was not accepted.
func (l *Lane[T]) Answer(key uint64, a Answer) (payload T, ended bool) {
	e := l.packets.find(key)
	if e == nil || e.state != inFlight {
		return payload, false
	}
	l.inFlight--
	e.state = queued
	l.delayMs = max(l.delayMs, a.DelayMs)
	payload = e.payload
	switch a.Verdict {
	case Accepted:
		l.accept(e)
		return payload, true
	case Refused:
		l.reject(e)
		l.dropEnded()
		return payload, true
	case Unknown:
		e.maybeAccepted = true
		l.refused = true
		if !e.resendable {
			l.reject(e)
			l.dropEnded()
			return payload, true
		}
	case Busy:
		l.halveLimit()
		l.refused = true
	case Unavailable:
		l.refused = true
	case Gap:
		l.handleGap(e, a.Expected)
	case UnknownProducer:
		e.maybeAccepted = false
		// While the first number has no receipt, there is no record because it was
		// refused: it is sent again. Later the record is lost, and only another
		// epoch can go on.
		if l.packets.at(l.packets.head).seq <= 1 {
			l.refused = true
		} else {
			l.needsEpoch = true
		}
	case Fenced:
		l.fenced, l.needsEpoch = true, true
	}
	l.startResolving()
	if e.withdrawn && !e.maybeAccepted {
		l.endedPackets = append(l.endedPackets, Ended[T]{Payload: payload})
		l.reject(e)
		l.dropEnded()
	}
	return payload, false
}

func (l *Lane[T]) accept(e *queuedPacket[T]) {
	l.accepted = true
	if l.receipts++; l.receipts >= l.limit && l.limit < MaxInFlight {
		// Half of it in each round trip: a lane that was cut to the least is back
		// within a dozen.
		l.limit = min(MaxInFlight, l.limit+l.limit/2)
		l.receipts = 0
	}
	l.markEnded(e)
	l.dropEnded()
}

// halveLimit halves the limit, once a round: the refusals of one round have one cause.
func (l *Lane[T]) halveLimit() {
	if !l.limitHalved {
		l.limitHalved = true
		l.limit = max(minInFlightLimit, min(l.limit, l.peak)/2)
		l.receipts = 0
	}
}

// handleGap: what the server expects lies before this number, so it was not accepted.
// If it expects one that we have the receipt of, it lost what it knew (a restore),
// and the numbers must begin anew.
func (l *Lane[T]) handleGap(e *queuedPacket[T], expected uint64) {
	if expected <= e.seq {
		e.maybeAccepted = false
	}
	if oldest := l.packets.at(l.packets.head).seq; oldest != 0 && expected < oldest {
		l.needsEpoch = true
	}
}

// Lost ends all open tries: their outcome is unknown.
func (l *Lane[T]) Lost() {
	if l.inFlight == 0 {
		return
	}
	for key := l.packets.head; key < l.packets.tail; key++ {
		e := l.packets.at(key)
		if e.state != inFlight {
			continue
		}
		e.state, e.maybeAccepted = queued, true
		if !e.resendable {
			l.endedPackets = append(l.endedPackets, Ended[T]{Payload: e.payload, MaybeAccepted: true})
			l.reject(e)
		}
	}
	l.inFlight, l.lost = 0, true
	l.dropEnded()
	l.startResolving()
}

// GiveUp ends the queued packets for which old says so. It looks at them in
// order, up to the first that is not old.
func (l *Lane[T]) GiveUp(old func(T) bool) {
	for key := l.packets.head; key < l.packets.tail; key++ {
		e := l.packets.at(key)
		if e.state == ended {
			continue
		}
		if !old(e.payload) {
			break
		}
		if e.state == queued {
			l.endedPackets = append(l.endedPackets, Ended[T]{Payload: e.payload, MaybeAccepted: e.maybeAccepted})
			l.reject(e)
		}
	}
	l.dropEnded()
}

// Stop ends everything, for good: open and queued packets are handed out by
// Ended, and nothing is sent any more.
func (l *Lane[T]) Stop() {
	for key := l.packets.head; key < l.packets.tail; key++ {
		if e := l.packets.at(key); e.state != ended {
			l.endedPackets = append(l.endedPackets, Ended[T]{Payload: e.payload, MaybeAccepted: e.maybeAccepted || e.state == inFlight})
			l.markEnded(e)
		}
	}
	l.inFlight, l.mode = 0, stopped
	l.dropEnded()
}

// Ended hands the packets out that ended without an answer of their own, once.
func (l *Lane[T]) Ended() []Ended[T] {
	d := l.endedPackets
	l.endedPackets = nil
	return d
}

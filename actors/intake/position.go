package intake

import (
	"unique"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/fifo"
)

// producerState tracks one producer's packets in flight. Within the newest epoch, packets whose positions are
// consecutive form a chain: flights[i] has the position first+i.
type producerState[W any] struct {
	name       unique.Handle[string] // interned: each packet is compared with it, and one shared copy stays in the CPU cache
	known      bool                  // epoch, first and the chain are valid
	guessed    bool                  // those fields come from a packet with AssumeNext; check them against the state before use
	epoch      uint64
	first      uint64
	flights    fifo.Queue[*Flight[W]]
	chain      uint64 // number of the current chain, from 1
	unresolved int    // number of flights, of any chain or none
}

func (x *producerState[W]) expected() uint64 { return x.first + uint64(x.flights.Len()) }

// startChain starts a new chain. The old chain's flights continue, but no resend can attach to them
// any more.
func (x *producerState[W]) startChain(epoch, first uint64) {
	x.flights.Clear()
	x.chain++
	x.epoch, x.first, x.known, x.guessed = epoch, first, true, false
}

// startGuessedChain starts a chain that was not checked against the state.
func (x *producerState[W]) startGuessedChain(epoch, first uint64) {
	x.startChain(epoch, first)
	x.guessed = true
}

// reset drops the chain. The next packet starts a new one from the applied state, or from its own
// position if it has AssumeNext set.
func (x *producerState[W]) reset() {
	x.startChain(0, 0)
	x.known = false
}

// resolve records a flight's outcome. Unless the chain's first flight was accepted, the chain may
// be wrong: Apply will refuse the later flights, and the state must say where to continue.
func (x *producerState[W]) resolve(fl *Flight[W]) {
	x.unresolved--
	switch {
	case fl.chain != x.chain: // it is not in the current chain
	case x.guessed && fl.Outcome.Result.Code != repository.OK:
		x.startGuessedChain(x.epoch, x.first) // wrong guess: stay guessed, so that the next packet reads the state
	case !fl.Outcome.accepted() || x.flights.Peek(0) != fl:
		x.reset()
	default:
		x.guessed = false
		x.flights.Pop()
		x.first++
	}
}

// offerPosition decides by the position alone. A packet with a known id must still be proposed, or
// the producer's position would not advance.
func (f *Filter[W]) offerPosition(p *Packet, st State) (Verdict[W], error) {
	x, err := f.producerOf(p, st)
	if err != nil {
		return Verdict[W]{}, err
	}
	return f.checkPosition(x, p, st)
}

func (f *Filter[W]) checkPosition(x *producerState[W], p *Packet, st State) (Verdict[W], error) {
	switch {
	case !x.known && p.Sequence != 1 && (f.untrackedFlights || x.unresolved > 0):
		// The producer's earlier packets may still be in flight.
		return f.proposeUnchained(x, p), nil
	case !x.known && p.Sequence != 1:
		// No packet of the producer is accepted or in flight. If this one were proposed, a later
		// valid packet with the same position would attach to its refusal.
		return answerVerdict[W](repository.PublishResult{Code: repository.UnknownProducer}), nil
	case !x.known || p.Epoch > x.epoch && p.Sequence == 1:
		// This is the first packet seen of this producer or epoch. Only Apply can decide whether it
		// is valid, because only Apply sees all proposals.
		if x.unresolved < f.limit {
			x.startChain(p.Epoch, p.Sequence)
		}
	case p.Epoch > x.epoch:
		return f.offerGap(x, p, st, 1)
	case p.Epoch < x.epoch:
		return f.offerOldEpoch(x, p, st)
	case p.Sequence < x.first:
		return f.offerApplied(x, p, st)
	case p.Sequence < x.expected():
		if first := x.flights.Peek(int(p.Sequence - x.first)); first.decidesFor(p) {
			return f.attachVerdict(first), nil
		}
		return f.proposeUnchained(x, p), nil
	case p.Sequence > x.expected():
		return f.offerGap(x, p, st, x.expected())
	}
	if x.unresolved >= f.limit {
		return Verdict[W]{Action: Busy}, nil
	}
	fl := f.newProducerFlight(x, p)
	fl.chain = x.chain
	x.flights.Push(fl)
	return Verdict[W]{Action: Propose, Flight: fl}, nil
}

// offerGap refuses a packet that leaves a gap, unless the state is ahead of the chain. That can
// happen after a failure, when flights of the previous chain were accepted anyway. A refusal would
// then request a packet that the sender has a receipt for and has discarded.
func (f *Filter[W]) offerGap(x *producerState[W], p *Packet, st State, expected uint64) (Verdict[W], error) {
	epoch, last, known, err := st.Position(p.Producer)
	switch {
	case err != nil:
		return Verdict[W]{}, err
	case known && (epoch > x.epoch || epoch == x.epoch && last >= x.expected()):
		x.startChain(epoch, last+1)
		return f.checkPosition(x, p, st) // no endless recursion: the chain has caught up with the state
	}
	return answerVerdict[W](repository.PublishResult{Code: repository.Gap, Expected: expected}), nil
}

// offerOldEpoch refuses a lower epoch only once a higher one is applied. A higher epoch that is
// only in flight may still be refused itself.
func (f *Filter[W]) offerOldEpoch(x *producerState[W], p *Packet, st State) (Verdict[W], error) {
	epoch, _, known, err := st.Position(p.Producer)
	if err != nil {
		return Verdict[W]{}, err
	}
	if known && epoch > p.Epoch {
		return answerVerdict[W](repository.PublishResult{Code: repository.Fenced}), nil
	}
	return f.proposeUnchained(x, p), nil
}

// offerApplied repeats the receipt of a position that is no longer in flight.
func (f *Filter[W]) offerApplied(x *producerState[W], p *Packet, st State) (Verdict[W], error) {
	seq, code, err := st.Receipt(p.Producer, p.Epoch, p.Sequence)
	if err != nil {
		return Verdict[W]{}, err
	}
	if code == repository.Duplicate || code == repository.TooOld || code == repository.Fenced {
		res := repository.PublishResult{Code: code, Seq: seq}
		if code == repository.Duplicate && len(p.ID) > 0 {
			// Like the first reply, say whether the content differs from that of the id's packet.
			known, stored, found, err := st.FindID(p.ID)
			if err != nil {
				return Verdict[W]{}, err
			}
			res.ContentDiffers = found && known == seq && stored.Differs(p.Fingerprint)
		}
		if !res.ContentDiffers || !p.MustMatch {
			return answerVerdict[W](res), nil
		}
	}
	return f.proposeUnchained(x, p), nil
}

// proposeUnchained proposes a packet outside its producer's chain, because the state gave no
// definite answer. Apply decides, and no resend attaches to the flight.
func (f *Filter[W]) proposeUnchained(x *producerState[W], p *Packet) Verdict[W] {
	if x.unresolved >= f.limit {
		return Verdict[W]{Action: Busy}
	}
	return Verdict[W]{Action: Propose, Flight: f.newProducerFlight(x, p)}
}

func (f *Filter[W]) newProducerFlight(x *producerState[W], p *Packet) *Flight[W] {
	fl := f.newFlight(p)
	fl.producer = x
	x.unresolved++
	return fl
}

// maxProducers is the number of producers from which idle ones are evicted. Every process that ever
// publishes is a producer.
const maxProducers = 16

// producerOf returns the state of a packet's producer. If that is unknown or guessed, it is read
// from the applied state, unless Packet.AssumeNext allows a first guess.
func (f *Filter[W]) producerOf(p *Packet, st State) (*producerState[W], error) {
	x := f.lastProducer
	if x == nil || x.name.Value() != string(p.Producer) {
		x = f.findProducer(p.Producer)
	}
	if x == nil {
		x = f.addProducer(string(p.Producer))
	}
	switch {
	case x.known && !x.guessed:
	case p.AssumeNext && !f.untrackedFlights && !x.known && x.unresolved == 0:
		x.startGuessedChain(p.Epoch, p.Sequence)
	default:
		epoch, last, known, err := st.Position(p.Producer)
		if err != nil {
			return nil, err
		}
		x.syncWithState(epoch, last, known)
	}
	f.lastProducer = x
	return x, nil
}

// syncWithState updates x from the applied state. A guessed chain continues if its first packet is
// still in flight and has the position that the state expects.
func (x *producerState[W]) syncWithState(epoch, last uint64, known bool) {
	right := known && epoch == x.epoch && last+1 == x.first || (!known || epoch < x.epoch) && x.first == 1
	switch {
	case right && x.expected() > x.first:
		x.guessed = false
	case known:
		x.startChain(epoch, last+1)
	case x.known:
		x.reset()
	}
}

// maxLinearProducers is how many producers are searched without a map. Most repositories have one,
// and a map would take more memory than the rest of the filter.
const maxLinearProducers = 4

// findProducer returns a tracked producer, or nil.
func (f *Filter[W]) findProducer(name []byte) *producerState[W] {
	if f.producersByName != nil {
		return f.producersByName[string(name)]
	}
	for _, x := range f.producerList {
		if x.name.Value() == string(name) {
			return x
		}
	}
	return nil
}

func (f *Filter[W]) addProducer(name string) *producerState[W] {
	if len(f.producerList) >= maxProducers {
		f.dropProducer()
	}
	x := &f.inline.producer
	if x.chain == 0 {
		x.flights = fifo.In(f.inline.chain[:])
	} else {
		x = &producerState[W]{}
	}
	x.name, x.chain = unique.Make(name), 1
	f.producerList = append(f.producerList, x)
	switch {
	case f.producersByName != nil:
		f.producersByName[name] = x
	case len(f.producerList) > maxLinearProducers:
		f.producersByName = make(map[string]*producerState[W], maxProducers)
		for _, x := range f.producerList {
			f.producersByName[x.name.Value()] = x
		}
	}
	return x
}

func (f *Filter[W]) dropProducer() {
	for i, x := range f.producerList {
		if x.unresolved > 0 {
			continue
		}
		delete(f.producersByName, x.name.Value())
		f.producerList = append(f.producerList[:i], f.producerList[i+1:]...)
		if f.lastProducer == x {
			f.lastProducer = nil
		}
		return
	}
}

package intake

import (
	"unique"

	"github.com/waystation/waystation/actors/repository"
)

// producerState is what is in flight of one producerState in its newest epoch, as a row:
// flights[head+i] has the sequence first+i.
type producerState[W any] struct {
	name       unique.Handle[string] // it is compared with each packet's: one in a cache is worth more than a thousand copies
	known      bool                  // epoch, first and the row hold
	guessed    bool                  // they do so by a Likely packet, and the state is to be asked before they are relied on
	epoch      uint64
	first      uint64
	flights    []*Flight[W]
	head       int
	chain      uint64 // from 1: 0 stands for none
	unresolved int    // flights of any row that are not resolved
}

func (x *producerState[W]) expected() uint64 { return x.first + uint64(len(x.flights)-x.head) }

// startChain starts a new row. The flights of the old one are on their way all the
// same, but nothing attaches to them any more.
func (x *producerState[W]) startChain(epoch, first uint64) {
	clear(x.flights)
	x.flights, x.head = x.flights[:0], 0
	x.chain++
	x.epoch, x.first, x.known, x.guessed = epoch, first, true, false
}

// startGuessedChain is begin where the state was not asked.
func (x *producerState[W]) startGuessedChain(epoch, first uint64) {
	x.startChain(epoch, first)
	x.guessed = true
}

// reset makes the next packet begin anew: with the applied state, or with itself if
// it is Likely.
func (x *producerState[W]) reset() {
	x.startChain(0, 0)
	x.known = false
}

// resolve notes an outcome. Anything but the acceptance of the row's first flight
// means that what is believed of the producer may be wrong: what flies behind
// will be refused by Apply, and the state says where to go on.
func (x *producerState[W]) resolve(fl *Flight[W]) {
	x.unresolved--
	switch {
	case fl.chain != x.chain: // of a row that is over
	case x.guessed && fl.Outcome.Result.Code != repository.OK:
		x.startGuessedChain(x.epoch, x.first) // which was not right: so the state is asked, and not the next packet believed
	case !fl.Outcome.accepted() || x.flights[x.head] != fl:
		x.reset()
	default:
		x.guessed = false
		x.popFirst()
	}
}

func (x *producerState[W]) popFirst() {
	x.flights[x.head] = nil
	x.head++
	x.first++
	switch {
	case x.head == len(x.flights):
		x.flights, x.head = x.flights[:0], 0
	case x.head >= 64 && x.head > len(x.flights)/2:
		n := copy(x.flights, x.flights[x.head:])
		clear(x.flights[n:])
		x.flights, x.head = x.flights[:n], 0
	}
}

// offerPosition judges by the position alone. A known id is no answer here: the
// packet must pass Apply all the same, or the producer's position stands still.
func (f *Filter[W]) offerPosition(p *Packet, st State) (Verdict[W], error) {
	x, err := f.producerOf(p, st)
	if err != nil {
		return Verdict[W]{}, err
	}
	return f.checkPosition(x, p, st)
}

func (f *Filter[W]) checkPosition(x *producerState[W], p *Packet, st State) (Verdict[W], error) {
	switch {
	case !x.known && p.Sequence != 1 && (f.blind || x.unresolved > 0):
		// Its first packets may be on their way all the same.
		return f.proposeUnchained(x, p), nil
	case !x.known && p.Sequence != 1:
		// Nothing was accepted of it and nothing flies that could be. To propose it
		// would only have the packet that really has this number attach to its refusal.
		return answerVerdict[W](repository.PublishResult{Code: repository.UnknownProducer}), nil
	case !x.known || p.Epoch > x.epoch && p.Sequence == 1:
		// The first that is heard of this producer or epoch. Whether it may be the first
		// is for Apply to say: it alone knows what else is on its way.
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
		return f.attachVerdict(x.flights[x.head+int(p.Sequence-x.first)]), nil
	case p.Sequence > x.expected():
		return f.offerGap(x, p, st, x.expected())
	}
	if x.unresolved >= f.limit {
		return Verdict[W]{Action: Busy}, nil
	}
	fl := f.newProducerFlight(x, p)
	fl.chain = x.chain
	x.flights = append(x.flights, fl)
	return Verdict[W]{Action: Propose, Flight: fl}, nil
}

// offerGap refuses what leaves a gap, unless the state is further than the row. It
// can be, after a failure: flights of the row before were accepted all the same.
// To ask for one of them again would be to ask for what its sender, having its
// receipt, does not have any more.
func (f *Filter[W]) offerGap(x *producerState[W], p *Packet, st State, expected uint64) (Verdict[W], error) {
	epoch, last, known, err := st.Position(p.Producer)
	switch {
	case err != nil:
		return Verdict[W]{}, err
	case known && (epoch > x.epoch || epoch == x.epoch && last >= x.expected()):
		x.startChain(epoch, last+1)
		return f.checkPosition(x, p, st) // and not here again: the row is as far as the state
	}
	return answerVerdict[W](repository.PublishResult{Code: repository.Gap, Expected: expected}), nil
}

// offerOldEpoch refuses a lower epoch once the higher one is a fact; one that is only
// in flight may still be refused itself.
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

// offerApplied repeats the receipt of a position that is not in flight any more.
func (f *Filter[W]) offerApplied(x *producerState[W], p *Packet, st State) (Verdict[W], error) {
	seq, code, err := st.Receipt(p.Producer, p.Epoch, p.Sequence)
	if err != nil {
		return Verdict[W]{}, err
	}
	if code == repository.Duplicate || code == repository.TooOld || code == repository.Fenced {
		res := repository.PublishResult{Code: code, Seq: seq}
		if code == repository.Duplicate && len(p.ID) > 0 {
			// The first answer said whether the content differs from that of the id's packet.
			known, crc, found, err := st.FindID(p.ID)
			if err != nil {
				return Verdict[W]{}, err
			}
			res.ContentDiffers = found && known == seq && crc != p.ContentCRC
		}
		return answerVerdict[W](res), nil
	}
	return f.proposeUnchained(x, p), nil
}

// proposeUnchained proposes a packet outside of its producer's row, because the state
// gave no positive answer: Apply decides, and nothing attaches to it.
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

// maxProducers bounds what is kept of producers that have nothing in flight:
// each process that ever sends is one.
const maxProducers = 16

// producerOf returns what is known of a packet's producer. If that is nothing, it
// is from the applied state, or from the packet where that may be.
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
	case p.Likely && !f.blind && !x.known && x.unresolved == 0:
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

// syncWithState takes what the state says of the producer. A row that was guessed goes on if its
// packet is still on its way, and the one that the state expects.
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

// maxLinearProducers are looked through one by one. Most repositories have one, and a map for it would
// take more memory than all else in the filter.
const maxLinearProducers = 4

// findProducer finds a producer among those that are known; nil: it is not.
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
		x.flights = f.inline.chain[:0]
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

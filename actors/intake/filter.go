package intake

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// State is the partition's applied state, as far as a Filter asks it about its
// repository. Its answers may lag behind what was proposed, never be ahead of it.
type State interface {
	// Position is the newest epoch and sequence that were accepted of a producer.
	Position(producer []byte) (epoch, last uint64, known bool, err error)
	// Receipt is what a position got: Duplicate with its number, or another code
	// when there is none.
	Receipt(producer []byte, epoch, sequence uint64) (repository.Seq, repository.Code, error)
	// FindID is the number and the content's checksum of the packet that has an id.
	FindID(id []byte) (seq repository.Seq, contentCRC uint32, found bool, err error)
}

// Packet is what a Filter needs to know of a packet. Its slices are not kept.
type Packet struct {
	ID         []byte
	Producer   []byte // empty: no position
	Epoch      uint64
	Sequence   uint64
	ContentCRC uint32
	// Likely says that the position is to be believed to be the producer's next one, if
	// nothing is known of the producer: to ask the state for each packet costs more than an
	// entry in vain now and then. Apply decides all the same.
	Likely bool
}

// Action is what must become of a packet.
type Action uint8

// The actions.
const (
	Propose Action = iota // queue it, and give the verdict's Flight back to Resolve
	Answer                // the verdict's Result is its outcome
	Attach                // it is in flight: give the verdict's Flight to Attach
	Busy                  // too many in flight: refuse, to be sent again
)

// Verdict is the answer of Offer.
type Verdict[W any] struct {
	Action Action
	Flight *Flight[W] // with Propose it is nil if nobody can ask for the packet again
	Result repository.PublishResult
}

// Filter answers for one repository what need not be proposed. W is what the
// caller wants back of a resend that waits for the first one's outcome.
type Filter[W any] struct {
	limit           int                          // in flight per producer, and attached in all
	blind           bool                         // something may fly that it does not know
	producerList    []*producerState[W]          // as they came: which is dropped first
	producersByName map[string]*producerState[W] // the same by name; nil: they are few
	lastProducer    *producerState[W]
	ids             map[string]*Flight[W]
	unresolved      int          // flights that are not resolved
	attachedCount   int          // attached resends
	withAttached    []*Flight[W] // that have any
	free            []*Flight[W]

	// inline is for the first producer and flight: most repositories have no more at once, and what the next packet
	// is judged by lies in one piece.
	inline struct {
		producer   producerState[W]
		chain      [2]*Flight[W]
		flight     Flight[W]
		flightUsed bool
		free       [2]*Flight[W]
	}
}

// NewFilter returns a filter that allows limit packets of a producer in flight.
// blind says that it replaces one that was thrown away with packets in flight:
// then it must not refuse a producer as unknown, because the state may be about
// to know it.
func NewFilter[W any](limit int, blind bool) *Filter[W] {
	f := &Filter[W]{}
	f.Init(limit, blind)
	return f
}

// Init makes a zero Filter what NewFilter returns.
func (f *Filter[W]) Init(limit int, blind bool) { f.limit, f.blind = limit, blind }

// Renew makes an idle filter one of another repository. It keeps who the producer is, as the next repository's is
// often the same, but no more memory than a new filter has.
func (f *Filter[W]) Renew() {
	x := &f.inline.producer
	grown := cap(x.flights) > len(f.inline.chain) || len(f.free) > len(f.inline.free) || f.ids != nil || f.withAttached != nil
	if len(f.producerList) != 1 || f.producerList[0] != x || grown {
		limit := f.limit
		*f = Filter[W]{}
		f.Init(limit, false)
		return
	}
	x.reset()
}

// Idle says that nothing is in flight: the filter may be thrown away for free.
func (f *Filter[W]) Idle() bool { return f.unresolved == 0 }

// Waiting is the number of attached resends.
func (f *Filter[W]) Waiting() int { return f.attachedCount }

// Offer judges a packet. An error is the state's, and leaves the packet unjudged.
func (f *Filter[W]) Offer(p *Packet, st State) (Verdict[W], error) {
	switch {
	case len(p.Producer) > 0:
		return f.offerPosition(p, st)
	case len(p.ID) > 0:
		return f.offerID(p, st)
	}
	return Verdict[W]{Action: Propose}, nil
}

func (f *Filter[W]) offerID(p *Packet, st State) (Verdict[W], error) {
	if first, ok := f.ids[string(p.ID)]; ok {
		return f.attachVerdict(first), nil
	}
	seq, crc, found, err := st.FindID(p.ID)
	if err != nil {
		return Verdict[W]{}, err
	}
	if found {
		return answerVerdict[W](repository.PublishResult{
			Code: repository.Duplicate, Seq: seq, ContentDiffers: crc != p.ContentCRC,
		}), nil
	}
	fl := f.newFlight(p)
	fl.id = string(p.ID)
	if f.ids == nil {
		f.ids = make(map[string]*Flight[W])
	}
	f.ids[fl.id] = fl
	return Verdict[W]{Action: Propose, Flight: fl}, nil
}

func answerVerdict[W any](r repository.PublishResult) Verdict[W] {
	return Verdict[W]{Action: Answer, Result: r}
}

func (f *Filter[W]) attachVerdict(first *Flight[W]) Verdict[W] {
	if f.attachedCount >= f.limit {
		return Verdict[W]{Action: Busy}
	}
	return Verdict[W]{Action: Attach, Flight: first}
}

// Attach makes a resend wait for the outcome of first, which Offer has just
// named. contentCRC is the resend's.
func (f *Filter[W]) Attach(first *Flight[W], contentCRC uint32, w W) {
	f.attachedCount++
	if len(first.attached) == 0 {
		f.withAttached = append(f.withAttached, first)
	}
	first.attached = append(first.attached, attachedResend[W]{w, contentCRC})
}

// Resolve takes a flight back whose Outcome is known, and hands each resend that
// was attached to it its own. The flight must not be used any more. One of
// another filter is ignored: that filter was thrown away, and Abandon answered.
func (f *Filter[W]) Resolve(fl *Flight[W], notify func(w W, o Outcome)) {
	if fl.owner != f {
		return
	}
	f.unresolved--
	f.resolveAttached(fl, notify)
	if x := fl.producer; x != nil {
		x.resolve(fl)
	} else if f.ids[fl.id] == fl {
		delete(f.ids, fl.id)
	}
	f.recycle(fl)
}

// Land is Resolve for a chain of flights, if they are all that is in flight and nobody waits for them. Else it does
// nothing and answers false.
func (f *Filter[W]) Land(first *Flight[W]) bool {
	n := 0
	for fl := first; fl != nil && fl.owner == f; fl = fl.Next {
		n++
	}
	if n != f.unresolved || f.attachedCount > 0 {
		return false
	}
	for fl := first; fl != nil; {
		next := fl.Next
		f.Resolve(fl, nil)
		fl = next
	}
	return true
}

// Abandon hands every attached resend back: the filter is thrown away, and must
// not be used any more. The flights stay with the entries that carry them.
func (f *Filter[W]) Abandon(notify func(w W)) {
	for _, fl := range f.withAttached {
		for i := range fl.attached {
			notify(fl.attached[i].waiter)
		}
		fl.attached = nil
	}
	f.withAttached, f.attachedCount = nil, 0
}

func (f *Filter[W]) resolveAttached(fl *Flight[W], notify func(w W, o Outcome)) {
	if len(fl.attached) == 0 {
		return
	}
	i := slices.Index(f.withAttached, fl)
	f.withAttached = slices.Delete(f.withAttached, i, i+1)
	for i := range fl.attached {
		a := &fl.attached[i]
		o := fl.Outcome
		if o.accepted() {
			o.Result.Code = repository.Duplicate
			if fl.producer == nil {
				// Compared with the first one in flight, which may be a duplicate itself: then
				// what was stored is another content if either comparison says so.
				o.Result.ContentDiffers = o.Result.ContentDiffers || a.crc != fl.crc
			}
		}
		f.attachedCount--
		notify(a.waiter, o)
	}
}

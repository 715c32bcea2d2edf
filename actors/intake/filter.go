package intake

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// State is a Filter's view of its repository in the applied state. It may lag behind the proposals,
// but is never ahead of them.
type State interface {
	// Position returns a producer's newest accepted epoch and position.
	Position(producer []byte) (epoch, last uint64, known bool, err error)
	// Receipt returns Duplicate with the sequence that a position got, or another code if there is
	// no receipt.
	Receipt(producer []byte, epoch, sequence uint64) (repository.Seq, repository.Code, error)
	// FindID returns the sequence and fingerprint of the packet with this id.
	FindID(id []byte) (seq repository.Seq, f repository.Fingerprint, found bool, err error)
}

// Packet holds the fields of a packet that a Filter needs. The Filter does not keep its slices.
type Packet struct {
	ID          []byte
	Producer    []byte // empty: no position
	Epoch       uint64
	Sequence    uint64
	Fingerprint repository.Fingerprint
	// MustMatch is true if the packet may be refused for differing from the first packet with its id. Only Apply decides that.
	MustMatch bool
	// AssumeNext lets the Filter assume that this is the producer's next position, if it knows nothing
	// of the producer. A state read for each packet costs more than an occasional useless proposal.
	// Apply still decides.
	AssumeNext bool
}

// Action is what the caller must do with a packet.
type Action uint8

// The actions.
const (
	Propose Action = iota // queue the packet, and later pass Verdict.Flight to Resolve
	Reply                 // reply with Verdict.Result
	Attach                // the packet is already in flight: pass Verdict.Flight to Attach
	Busy                  // too many packets are in flight: refuse with a retriable error
)

// Verdict is the result of Offer.
type Verdict[W any] struct {
	Action Action
	Flight *Flight[W] // with Propose, nil if the Filter does not track the packet
	Result repository.PublishResult
}

// Filter decides which packets of one repository need no proposal. W is the caller's handle for a
// resend that waits for the original's outcome.
type Filter[W any] struct {
	limit            int                          // of flights per producer, and of attached resends in total
	untrackedFlights bool                         // packets of a discarded filter may still be in flight
	producerList     []*producerState[W]          // oldest first, which is the eviction order
	producersByName  map[string]*producerState[W] // nil while there are few producers
	lastProducer     *producerState[W]
	firstByID        *Flight[W] // a flight that is tracked by its id, but is not in ids; most unordered packets then need no map
	ids              map[string]*Flight[W]
	unresolved       int          // number of flights
	attachedCount    int          // number of attached resends
	withAttached     []*Flight[W] // flights that have attached resends
	free             []*Flight[W]

	// inline is storage for the first producer and flight. Most repositories need no more at a
	// time, and Offer then touches only contiguous memory.
	inline struct {
		producer   producerState[W]
		chain      [2]*Flight[W]
		flight     Flight[W]
		flightUsed bool
		free       [2]*Flight[W]
	}
}

// NewFilter returns a filter that allows limit packets per producer in flight. Set blind if it
// replaces a filter that was discarded with packets in flight. It then never refuses a producer as
// unknown, because those packets may still be applied.
func NewFilter[W any](limit int, blind bool) *Filter[W] {
	f := &Filter[W]{}
	f.Init(limit, blind)
	return f
}

// Init initialises a zero Filter as NewFilter does.
func (f *Filter[W]) Init(limit int, blind bool) { f.limit, f.untrackedFlights = limit, blind }

// Reuse prepares an idle filter for another repository. It keeps the producer's name, which is
// often the same there, but no more memory than a new filter has.
func (f *Filter[W]) Reuse() {
	x := &f.inline.producer
	grown := x.flights.Cap() > len(f.inline.chain) || len(f.free) > len(f.inline.free) || f.ids != nil || f.withAttached != nil
	if len(f.producerList) != 1 || f.producerList[0] != x || grown {
		limit := f.limit
		*f = Filter[W]{}
		f.Init(limit, false)
		return
	}
	x.reset()
}

// Idle reports whether nothing is in flight, so that discarding the filter costs nothing.
func (f *Filter[W]) Idle() bool { return f.unresolved == 0 }

// AttachedCount returns the number of attached resends.
func (f *Filter[W]) AttachedCount() int { return f.attachedCount }

// Offer decides what to do with a packet. An error comes from st, and the packet may then be
// offered again.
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
	first := f.firstByID
	if first == nil || first.id != string(p.ID) {
		first = f.ids[string(p.ID)]
	}
	if first != nil && first.decidesFor(p) {
		return f.attachVerdict(first), nil
	}
	if first != nil {
		return Verdict[W]{Action: Propose}, nil
	}
	seq, stored, found, err := st.FindID(p.ID)
	if err != nil {
		return Verdict[W]{}, err
	}
	if found && p.MustMatch && stored.Differs(p.Fingerprint) {
		return Verdict[W]{Action: Propose}, nil
	}
	if found {
		return answerVerdict[W](repository.PublishResult{
			Code: repository.Duplicate, Seq: seq, ContentDiffers: stored.Differs(p.Fingerprint),
		}), nil
	}
	fl := f.newFlight(p)
	fl.id = string(p.ID)
	switch {
	case f.firstByID == nil:
		f.firstByID = fl
	case f.ids == nil:
		f.ids = map[string]*Flight[W]{fl.id: fl}
	default:
		f.ids[fl.id] = fl
	}
	return Verdict[W]{Action: Propose, Flight: fl}, nil
}

func answerVerdict[W any](r repository.PublishResult) Verdict[W] {
	return Verdict[W]{Action: Reply, Result: r}
}

func (f *Filter[W]) attachVerdict(first *Flight[W]) Verdict[W] {
	if f.attachedCount >= f.limit {
		return Verdict[W]{Action: Busy}
	}
	return Verdict[W]{Action: Attach, Flight: first}
}

// Attach makes a resend wait for the outcome of first, the flight that Offer has just returned.
func (f *Filter[W]) Attach(first *Flight[W], resend repository.Fingerprint, w W) {
	f.attachedCount++
	if len(first.attached) == 0 {
		f.withAttached = append(f.withAttached, first)
	}
	first.attached = append(first.attached, attachedResend[W]{w, resend})
}

// Resolve ends a flight whose Outcome is set, and calls notify for each attached resend. The flight
// must not be used afterwards. Resolve ignores a flight of a discarded filter, whose resends
// Abandon has already handed back.
func (f *Filter[W]) Resolve(fl *Flight[W], notify func(w W, o Outcome)) {
	if fl.owner != f {
		return
	}
	f.unresolved--
	f.resolveAttached(fl, notify)
	if x := fl.producer; x != nil {
		x.resolve(fl)
	} else if f.firstByID == fl {
		f.firstByID = nil
	} else if f.ids[fl.id] == fl {
		delete(f.ids, fl.id)
	}
	f.recycle(fl)
}

// ResolveAll resolves a list of flights linked by Next, if no other flight is unresolved and no resend is
// attached. Otherwise it does nothing and returns false.
func (f *Filter[W]) ResolveAll(first *Flight[W]) bool {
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

// Abandon discards the filter and calls notify for every attached resend. The filter must not be
// used afterwards. The flights stay with their entries.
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
				// The resend is compared with the packet in flight, which may itself be a
				// duplicate. It counts as different from the stored content if either comparison
				// differs.
				o.Result.ContentDiffers = o.Result.ContentDiffers || a.fingerprint.Differs(fl.fingerprint)
			}
		}
		f.attachedCount--
		notify(a.waiter, o)
	}
}

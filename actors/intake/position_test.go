package intake

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLandTakesAllFlightsOrNone(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{}
	a, _ := f.Offer(at(1, 1), st)
	b, _ := f.Offer(&Packet{ID: []byte("b")}, st)
	foreign, _ := NewFilter[int](9, false).Offer(at(1, 1), st)
	testkit.Equal(t, "one of two", f.ResolveAll(a.Flight), false)
	a.Flight.Next = foreign.Flight
	testkit.Equal(t, "with another filter's", f.ResolveAll(a.Flight), false)
	a.Flight.Next = b.Flight
	testkit.Equal(t, "both", f.ResolveAll(a.Flight) && f.Idle() && len(f.ids) == 0, true)
	c, _ := f.Offer(&Packet{ID: []byte("c")}, st)
	f.Attach(c.Flight, content(0), 1)
	testkit.Equal(t, "with a resend", f.ResolveAll(c.Flight), false)
	f.Attach(c.Flight, content(0), 2)
	testkit.Equal(t, "with resends", f.ResolveAll(c.Flight), false)
	c.Flight.Outcome.Result = repository.PublishResult{Code: repository.Duplicate, ContentDiffers: true}
	f.Resolve(c.Flight, func(_ int, o Outcome) { testkit.Equal(t, "differs as the first does", o.Result.ContentDiffers, true) })
	testkit.Equal(t, "awaited", len(f.withAttached), 0)
}

type unreadableIDs struct{ *stubState }

func (unreadableIDs) FindID([]byte) (repository.Seq, repository.Fingerprint, bool, error) {
	return 0, content(0), false, errors.New("disk")
}

func TestNoVerdictOnAKnownProducerWithoutTheState(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{epoch: 2, last: 4, known: true, receipts: map[uint64]repository.Seq{4: 4}}
	_, err := f.Offer(&Packet{ID: []byte("a"), Producer: []byte("p"), Epoch: 2, Sequence: 4}, unreadableIDs{st})
	testkit.Equal(t, "fails with its id", err != nil, true)
	st.err = errors.New("disk")
	for _, p := range []*Packet{at(1, 1), at(2, 4), at(2, 6), at(3, 2)} {
		_, err := f.Offer(p, st)
		testkit.Equal(t, "error", err, st.err)
	}
	st.err = nil
	for _, further := range [][2]uint64{{2, 5}, {2, 9}, {3, 1}} {
		st.epoch, st.last = further[0], further[1]
		v, _ := f.Offer(at(st.epoch, st.last+1), st)
		testkit.Equal(t, "no gap where the state is further", v.Action, Propose)
	}
}

func TestPositionIsGuessedOnlyIfNothingMayBeInFlight(t *testing.T) {
	likely := at(1, 9)
	likely.AssumeNext = true
	st := &stubState{epoch: 1, last: 4, known: true}
	v, _ := NewFilter[int](9, true).Offer(likely, st)
	testkit.Equal(t, "after a discarded filter", v.String(), "gap 5")

	f := NewFilter[int](9, false)
	first, _ := f.Offer(at(1, 5), st)
	v, _ = f.Offer(at(1, 6), st)
	testkit.Equal(t, "second", v.Action, Propose)
	first.Flight.Outcome.Failure = NotProposed
	f.Resolve(first.Flight, nil)
	v, _ = f.Offer(likely, st)
	testkit.Equal(t, "beside a flight of a dropped chain", v.String(), "gap 5")
}

// A guessed producer position is kept only if the state expects the chain's first packet.
func TestGuessIsCheckedAgainstTheState(t *testing.T) {
	for _, c := range []struct {
		state stubState
		seq   uint64 // guessed in epoch 2, and then sent again
		want  string
	}{
		{stubState{}, 1, "attach"},
		{stubState{}, 5, "propose"},
		{stubState{epoch: 2}, 1, "attach"}, // the epoch of a fence
		{stubState{epoch: 1, last: 4, known: true}, 1, "attach"},
		{stubState{epoch: 1, last: 4, known: true}, 5, "gap 1"},
		{stubState{epoch: 2, last: 4, known: true}, 5, "attach"},
		{stubState{epoch: 2, last: 4, known: true}, 1, fmt.Sprint("code ", repository.TooOld)},
		{stubState{epoch: 3, last: 4, known: true}, 1, fmt.Sprint("code ", repository.Fenced)},
		{stubState{epoch: 3, last: 4, known: true}, 5, fmt.Sprint("code ", repository.Fenced)},
	} {
		f, p := NewFilter[int](9, false), at(2, c.seq)
		p.AssumeNext = true
		first, _ := f.Offer(p, &c.state)
		again, _ := f.Offer(p, &c.state)
		testkit.Equal(t, fmt.Sprint(c), first.String()+", "+again.String(), "propose, "+c.want)
		if again.Action == Attach {
			_, err := f.Offer(p, &c.state)
			testkit.Equal(t, "error", err, nil)
			testkit.Equal(t, "reads once the guess is confirmed", c.state.asked, 1)
		}
	}
}

func TestAppliedPositionWithoutAReceipt(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{epoch: 1, last: 4, known: true}
	v, _ := f.Offer(at(1, 5), st)
	f.Resolve(v.Flight, nil)
	v, _ = f.Offer(at(1, 5), st)
	testkit.Equal(t, "if the state lags", v.String(), "propose")
	st.epoch = 2
	v, _ = f.Offer(at(1, 4), st)
	testkit.Equal(t, "after a fence", v.String(), fmt.Sprint("code ", repository.Fenced))
}

func TestFlightResolvedOutOfOrderEndsTheChain(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{epoch: 1, last: 4, known: true}
	first, _ := f.Offer(at(1, 5), st)
	second, _ := f.Offer(at(1, 6), st)
	f.Resolve(second.Flight, nil)
	v, _ := f.Offer(at(1, 6), st)
	testkit.Equal(t, "the resend does not attach to a resolved flight", v.String(), "gap 5")
	f.Resolve(first.Flight, nil)
	testkit.Equal(t, "idle", f.Idle(), true)
}

// Each tracked producer keeps its own chain, with and without the map of names.
func TestProducersKeepTheirChainsApart(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{}
	var flights []*Flight[int]
	offer := func(producer int) Verdict[int] {
		v, _ := f.Offer(&Packet{Producer: fmt.Append(nil, producer), Epoch: 1, Sequence: 1}, st)
		return v
	}
	for n := range maxProducers + 2 {
		flights = append(flights, offer(n).Flight)
		for i, fl := range flights {
			testkit.Equal(t, fmt.Sprint("resend of producer ", i, " of ", n+1), offer(i), Verdict[int]{Action: Attach, Flight: fl})
		}
	}
}

// The state returns a fence's epoch even for a producer that it does not know.
func TestEpochOfAnUnknownProducerDecidesNothing(t *testing.T) {
	for _, c := range []struct {
		state stubState
		p     *Packet
		want  string
	}{
		{stubState{epoch: 3}, at(2, 3), "gap 2"},
		{stubState{epoch: 3}, at(1, 1), "propose"},
		{stubState{epoch: 1, last: 9, known: true}, at(2, 3), "gap 2"}, // an older epoch is not ahead
	} {
		f := NewFilter[int](9, false)
		first, _ := f.Offer(at(2, 1), &c.state)
		v, _ := f.Offer(c.p, &c.state)
		testkit.Equal(t, fmt.Sprint(c.state), first.String()+", "+v.String(), "propose, "+c.want)
	}
}

func TestProducersWithoutAChainHaveTheirOwnLimits(t *testing.T) {
	f, got := NewFilter[int](1, true), ""
	for _, producer := range []string{"p", "q", "p"} {
		v, _ := f.Offer(&Packet{Producer: []byte(producer), Epoch: 1, Sequence: 5}, &stubState{})
		got += v.String() + " "
	}
	testkit.Equal(t, "verdicts", got, "propose propose busy ")
}

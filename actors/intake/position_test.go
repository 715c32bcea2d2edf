package intake

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
)

func TestLandTakesAllFlightsOrNone(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{}
	a, _ := f.Offer(at(1, 1), st)
	b, _ := f.Offer(&Packet{ID: []byte("b")}, st)
	foreign, _ := NewFilter[int](9, false).Offer(at(1, 1), st)
	equal(t, "one of two", f.ResolveAll(a.Flight), false)
	a.Flight.Next = foreign.Flight
	equal(t, "with another filter's", f.ResolveAll(a.Flight), false)
	a.Flight.Next = b.Flight
	equal(t, "both", f.ResolveAll(a.Flight) && f.Idle() && len(f.ids) == 0, true)
	c, _ := f.Offer(&Packet{ID: []byte("c")}, st)
	f.Attach(c.Flight, 0, 1)
	f.Attach(c.Flight, 0, 2)
	equal(t, "with resends", f.ResolveAll(c.Flight), false)
	c.Flight.Outcome.Result = repository.PublishResult{Code: repository.Duplicate, ContentDiffers: true}
	f.Resolve(c.Flight, func(_ int, o Outcome) { equal(t, "differs as the first does", o.Result.ContentDiffers, true) })
	equal(t, "awaited", len(f.withAttached), 0)
}

func TestResendsFindTheirFlightInALongRow(t *testing.T) {
	f, st := NewFilter[int](1024, false), &stubState{}
	var flights []*Flight[int]
	for seq := range uint64(300) {
		v, _ := f.Offer(at(1, seq+1), st)
		flights = append(flights, v.Flight)
	}
	for i := range 40 { // other producers do not evict it
		v, _ := f.Offer(&Packet{Producer: fmt.Append(nil, i), Epoch: 1, Sequence: 1}, st)
		f.Resolve(v.Flight, nil)
	}
	for i, fl := range flights {
		v, _ := f.Offer(at(1, uint64(i+1)), st)
		gap, _ := f.Offer(at(1, 302), st)
		if v.Action != Attach || v.Flight != fl || gap.String() != "gap 301" {
			t.Fatalf("resend of %d: %v, then %v", i+1, v, gap)
		}
		f.Resolve(fl, nil)
	}
	equal(t, "flights that are kept", len(f.free), 128)
}

func TestBusyProducerKeepsItsRow(t *testing.T) {
	f, st := NewFilter[int](1, false), &stubState{}
	var got []string
	for _, p := range []*Packet{at(2, 1), at(3, 1), at(1, 1), at(2, 1)} {
		v, _ := f.Offer(p, st)
		got = append(got, v.String())
	}
	equal(t, "verdicts", fmt.Sprint(got), "[propose busy busy attach]")
}

type unreadableIDs struct{ *stubState }

func (unreadableIDs) FindID([]byte) (repository.Seq, uint32, bool, error) {
	return 0, 0, false, errors.New("disk")
}

func TestNoVerdictOnAKnownProducerWithoutTheState(t *testing.T) {
	f, st := NewFilter[int](9, false), &stubState{epoch: 2, last: 4, known: true, receipts: map[uint64]repository.Seq{4: 4}}
	_, err := f.Offer(&Packet{ID: []byte("a"), Producer: []byte("p"), Epoch: 2, Sequence: 4}, unreadableIDs{st})
	equal(t, "fails with its id", err != nil, true)
	st.err = errors.New("disk")
	for _, p := range []*Packet{at(1, 1), at(2, 4), at(2, 6), at(3, 2)} {
		_, err := f.Offer(p, st)
		equal(t, "error", err, st.err)
	}
	st.err = nil
	for _, further := range [][2]uint64{{2, 5}, {3, 1}} {
		st.epoch, st.last = further[0], further[1]
		v, _ := f.Offer(at(st.epoch, st.last+1), st)
		equal(t, "no gap where the state is further", v.Action, Propose)
	}
}

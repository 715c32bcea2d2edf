package intake

import (
	"errors"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

// stubState is an applied state with fixed answers.
type stubState struct {
	epoch, last uint64
	known       bool
	receipts    map[uint64]repository.Seq
	ids         map[string]repository.Seq
	crc         uint32
	err         error
	asked       int
}

func (s *stubState) Position([]byte) (uint64, uint64, bool, error) {
	s.asked++
	return s.epoch, s.last, s.known, s.err
}

func (s *stubState) Receipt(_ []byte, epoch, n uint64) (repository.Seq, repository.Code, error) {
	switch seq, ok := s.receipts[n]; {
	case s.err != nil:
		return 0, repository.OK, s.err
	case epoch < s.epoch:
		return 0, repository.Fenced, nil
	case ok:
		return seq, repository.Duplicate, nil
	case n <= s.last:
		return 0, repository.TooOld, nil
	}
	return 0, repository.OK, nil
}

func content(crc uint32) repository.Fingerprint { return repository.Fingerprint{Content: crc} }

func (s *stubState) FindID(id []byte) (repository.Seq, repository.Fingerprint, bool, error) {
	seq, ok := s.ids[string(id)]
	return seq, content(s.crc), ok, s.err
}

func at(epoch, seq uint64) *Packet {
	return &Packet{Producer: []byte("p"), Epoch: epoch, Sequence: seq}
}

func (v Verdict[W]) String() string {
	switch v.Action {
	case Propose:
		return "propose"
	case Attach:
		return "attach"
	case Busy:
		return "busy"
	}
	switch r := v.Result; r.Code {
	case repository.Duplicate:
		return fmt.Sprintf("duplicate %d %v", r.Seq, r.ContentDiffers)
	case repository.Gap:
		return fmt.Sprintf("gap %d", r.Expected)
	default:
		return fmt.Sprintf("code %d", r.Code)
	}
}

// The verdict on a packet follows from the applied state and the packets in flight.
func TestVerdicts(t *testing.T) {
	known := stubState{
		epoch: 3, last: 10, known: true, receipts: map[uint64]repository.Seq{9: 90, 10: 100},
		ids: map[string]repository.Seq{"a": 90, "b": 91}, crc: 7,
	}
	named := func(p *Packet, id string, crc uint32) *Packet {
		p.ID, p.Fingerprint = []byte(id), content(crc)
		return p
	}
	for _, c := range []struct {
		name  string
		state stubState
		blind bool
		sent  []*Packet // proposed, and in flight
		p     *Packet
		want  string
	}{
		{"the next", known, false, nil, at(3, 11), "propose"},
		{"the next behind flights", known, false, []*Packet{at(3, 11), at(3, 12)}, at(3, 13), "propose"},
		{"a gap", known, false, nil, at(3, 13), "gap 11"},
		{"a gap behind flights", known, false, []*Packet{at(3, 11)}, at(3, 13), "gap 12"},
		{"accepted", known, false, nil, at(3, 9), "duplicate 90 false"},
		{"accepted as a duplicate of an id", known, false, nil, named(at(3, 9), "a", 7), "duplicate 90 false"},
		{"accepted as a duplicate of an id with other content", known, false, nil, named(at(3, 9), "a", 8), "duplicate 90 true"},
		{"the same with a lower checksum", known, false, nil, named(at(3, 9), "a", 6), "duplicate 90 true"},
		{"accepted under an id that an earlier packet has", known, false, nil, named(at(3, 10), "a", 8), "duplicate 100 false"},
		{"accepted under an id that another packet has now", known, false, nil, named(at(3, 9), "b", 8), "duplicate 90 false"},
		{"accepted, with flights", known, false, []*Packet{at(3, 11)}, at(3, 10), "duplicate 100 false"},
		{"accepted so long ago", known, false, nil, at(3, 2), fmt.Sprint("code ", repository.TooOld)},
		{"in flight", known, false, []*Packet{at(3, 11), at(3, 12)}, at(3, 11), "attach"},
		{"an old epoch", known, false, nil, at(2, 11), fmt.Sprint("code ", repository.Fenced)},
		{"a new epoch", known, false, nil, at(4, 1), "propose"},
		{"a new epoch from its midst", known, false, nil, at(4, 2), "gap 1"},
		{"the old epoch while the new one flies", known, false, []*Packet{at(4, 1)}, at(3, 11), "propose"},
		{"before the old epoch while the new one flies", known, false, []*Packet{at(4, 1)}, at(2, 11), fmt.Sprint("code ", repository.Fenced)},
		{"between the applied epoch and the one in flight", known, false, []*Packet{at(5, 1)}, at(4, 1), "propose"},
		{"an unknown producer", stubState{}, false, nil, at(1, 1), "propose"},
		{"an unknown producer's second", stubState{}, false, []*Packet{at(1, 1)}, at(1, 2), "propose"},
		{"an unknown producer from its midst", stubState{}, false, nil, at(1, 5), fmt.Sprint("code ", repository.UnknownProducer)},
		{"the same, blind", stubState{}, true, nil, at(1, 5), "propose"},
		{"the same twice, blind", stubState{}, true, []*Packet{at(1, 5)}, at(1, 5), "propose"},
		{"neither id nor position", known, false, nil, &Packet{}, "propose"},
		{"a new id", stubState{}, false, nil, &Packet{ID: []byte("a")}, "propose"},
		{"an id in flight", stubState{}, false, []*Packet{{ID: []byte("a")}}, &Packet{ID: []byte("a")}, "attach"},
		{"a known id", stubState{ids: map[string]repository.Seq{"a": 5}, crc: 7}, false, nil, &Packet{ID: []byte("a"), Fingerprint: content(7)}, "duplicate 5 false"},
		{"a known id, other content", stubState{ids: map[string]repository.Seq{"a": 5}, crc: 7}, false, nil, &Packet{ID: []byte("a"), Fingerprint: content(8)}, "duplicate 5 true"},
		{"a known id, a lower checksum", stubState{ids: map[string]repository.Seq{"a": 5}, crc: 7}, false, nil, &Packet{ID: []byte("a"), Fingerprint: content(6)}, "duplicate 5 true"},
		// If the filter answered it, the producer's position would not advance.
		{
			"a known id under a position",
			stubState{ids: map[string]repository.Seq{"a": 5}},
			false, nil,
			&Packet{ID: []byte("a"), Producer: []byte("p"), Epoch: 1, Sequence: 1}, "propose",
		},
	} {
		f := NewFilter[int](1024, c.blind)
		for i, p := range c.sent {
			if v, err := f.Offer(p, &c.state); err != nil || v.Action != Propose {
				t.Fatalf("%s: sent %d: %v %v", c.name, i, v, err)
			}
		}
		v, err := f.Offer(c.p, &c.state)
		if err != nil || v.String() != c.want {
			t.Errorf("%s: %v %v, want %s", c.name, v, err, c.want)
		}
	}
}

// A producer's packets in flight are limited. A refused packet cannot be overtaken, because the
// packets after it are refused as gaps.
func TestInFlightIsBounded(t *testing.T) {
	f, st := NewFilter[int](4, false), &stubState{}
	var flights []*Flight[int]
	for i := range uint64(4) {
		v, _ := f.Offer(at(1, i+1), st)
		flights = append(flights, v.Flight)
	}
	if v, _ := f.Offer(at(1, 5), st); v.Action != Busy {
		t.Errorf("the fifth of four: %v", v)
	}
	if v, _ := f.Offer(at(1, 6), st); v.String() != "gap 5" {
		t.Errorf("behind a refused one: %v", v)
	}
	flights[0].Outcome.Result = repository.PublishResult{Code: repository.OK, Seq: 1}
	f.Resolve(flights[0], nil)
	if v, _ := f.Offer(at(1, 5), st); v.Action != Propose {
		t.Errorf("the fifth, with room again: %v", v)
	}
}

// Attached resends are limited too.
func TestAttachedAreBounded(t *testing.T) {
	f, st := NewFilter[int](3, false), &stubState{}
	first, _ := f.Offer(&Packet{ID: []byte("a"), Fingerprint: content(1)}, st)
	for i := range 3 {
		v, _ := f.Offer(&Packet{ID: []byte("a")}, st)
		if v.Action != Attach || v.Flight != first.Flight {
			t.Fatalf("resend %d: %v", i, v)
		}
		f.Attach(v.Flight, content(uint32(i)), i)
	}
	if v, _ := f.Offer(&Packet{ID: []byte("a")}, st); v.Action != Busy || f.AttachedCount() != 3 {
		t.Errorf("the fourth resend: %v, %d wait", v, f.AttachedCount())
	}
	first.Flight.Outcome.Result = repository.PublishResult{Code: repository.OK, Seq: 8}
	got := ""
	f.Resolve(first.Flight, func(w int, o Outcome) {
		got += fmt.Sprint(w, ":", o.Result.Code == repository.Duplicate, o.Result.Seq, o.Result.ContentDiffers, " ")
	})
	if want := "0:true 8 true 1:true 8 false 2:true 8 true "; got != want || f.AttachedCount() != 0 || !f.Idle() {
		t.Errorf("answered %q, want %q; %d wait", got, want, f.AttachedCount())
	}
}

// After a refusal by Apply, the filter reads the next position from the state. Later flights are no
// longer in the chain.
func TestRefusedFlightStartsAgain(t *testing.T) {
	f, st := NewFilter[int](1024, false), &stubState{epoch: 1, last: 4, known: true}
	a, _ := f.Offer(at(1, 5), st)
	b, _ := f.Offer(at(1, 6), st)
	waits, _ := f.Offer(at(1, 6), st)
	f.Attach(waits.Flight, content(0), 77)
	a.Flight.Outcome.Result = repository.PublishResult{Code: repository.BacklogFull}
	f.Resolve(a.Flight, nil)
	if v, _ := f.Offer(at(1, 7), st); v.String() != "gap 5" {
		t.Errorf("behind a refused one: %v", v)
	}
	again, _ := f.Offer(at(1, 5), st)
	next, _ := f.Offer(at(1, 6), st)
	if again.Action != Propose || next.Action != Propose {
		t.Errorf("sent again: %v %v; the doomed one must not answer for them", again, next)
	}
	b.Flight.Outcome.Result = repository.PublishResult{Code: repository.Gap, Expected: 5}
	answered := 0
	f.Resolve(b.Flight, func(w int, o Outcome) {
		if answered++; w != 77 || o.Result.Code != repository.Gap {
			t.Errorf("the attached one got %d %+v", w, o)
		}
	})
	if answered != 1 {
		t.Errorf("the attached one was answered %d times", answered)
	}
	if v, _ := f.Offer(at(1, 7), st); v.Action != Propose {
		t.Errorf("the outcome of a doomed one disturbed its successor: %v", v)
	}
}

// A discarded filter hands its resends back. Its flights are ignored when they are resolved later.
func TestAbandon(t *testing.T) {
	old, st := NewFilter[int](1024, false), &stubState{}
	pos, _ := old.Offer(at(1, 1), st)
	id, _ := old.Offer(&Packet{ID: []byte("a")}, st)
	old.Attach(pos.Flight, content(0), 1)
	old.Attach(id.Flight, content(0), 2)
	var got []int
	old.Abandon(func(w int) { got = append(got, w) })
	if fmt.Sprint(got) != "[1 2]" {
		t.Errorf("handed back %v", got)
	}
	f := NewFilter[int](1024, true)
	f.Resolve(pos.Flight, func(int, Outcome) { t.Error("answered for another filter") })
	if !f.Idle() {
		t.Error("took another filter's flight")
	}
}

// An error of the state is passed on, and the packet may be offered again.
func TestStateError(t *testing.T) {
	f, st := NewFilter[int](1024, false), &stubState{err: errors.New("disk")}
	for _, p := range []*Packet{at(1, 1), {ID: []byte("a")}} {
		if _, err := f.Offer(p, st); !errors.Is(err, st.err) {
			t.Errorf("%+v: %v", p, err)
		}
	}
	st.err = nil
	if v, err := f.Offer(at(1, 1), st); err != nil || v.Action != Propose || f.unresolved != 1 {
		t.Errorf("again: %v %v", v, err)
	}
}

// The tracked producers are limited, and an evicted one costs a state read.
func TestProducersAreBounded(t *testing.T) {
	f, st := NewFilter[int](1024, false), &stubState{}
	for i := range 200 {
		v, _ := f.Offer(&Packet{Producer: fmt.Append(nil, i), Epoch: 1, Sequence: 1}, st)
		v.Flight.Outcome.Result = repository.PublishResult{Code: repository.OK, Seq: 1}
		f.Resolve(v.Flight, nil)
	}
	if len(f.producerList) > maxProducers || len(f.producersByName) != len(f.producerList) {
		t.Errorf("%d producers remembered, %d in order", len(f.producersByName), len(f.producerList))
	}
	if !f.Idle() {
		t.Error("not idle")
	}
}

// A filter that is reused for another repository keeps no state of the previous one.
func TestRenewedFilterAsksAnew(t *testing.T) {
	for _, flights := range []int{1, 200} {
		f, st := NewFilter[int](1000, true), &stubState{epoch: 3, last: 4, known: true}
		offer := func(seq uint64) Verdict[int] {
			t.Helper()
			v, err := f.Offer(at(3, seq), st)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		var open []*Flight[int]
		for i := range flights {
			open = append(open, offer(uint64(5+i)).Flight)
		}
		for _, fl := range open {
			fl.Outcome = Outcome{Result: repository.PublishResult{Code: repository.OK}}
			f.Resolve(fl, nil)
		}
		*st = stubState{}
		f.untrackedFlights = false
		f.Reuse()
		if v := offer(uint64(5 + flights)); v.Action != Reply || v.Result.Code != repository.UnknownProducer {
			t.Errorf("%d flights: the next number of the repository before: %v", flights, v)
		}
		if v := offer(1); v.Action != Propose || st.asked != 2 {
			t.Errorf("%d flights: the first packet: %v, after the state was asked %d times", flights, v, st.asked)
		}
		if n := len(f.free) + f.inline.producer.flights.Cap(); n > 4 {
			t.Errorf("%d flights: %d places are kept", flights, n)
		}
	}
}

// A guessed position saves the state read, until the guess proves wrong or another packet needs the
// real position.
func TestLikelyPositions(t *testing.T) {
	likely := func(seq uint64) *Packet {
		p := at(1, seq)
		p.AssumeNext = true
		return p
	}
	ok := repository.PublishResult{Code: repository.OK, Seq: 1}
	for _, c := range []struct {
		name  string
		sent  []*Packet // proposed
		ended []repository.PublishResult
		p     *Packet
		want  string
		asked int
	}{
		{"the first", nil, nil, likely(5), "propose", 0},
		{"one that is not believed", nil, nil, at(1, 5), "propose", 1},
		{"behind one that was accepted", []*Packet{likely(5)}, []repository.PublishResult{ok}, likely(6), "propose", 0},
		{"a gap behind it", []*Packet{likely(5)}, []repository.PublishResult{ok}, likely(7), "gap 6", 1},
		{"behind one that flies", []*Packet{likely(5)}, nil, likely(6), "propose", 1},
		{"the same while it flies", []*Packet{likely(5)}, nil, likely(5), "attach", 1},
		{"behind a gap that flies", []*Packet{likely(8)}, nil, likely(9), "gap 5", 2},
		{"what the gap lacks", []*Packet{likely(8)}, nil, likely(5), "propose", 1},
		{"behind a resend that flies", []*Packet{likely(3)}, nil, likely(4), "duplicate 40 false", 1},
		{
			"behind a resend that was answered",
			[]*Packet{likely(3)},
			[]repository.PublishResult{{Code: repository.Duplicate, Seq: 30}},
			likely(4), "duplicate 40 false", 1,
		},
		{
			"behind a gap that was refused",
			[]*Packet{likely(8)},
			[]repository.PublishResult{{Code: repository.Gap, Expected: 5}},
			likely(9), "gap 5", 2,
		},
	} {
		f, st := NewFilter[int](1024, false), &stubState{epoch: 1, last: 4, known: true, receipts: map[uint64]repository.Seq{3: 30, 4: 40}}
		for i, p := range c.sent {
			v, err := f.Offer(p, st)
			if err != nil || v.Action != Propose {
				t.Fatalf("%s: sent %d: %v %v", c.name, i, v, err)
			}
			if i < len(c.ended) {
				v.Flight.Outcome.Result = c.ended[i]
				f.Resolve(v.Flight, nil)
			}
		}
		v, err := f.Offer(c.p, st)
		if err != nil || v.String() != c.want || st.asked != c.asked {
			t.Errorf("%s: %v %v, want %s; the state was asked %d times, want %d", c.name, v, err, c.want, st.asked, c.asked)
		}
	}
}

// A flight without Apply's decision has the code OK, but its resends must not get a receipt.
func TestResendsShareAFailure(t *testing.T) {
	for _, c := range []struct {
		p         *Packet
		out, want Outcome
	}{
		{at(1, 1), Outcome{Failure: Unknown}, Outcome{Failure: Unknown}},
		{&Packet{ID: []byte("a")}, Outcome{Failure: NotProposed}, Outcome{Failure: NotProposed}},
		{at(1, 1), Outcome{}, Outcome{Result: repository.PublishResult{Code: repository.Duplicate}}}, // contents are compared only by id
	} {
		f := NewFilter[int](9, false)
		v, _ := f.Offer(c.p, &stubState{})
		f.Attach(v.Flight, content(77), 1)
		v.Flight.Outcome = c.out
		var got []Outcome
		f.Resolve(v.Flight, func(_ int, o Outcome) { got = append(got, o) })
		testkit.Equal(t, "outcomes", fmt.Sprint(got), fmt.Sprint([]Outcome{c.want}))
	}
}

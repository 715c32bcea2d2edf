package query

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestBarrierEndsWithARefusalOrItsContext(t *testing.T) {
	p := &stubPartition{barrier: func(done func(error)) { done(fakeraft.ErrDropped) }}
	testkit.Equal(t, "failed", actorstest.CodeOf(awaitBarrier(t.Context(), p)), refuse.CodeUnavailable)
	ctx, cancel := context.WithCancel(t.Context())
	p.barrier = func(func(error)) { cancel() }
	testkit.Equal(t, "cancelled", awaitBarrier(ctx, p), context.Canceled)
}

func TestPageOfPacketsIsBounded(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.publish(101, 10, 0)
	p.payload = func() ([]byte, error) { return nil, nil } // an empty payload is not gone
	for room, want := range map[int]int{1: 1, 29: 2, 30: 3, 9999: 100} {
		h.cfg.ReplyBytes = room
		list, head, err := h.ReadPackets(t.Context(), "r", 0, 0)
		testkit.Equal(t, fmt.Sprint("packets in bytes: ", room), []any{len(list), head, err}, []any{want, repository.Seq(101), nil})
		testkit.Equal(t, "first", list[0], StoredPacket{Seq: 1, AcceptedMs: 2000, Packet: []byte{}})
	}
}

func TestIDOfADeadLetterMakesANumberAmbiguous(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(1)
	p.publish(1, 10, 0)
	for id, want := range map[string]string{"90": "INVALID_ARGUMENT packet_id", "9a0": "OK"} {
		p.payload = func() ([]byte, error) { return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: id}), nil }
		testkit.Equal(t, id, actorstest.CodeOf(testkit.ErrorOf(h.Lookup(t.Context(), "r", PacketName{ID: "1", OrSequence: true}))), want)
	}
}

func TestLookupShowsEachStateWithItsContent(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	for i, state := range []*waystationv1.PacketState{
		{State: "done", Result: []byte("result")},
		{State: "done"},
		{State: "dead", Attempts: 1, Reason: "rejected", LastError: "no"},
		{State: "leased", Attempts: 2, LastError: "later"},
		{State: "waiting"},
	} {
		state.Group = "g"
		want := PacketInfo{Seq: repository.Seq(i + 1), Groups: []*waystationv1.PacketState{state}}
		if state.State != "done" {
			want.Stored = &StoredPacket{Seq: want.Seq, AcceptedMs: 2000, Packet: testkit.Must(p.payload())}
		}
		testkit.Equal(t, "packet", *testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: want.Seq})), want)
	}
	for want, name := range map[string]PacketName{"NOT_FOUND sequence": {Seq: 6}, "NOT_FOUND packet_id": {ID: "5"}, "INVALID_ARGUMENT sequence": {}} {
		testkit.Equal(t, "lookup", actorstest.CodeOf(testkit.ErrorOf(h.Lookup(t.Context(), "r", name))), want)
		testkit.Equal(t, "result", actorstest.CodeOf(testkit.ErrorOf(h.Result(t.Context(), ResultQuery{Repo: "r", Seq: name.Seq, ID: name.ID}))), want)
	}
	testkit.Equal(t, "a sequence comes before an id", testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: 4, ID: "5", OrSequence: true})).Seq, 4)
}

func TestPacketsAreReadFromASequenceUpToALimit(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.publish(4, 10, 0)
	for _, c := range []struct {
		from  repository.Seq
		limit uint32
		gone  int // the number of the read that finds its payload gone
		want  []repository.Seq
	}{{0, 1, 0, []repository.Seq{1}}, {2, 2, 0, []repository.Seq{2, 3}}, {2, 1000, 2, []repository.Seq{2, 4}}, {5, 0, 0, nil}} {
		p.reads, p.payload = nil, func() ([]byte, error) { return []byte("x"), map[int]error{c.gone: applied.ErrGone}[len(p.reads)] }
		list, head, err := h.ReadPackets(t.Context(), "r", c.from, c.limit)
		var got []repository.Seq
		for _, x := range list {
			got = append(got, x.Seq)
		}
		testkit.Equal(t, fmt.Sprintf("%+v", c), []any{got, head, err}, []any{c.want, repository.Seq(4), nil})
	}
	_, _, err := h.ReadPackets(t.Context(), "r", 0, 1001)
	testkit.Equal(t, "too many", actorstest.CodeOf(err), "INVALID_ARGUMENT limit")
}

func TestDamagedPayloadIsAnErrorAndAGoneOneIsNot(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.publish(1, 10, 0)
	p.payload = func() ([]byte, error) { return nil, applied.ErrGone }
	testkit.Equal(t, "gone", *testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: 1})), PacketInfo{Seq: 1, Groups: []*waystationv1.PacketState{{Group: "g", State: "waiting"}}})
	p.payload = func() ([]byte, error) { return nil, applied.ErrDamaged }
	_, _, err := h.ReadPackets(t.Context(), "r", 0, 0)
	damaged := &refuse.Refusal{Code: refuse.CodeInternal, Message: "payload is damaged"}
	testkit.Equal(t, "damaged", []error{err, testkit.ErrorOf(h.Lookup(t.Context(), "r", PacketName{Seq: 1}))}, []error{damaged, damaged})
}

func TestLookupFindsTheContentOfDeadAndRedrivenPackets(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(1)
	check := func(state string, acceptedMs int64) {
		t.Helper()
		p.reads = nil
		info := testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: 1}))
		testkit.Equal(t, "state, accepted, entry and size of the payload",
			[]any{info.Groups[0].State, info.Stored.AcceptedMs, p.reads[0].Index, p.reads[0].Length}, []any{state, acceptedMs, uint64(2), uint32(10)})
	}
	check("dead", 2000)
	testkit.Must(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{Action: repository.DeadRedrive}))
	check("waiting", 4000) // a redrive accepts the packet anew
	p.grant()
	check("leased", 4000)
}

func TestLeaseCoversOnlyItsOwnGroupAndPriority(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addGroup(2)
	p.publishTo("r", repository.PublishPacket{Raw: []byte("x"), Priority: repository.PriorityLow}, repository.PublishPacket{Raw: []byte("x")})
	check := func(want string) {
		t.Helper()
		var got []string
		for seq := range repository.Seq(2) {
			for _, g := range testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: seq + 1})).Groups {
				got = append(got, g.Group+" "+g.State)
			}
		}
		testkit.Equal(t, "states", strings.Join(got, ", "), want)
	}
	token := p.grant()
	check("g waiting, g2 waiting, g leased, g2 waiting")
	p.apply(func(e *repository.EntryBuilder) {
		e.AddSettle(&repository.Settle{Group: 1, Repo: []byte("r"), Token: token, Kind: repository.SettleRetry, Failed: 2})
	})
	check("g waiting, g2 waiting, g waiting, g2 waiting")
	for seq, attempts := range map[repository.Seq]uint32{1: 0, 2: 1} {
		testkit.Equal(t, "attempts", testkit.Must(h.Lookup(t.Context(), "r", PacketName{Seq: seq})).Groups[0].Attempts, attempts)
	}
}

package query

import (
	"context"
	"fmt"
	"math"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

func TestBarrierEndsWithARefusalOrItsContext(t *testing.T) {
	p := &stubPartition{barrier: func(done func(error)) { done(actorstest.ErrDropped) }}
	actorstest.Equal(t, "failed", actorstest.CodeOf(awaitBarrier(t.Context(), p)), refuse.CodeUnavailable)
	ctx, cancel := context.WithCancel(t.Context())
	p.barrier = func(func(error)) { cancel() }
	actorstest.Equal(t, "cancelled", awaitBarrier(ctx, p), context.Canceled)
}

func TestPageOfPacketsIsBounded(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.publish(101, 10, 0)
	p.payload = func() ([]byte, error) { return nil, nil } // an empty payload is not gone
	for room, want := range map[int]int{1: 1, 29: 2, 30: 3, 9999: 100} {
		h.cfg.ReplyBytes = room
		list, head, err := h.ReadPackets(t.Context(), "r", 0, 0)
		actorstest.Equal(t, fmt.Sprint("packets in bytes: ", room), []any{len(list), head, err}, []any{want, repository.Seq(101), nil})
		actorstest.Equal(t, "first", list[0], StoredPacket{Seq: 1, AcceptedMs: 2000, Packet: []byte{}})
	}
}

func TestOnlyCanonicalNumbersAreSequences(t *testing.T) {
	for text, want := range map[string]repository.Seq{"7": 7, "07": 0, "+7": 0, "": 0, "18446744073709551615": math.MaxUint64, "18446744073709551616": 0} {
		actorstest.Equal(t, text, ParseSequence(text), want)
	}
}

func TestIDOfADeadLetterMakesANumberAmbiguous(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(1)
	p.publish(1, 10, 0)
	for id, want := range map[string]string{"90": "INVALID_ARGUMENT packet_id", "9a0": "OK"} {
		p.payload = func() ([]byte, error) { return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: id}), nil }
		actorstest.Equal(t, id, actorstest.CodeOf(actorstest.ErrOf(h.Lookup(t.Context(), "r", PacketName{ID: "1", OrSequence: true}))), want)
	}
}

func TestLookupShowsEachStateWithItsContent(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	for i, state := range []PacketState{
		{State: "done", Result: []byte("result")},
		{State: "done"},
		{State: "dead", Attempts: 1, Reason: "rejected", LastError: "no"},
		{State: "leased", Attempts: 2, LastError: "later"},
		{State: "waiting"},
	} {
		state.Group = "g"
		want := PacketInfo{Seq: repository.Seq(i + 1), Groups: []PacketState{state}}
		if state.State != "done" {
			want.Stored = &StoredPacket{Seq: want.Seq, AcceptedMs: 2000, Packet: actorstest.Must(p.payload())}
		}
		actorstest.Equal(t, "packet", *actorstest.Must(h.Lookup(t.Context(), "r", PacketName{Seq: want.Seq})), want)
	}
	for want, name := range map[string]PacketName{"NOT_FOUND sequence": {Seq: 6}, "NOT_FOUND packet_id": {ID: "5"}, "INVALID_ARGUMENT sequence": {}} {
		actorstest.Equal(t, "lookup", actorstest.CodeOf(actorstest.ErrOf(h.Lookup(t.Context(), "r", name))), want)
		actorstest.Equal(t, "result", actorstest.CodeOf(actorstest.ErrOf(h.Result(t.Context(), ResultQuery{Repo: "r", Seq: name.Seq, ID: name.ID}))), want)
	}
	actorstest.Equal(t, "a sequence comes before an id", actorstest.Must(h.Lookup(t.Context(), "r", PacketName{Seq: 4, ID: "5", OrSequence: true})).Seq, 4)
}

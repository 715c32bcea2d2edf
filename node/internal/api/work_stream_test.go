package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

type workClient = grpc.BidiStreamingClient[waystationv1.WorkRequest, waystationv1.WorkResponse]

func openWork(t *testing.T, c waystationv1.WaystationClient, first *waystationv1.WorkRequest) workClient {
	t.Helper()
	s, err := c.Work(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Send(first); err != nil {
		t.Fatal(err)
	}
	resp, err := s.Recv()
	if err != nil || !resp.GetReady() {
		t.Fatalf("first answer: %v, %v", resp, err)
	}
	return s
}

func opening() *waystationv1.WorkRequest {
	return &waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "ci", Credit: 4}}
}

func done(token uint64) []*waystationv1.Settlement {
	return []*waystationv1.Settlement{{RepoId: "acme/api", Sequence: 7, LeaseToken: token, Outcome: waystationv1.Outcome_DONE}}
}

// openLooking opens a stream while one partition has not reported its packets yet.
func openLooking(t *testing.T) (*apiFixture, *fakeSession, workClient) {
	t.Helper()
	f, _, c := grpcFixture(t)
	session := f.delivery.session
	session.pending.Store(true)
	s, err := c.Work(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Send(opening()); err != nil {
		t.Fatal(err)
	}
	return f, session, s
}

// After Ready, a worker may treat every delivery as new. So the stream is not ready until all
// partitions have reported their packets.
func TestWorkIsReadyOnceAllWasLookedFor(t *testing.T) {
	_, session, s := openLooking(t)
	for range 3 {
		session.put(aDelivery())
		if resp, err := s.Recv(); err != nil || resp.GetReady() || len(resp.GetDeliveries()) != 1 {
			t.Fatalf("while partitions are silent: %v, %v", resp, err)
		}
	}
	session.pending.Store(false)
	if resp, err := s.Recv(); err != nil || !resp.GetReady() || len(resp.GetDeliveries()) != 0 {
		t.Fatalf("once all of them spoke: %v, %v", resp, err)
	}
}

// A proxy's limit on silence can then end the stream of a frozen node, and no other.
func TestWorkStreamThroughAProxyIsNeverSilent(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		_, _, c := grpcFixture(t)
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", "127.0.0.1"), 10*time.Second)
		defer cancel()
		s := testkit.Must(c.Work(ctx))
		testkit.NoError(t, s.Send(opening()))
		responses := 0
		for testkit.ErrorOf(s.Recv()) == nil {
			responses++
		}
		testkit.Equal(t, "Ready, and one response every 3 s", responses, 4)
	})
}

func TestWork(t *testing.T) {
	f, _, c := grpcFixture(t)
	session := f.delivery.session
	s := openWork(t, c, opening())
	session.put(aDelivery(), aDelivery())
	resp, err := s.Recv()
	if err != nil || len(resp.GetDeliveries()) != 2 || resp.GetDeliveries()[0].GetPacket().GetPacketId() != "p1" {
		t.Fatalf("deliveries: %v, %v", resp, err)
	}
	if err := s.Send(&waystationv1.WorkRequest{
		Settlements: done(11), Renewals: []*waystationv1.LeaseRef{{RepoId: "a", LeaseToken: 11}, {RepoId: "b", LeaseToken: 3}}, Credit: 9,
	}); err != nil {
		t.Fatal(err)
	}
	var settled, renewed int
	for settled < 1 || renewed < 2 {
		resp, err := s.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range resp.GetSettlements() {
			settled++
			if r.GetError() != nil || r.GetSequence() != 7 {
				t.Errorf("settlement: %v", r)
			}
		}
		for _, r := range resp.GetRenewals() {
			renewed++
			if (r.GetLeaseToken() == 3) != (r.GetError().GetCode() == refuse.CodeStaleLease) {
				t.Errorf("renewal: %v", r)
			}
		}
	}
	await(t, "the credit", func() bool { return session.is(func(s *fakeSession) bool { return s.credit == 9 }) })
	if err := s.Send(&waystationv1.WorkRequest{Drain: true}); err != nil {
		t.Fatal(err)
	}
	await(t, "the drain", func() bool { return session.is(func(s *fakeSession) bool { return s.drained }) })
	if err := s.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("the end: %v", err)
	}
	await(t, "the session to be closed", func() bool { return session.is(func(s *fakeSession) bool { return s.closed }) })
}

// TestWorkSendsLargePacketsAsTheyLie mixes packets that are copied into the message with packets
// that are sent from their own memory.
func TestWorkSendsLargePacketsAsTheyLie(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, opening())
	var want []*waystationv1.Delivery
	var put []delivery.Delivery
	for i, size := range []int{10, minZeroCopyBytes, 5, 3 * minZeroCopyBytes, minZeroCopyBytes, 0, minZeroCopyBytes - 100} {
		d := aDelivery()
		d.Seq = repository.Seq(i + 1)
		d.Packet = wire.AppendPacket(nil, &wire.PacketFields{RepoID: "acme/api", Content: bytes.Repeat([]byte{byte('a' + i)}, size)})
		put = append(put, d)
		p := &waystationv1.CodePacket{}
		if err := proto.Unmarshal(d.Packet, p); err != nil {
			t.Fatal(err)
		}
		want = append(want, &waystationv1.Delivery{Packet: p, Sequence: uint64(i + 1)})
	}
	f.delivery.session.put(put...)
	resp, err := s.Recv()
	if err != nil || len(resp.GetDeliveries()) != len(want) {
		t.Fatalf("%d deliveries, %v", len(resp.GetDeliveries()), err)
	}
	for i, d := range resp.GetDeliveries() {
		if !proto.Equal(d.GetPacket(), want[i].GetPacket()) || d.GetSequence() != want[i].GetSequence() || d.GetLeaseToken() != 11 {
			t.Errorf("delivery %d: %d bytes, sequence %d", i, len(d.GetPacket().GetContent()), d.GetSequence())
		}
	}
}

// TestWorkAnswersBeforeItEnds: a slow settlement is answered even after the worker has closed its
// side.
func TestWorkAnswersBeforeItEnds(t *testing.T) {
	f, _, c := grpcFixture(t)
	f.delivery.session.onSettle = func(list []delivery.Settlement, done func([]delivery.SettleReply)) {
		time.AfterFunc(30*time.Millisecond, func() { done(settleAll(list)) })
	}
	s := openWork(t, c, opening())
	if err := s.Send(&waystationv1.WorkRequest{Settlements: done(11)}); err != nil {
		t.Fatal(err)
	}
	if err := s.CloseSend(); err != nil {
		t.Fatal(err)
	}
	resp, err := s.Recv()
	if err != nil || len(resp.GetSettlements()) != 1 {
		t.Fatalf("answer: %v, %v", resp, err)
	}
	if _, err := s.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("the end: %v", err)
	}
}

func TestWorkRefusals(t *testing.T) {
	f, _, c := grpcFixture(t)
	for name, x := range map[string]struct {
		requests []*waystationv1.WorkRequest
		err      error
		code     codes.Code
		field    string
	}{
		"no open":       {[]*waystationv1.WorkRequest{{Credit: 1}}, nil, codes.InvalidArgument, "open"},
		"two opens":     {[]*waystationv1.WorkRequest{opening(), opening()}, nil, codes.InvalidArgument, "open"},
		"unknown group": {[]*waystationv1.WorkRequest{opening()}, &refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "group"}, codes.InvalidArgument, "group"},
	} {
		f.delivery.err = x.err
		s, err := c.Work(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range x.requests {
			_ = s.Send(r) // the stream may have ended already
		}
		for err == nil {
			_, err = s.Recv()
		}
		if status.Code(err) != x.code || field(t, err) != x.field {
			t.Errorf("%s: field %q: %v", name, field(t, err), err)
		}
	}
}

// TestWorkDrains: the worker is notified and may still settle. The stream ends once the worker
// holds no packets.
func TestWorkDrains(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, opening())
	f.delivery.session.put(aDelivery())
	if _, err := s.Recv(); err != nil {
		t.Fatal(err)
	}
	f.health.Drain()
	resp, err := s.Recv()
	if err != nil || !resp.GetDraining() {
		t.Fatalf("draining: %v, %v", resp, err)
	}
	if err := s.Send(&waystationv1.WorkRequest{Settlements: done(11)}); err != nil {
		t.Fatal(err)
	}
	resp, err = s.Recv()
	if err != nil || len(resp.GetSettlements()) != 1 {
		t.Fatalf("settlement: %v, %v", resp, err)
	}
	if _, err := s.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the end: %v", err)
	}
}

// TestWorkIsNotReadyOnceItDrains: a partition that reports after the drain began delivers nothing
// here, so Ready would make the worker believe that the queue is empty.
func TestWorkIsNotReadyOnceItDrains(t *testing.T) {
	f, session, s := openLooking(t)
	session.put(aDelivery())
	if resp, err := s.Recv(); err != nil || len(resp.GetDeliveries()) != 1 {
		t.Fatalf("delivery: %v, %v", resp, err)
	}
	f.health.Drain()
	if resp, err := s.Recv(); err != nil || !resp.GetDraining() {
		t.Fatalf("draining: %v, %v", resp, err)
	}
	session.pending.Store(false)
	if err := s.Send(&waystationv1.WorkRequest{Settlements: done(11)}); err != nil {
		t.Fatal(err)
	}
	for {
		resp, err := s.Recv()
		if err != nil {
			if status.Code(err) != codes.Unavailable {
				t.Errorf("the end: %v", err)
			}
			return
		}
		if resp.GetReady() {
			t.Error("a drained worker is told that everything was looked for")
		}
	}
}

// TestWorkDrainsUnderSettlement: a worker that settles its last packet while the node counts its
// held packets gets the answer before the stream ends.
func TestWorkDrainsUnderSettlement(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, opening())
	session := f.delivery.session
	session.put(aDelivery())
	if _, err := s.Recv(); err != nil {
		t.Fatal(err)
	}
	settled := make(chan struct{})
	session.is(func(fake *fakeSession) bool {
		fake.onSettle = func(list []delivery.Settlement, done func([]delivery.SettleReply)) {
			done(settleAll(list))
			close(settled)
		}
		settle := sync.OnceFunc(func() {
			if err := s.Send(&waystationv1.WorkRequest{Settlements: done(11)}); err != nil {
				t.Error(err)
				return
			}
			<-settled
		})
		fake.onHeld = func() {
			if session.is(func(fake *fakeSession) bool { return fake.drained }) {
				settle()
			}
		}
		return true
	})
	f.health.Drain()
	for answered := false; ; {
		resp, err := s.Recv()
		if err != nil {
			if status.Code(err) != codes.Unavailable || !answered {
				t.Errorf("answered: %t; the end: %v", answered, err)
			}
			return
		}
		answered = answered || len(resp.GetSettlements()) == 1
	}
}

func TestWorkSessionTakenOver(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, opening())
	close(f.delivery.session.done)
	if _, err := s.Recv(); status.Code(err) != codes.Unavailable || field(t, err) != "worker" {
		t.Errorf("the end: %v", err)
	}
}

// TestWorkAnswersBeforeItIsTakenOver: settlements that were decided when the session ended are
// answered before the stream ends.
func TestWorkAnswersBeforeItIsTakenOver(t *testing.T) {
	for range 10 { // a single run could pass by chance
		f, _, c := grpcFixture(t)
		s := openWork(t, c, opening())
		session := f.delivery.session
		settled := make(chan struct{})
		session.is(func(fake *fakeSession) bool {
			fake.onSettle = func(list []delivery.Settlement, answer func([]delivery.SettleReply)) {
				answer(settleAll(list))
				close(session.done)
				close(settled)
			}
			fake.onHeld = sync.OnceFunc(func() { // the node is between sending and waiting
				if err := s.Send(&waystationv1.WorkRequest{Settlements: done(11)}); err != nil {
					t.Error(err)
					return
				}
				<-settled
			})
			return true
		})
		cadence.Wake(session.ready)
		if resp, err := s.Recv(); err != nil || len(resp.GetSettlements()) != 1 {
			t.Fatalf("settlement: %v, %v", resp, err)
		}
		if _, err := s.Recv(); status.Code(err) != codes.Unavailable || field(t, err) != "worker" {
			t.Errorf("the end: %v", err)
		}
	}
}

// A request's credit is applied before its returns, or the worker would get the same packets again.
func TestWorkTakesLeasesBack(t *testing.T) {
	f, _, c := grpcFixture(t)
	session := f.delivery.session
	s := openWork(t, c, opening())
	session.put(aDelivery())
	if resp, err := s.Recv(); err != nil || !resp.GetReturnable() {
		t.Fatalf("delivered: %v, %v", resp, err)
	}
	if err := s.Send(&waystationv1.WorkRequest{Credit: 1, Returns: []*waystationv1.LeaseRef{{RepoId: "a", LeaseToken: 11}}}); err != nil {
		t.Fatal(err)
	}
	if resp, err := s.Recv(); err != nil || resp.GetReturned() != 1 {
		t.Errorf("answered: %v, %v", resp, err)
	}
	if !session.is(func(s *fakeSession) bool {
		return len(s.returned) == 1 && s.returned[0] == "[{a 11 <nil> 0 false}] credit 1"
	}) {
		t.Errorf("returned: %v", session.returned)
	}
}

// TestRenewalsOfBusyWorker: a worker that does not read while it works keeps its leases, even if
// other clients fill the node with unread answers.
func TestRenewalsOfBusyWorker(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, opening())
	f.calls.unread.add(unreadThreshold + 1) // of others
	big := aDelivery()
	big.Packet = make([]byte, 1<<20) // more than the worker's window
	f.delivery.session.put(big)
	await(t, "the packet to be taken", func() bool { return f.delivery.session.Held() == 1 })
	const renewals = 50
	for range renewals {
		if err := s.Send(&waystationv1.WorkRequest{Renewals: []*waystationv1.LeaseRef{{RepoId: "acme/api", LeaseToken: 11}}}); err != nil {
			t.Fatal(err)
		}
	}
	await(t, "all renewals", func() bool { return f.delivery.session.is(func(s *fakeSession) bool { return s.renewed == renewals }) })
}

// TestWorkerThatNeverReads: the node reads only a limited number of such a worker's settlements.
func TestWorkerThatNeverReads(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, opening())
	list := make([]*waystationv1.Settlement, 1000)
	for i := range list {
		list[i] = &waystationv1.Settlement{RepoId: "acme/api", Sequence: 7, LeaseToken: 11, Outcome: waystationv1.Outcome_DONE}
	}
	f.delivery.session.onSettle = func([]delivery.Settlement, func([]delivery.SettleReply)) {} // none is ever answered
	over := make(chan struct{})
	go func() {
		defer close(over)
		for range 100 {
			if s.Send(&waystationv1.WorkRequest{Settlements: list}) != nil {
				return
			}
		}
	}()
	await(t, "the first settlements", func() bool {
		return f.delivery.session.is(func(s *fakeSession) bool { return s.settled >= maxUnansweredRequests-1000 })
	})
	if f.delivery.session.is(func(s *fakeSession) bool { return s.settled > maxUnansweredRequests }) {
		t.Error("more than may be unanswered was taken in")
	}
	f.health.Drain()
	f.delivery.session.is(func(s *fakeSession) bool { s.held = 0; return true })
	close(f.delivery.session.done)
	<-over
}

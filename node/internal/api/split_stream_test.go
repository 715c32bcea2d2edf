package api

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// discardingSender is a ResponseSender that only keeps the stream's id.
type discardingSender struct{ id string }

func (s *discardingSender) Begin(id string, _ time.Duration) error { s.id = id; return nil }
func (*discardingSender) Send(any) error                           { return nil }

func TestBlockedSplitStreamDecodesOneMessageAndRefusesItLater(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		session, out := &loggedSession{fakeSession: newFakeSession()}, new(discardingSender)
		session.onSettle = func([]delivery.Settlement, func([]delivery.SettleReply)) {} // never answer, so that the stream's window fills
		calls := NewCalls(nil, oneSession{session: session}, nil, NewHealth(nil), wire.DefaultLimits())
		var running sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		running.Go(func() {
			_ = calls.ServeWork(ctx, &waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "g", LargeMessages: true}}, out)
		})
		synctest.Wait()
		send := func(request []byte) error {
			return calls.Streams().Send(t.Context(), &peerv1.SendToStreamRequest{Stream: out.id, Request: request})
		}
		settlements := new(waystationv1.WorkRequest)
		for range 1024 {
			settlements.Settlements = append(settlements.Settlements, &waystationv1.Settlement{})
		}
		request := testkit.Must(proto.Marshal(settlements))
		for range maxUnansweredRequests/1024 + 1 { // fill the window, and send one more request, which blocks the read loop
			testkit.NoError(t, send(request))
		}

		begin := time.Now()
		running.Go(func() { testkit.Equal(t, "a message that waits", send(request), error(errStreamBlocked)) })
		<-time.After(time.Second)
		testkit.Equal(t, "the field of a malformed message", ErrorOf(send([]byte{0xff})).Field, "request")
		testkit.Equal(t, "its decoding after", time.Since(begin), maxSendWait)

		cancel()
		running.Wait()
		testkit.Equal(t, "streams", calls.Streams().Len(), 0)
	})
}

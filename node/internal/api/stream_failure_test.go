package api

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

var errSend = errors.New("send failed")

// movingRelay has new routes every five seconds.
type movingRelay struct{ RoutedRelay }

func (movingRelay) Routes() ([]byte, <-chan struct{}) {
	changed := make(chan struct{})
	time.AfterFunc(5*time.Second, func() { close(changed) })
	return []byte{0}, changed
}

func TestFailedSendEndsAWorkStream(t *testing.T) {
	for i := range 4 { // delivery, ready, renewal, draining
		testkit.Bubble(t, func(t *testing.T) {
			f := newFixture()
			f.delivery.session.put(aDelivery())
			g := NewGRPC(f.calls, 0)
			s := startStream(t, g, g.work)
			s.failing = i + 1
			s.send(&waystationv1.WorkRequest{}, `{"open":{"group":"g"}}`)
			s.send(&waystationv1.WorkRequest{}, `{"renewals":[{}]}`)
			f.health.Drain()
			testkit.Equal(t, "sent, error, closed, unread answers", []any{len(s.takeSent()), status.Convert(s.err).Message(), f.delivery.session.closed, f.calls.unread.count.Load()},
				[]any{i, errSend.Error(), true, int64(0)})
		})
	}
}

func TestFailedSendEndsAPublishStream(t *testing.T) {
	for i := 1; i < 4; i++ { // each iteration fails a different send: the receipt, or one of the two route updates
		testkit.Bubble(t, func(t *testing.T) {
			g := NewGRPC(NewCalls(movingRelay{&routedRelay{Relay: &apitest.Relay{}}}, nil, nil, NewHealth(nil), wire.DefaultLimits()), 0)
			s := startStream(t, g, g.publishStream)
			s.failing = i + 1
			s.send(&waystationv1.PublishStreamRequest{}, `{"packets":[{"repo_id":"r"}]}`)
			time.Sleep(time.Minute)
			testkit.Equal(t, "sent, error, unread answers", []any{len(s.takeSent()), s.err, g.calls.unread.count.Load()}, []any{i, errSend, int64(0)})
		})
	}
}

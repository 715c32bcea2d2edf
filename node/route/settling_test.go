package route

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/messages/codec"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// TestSettlementWithoutLeaderIsAnswered: it is sent again until its time is over, and its worker is told to repeat it.
func TestSettlementWithoutLeaderIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Router{cfg: Config{Partitions: 1}}
		r.table.Store(&table{targets: make([]target, 1)})
		s := &session{r: r, ready: make(chan struct{}, 1), subs: map[string]*sub{}, open: map[uint64]*settling{}}
		s.order = []*sub{{s: s}}
		s.book.init()
		begin, answered := time.Now(), make(chan *refuse.Refusal, 1)
		s.Settle([]delivery.Settlement{{Repo: "r", Seq: 1, Token: 1, Outcome: delivery.OutcomeDone}}, func(out []delivery.SettleReply) { answered <- out[0].Refusal })
		select {
		case why := <-answered:
			if why == nil || !why.Retriable() || time.Since(begin) < settleLimit {
				t.Errorf("after %v: %v", time.Since(begin), why)
			}
		case <-time.After(time.Hour):
			t.Error("it is never answered")
		}
	})
}

// quickSession settles at once.
type quickSession struct{ subSession }

func (quickSession) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	out := make([]delivery.SettleReply, len(list))
	for i := range out {
		out[i].Index = i
	}
	done(out)
}

func (quickSession) Take(_ int, dst []delivery.Delivery) []delivery.Delivery { return dst }

func (quickSession) Notes() (returned int, ready bool) { return 0, false }

// sinkStream takes what is sent.
type sinkStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s sinkStream) Context() context.Context { return s.ctx }

func (sinkStream) SendMsg(m any) error {
	m.(*codec.Raw).Release() //nolint:forcetypeassert // what deliverStream sends
	return nil
}

// TestAnswersMakeRoomForSettlements: a stream may carry any number of settlements, as long as their answers are sent.
func TestAnswersMakeRoomForSettlements(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel() // who has to wait for room gives up
	d := &deliverStream{
		stream: sinkStream{ctx: ended}, session: quickSession{}, buffers: codec.NewPool(),
		wake: make(chan struct{}, 1), room: make(chan struct{}, 1),
	}
	q := &peerv1.DeliverRequest{}
	for range 1024 {
		q.Settlements = append(q.Settlements, &peerv1.DeliverSettlement{Settlement: &waystationv1.Settlement{RepoId: "r"}})
	}
	for n := 0; n <= 2*unanswered; n += len(q.GetSettlements()) {
		if !d.reserve(len(q.GetSettlements())) {
			t.Fatalf("no room after %d settlements", n)
		}
		d.carryOut(q)
		if sent, err := d.send(); !sent || err != nil {
			t.Fatal(sent, err)
		}
	}
}

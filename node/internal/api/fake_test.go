package api

import (
	"context"
	"strconv"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeDelivery has one session, one result and five dead letters.
type fakeDelivery struct {
	Delivery
	orders     []query.DeadLetterCommand
	passed     int64 // log time since accepted, in milliseconds
	err        error
	session    *fakeSession
	result     *waystationv1.PacketResult
	lastResult query.ResultQuery
}

const accepted = 1_790_000_000_000

func aPacket() []byte {
	return wire.AppendPacket(nil, &wire.PacketFields{
		RepoID: "acme/api", Content: []byte("hi"), PacketID: "p1", Metadata: map[string]string{"branch": "main"},
		Priority: 1, Encoding: 1, Kind: "diff", TimeToLive: 90 * time.Second, DeliverAfter: 1500 * time.Millisecond,
		CreatedAt: time.UnixMilli(accepted - 1000), Producer: "pr", Epoch: 2, Sequence: 3,
	})
}

func aDelivery() delivery.Delivery {
	return delivery.Delivery{
		Repo: "acme/api", Seq: 7, Token: 11, Attempt: 2, LeaseMs: 30_000, ExpiresMs: accepted + 30_000, AcceptedMs: accepted,
		Redelivered: true, Packet: aPacket(),
	}
}

func (d *fakeDelivery) Open(context.Context, delivery.SessionConfig) (Session, error) {
	if d.err != nil {
		return nil, d.err
	}
	return d.session, nil
}

// settleAll accepts only the lease token 11.
func settleAll(list []delivery.Settlement) []delivery.SettleReply {
	out := make([]delivery.SettleReply, len(list))
	for i, s := range list {
		out[i] = delivery.SettleReply{Index: i, Repo: s.Repo, Seq: s.Seq}
		if s.Token != 11 {
			out[i].Refusal = stale
		}
	}
	return out
}

var stale = &refuse.Refusal{Code: refuse.CodeStaleLease, Field: "lease_token", Message: "the lease is over"}

func renewAll(list []delivery.LeaseRef) []delivery.RenewReply {
	out := make([]delivery.RenewReply, len(list))
	for i, l := range list {
		out[i] = delivery.RenewReply{Index: i, Repo: l.Repo, Token: l.Token, ExpiresMs: accepted + 60_000}
		if l.Token != 11 {
			out[i].ExpiresMs, out[i].Refusal = 0, stale
		}
	}
	return out
}

// Result has fixed results for a few packets.
func (d *fakeDelivery) Result(ctx context.Context, q query.ResultQuery) (*waystationv1.PacketResult, error) {
	d.lastResult = q
	if d.result == nil {
		return nil, &refuse.Refusal{Code: refuse.CodeNotFound, Field: "sequence", Message: "no result"}
	}
	x := proto.CloneOf(d.result)
	if x.Sequence == 0 {
		x.Sequence = uint64(q.Seq)
	}
	return x, d.err
}

// LogTimeMs differs from the wall clock, as after a clock jump.
func (d *fakeDelivery) Settle(_ context.Context, _ string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	return make([]delivery.SettleReply, len(list)), nil
}

func (d *fakeDelivery) LogTimeMs() int64 { return accepted + d.passed }

// RedriveOrDiscard simulates five dead letters, and handles at most two per call.
func (d *fakeDelivery) RedriveOrDiscard(_ context.Context, o query.DeadLetterCommand) (done query.DeadLetterProgress, err error) {
	d.orders = append(d.orders, o)
	if d.err != nil {
		return done, d.err
	}
	at, _ := strconv.Atoi(o.Cursor)
	done.Examined = min(5-at, int(o.Limit), 2)
	done.Count = done.Examined
	if at += done.Examined; at < 5 {
		done.Next = strconv.Itoa(at)
	}
	return done, nil
}

// apiFixture is the API over fakes.
type apiFixture struct {
	relay    *apitest.Relay
	delivery *fakeDelivery
	health   *Health
	calls    *Calls
}

func newFixture() *apiFixture {
	f := &apiFixture{relay: &apitest.Relay{}, delivery: &fakeDelivery{session: newFakeSession()}}
	f.health = NewHealth(nil)
	f.health.Ready()
	f.calls = NewCalls(f.relay, f.delivery, fakeCluster{}, f.health, wire.DefaultLimits())
	return f
}

// await waits for a condition.
func await(t testing.TB, what string, condition func() bool) {
	t.Helper()
	testkit.Until(t, time.Minute, time.Millisecond, what, condition)
}

// fakeCluster has the groups ci and review.
type fakeCluster struct{ Cluster }

func (fakeCluster) Groups(context.Context, string) ([]*waystationv1.Group, error) {
	return []*waystationv1.Group{{Name: "ci"}, {Name: "review"}}, nil
}

func (fakeCluster) DeleteGroup(context.Context, *waystationv1.DeleteGroupRequest) (*waystationv1.DeleteGroupResponse, error) {
	return &waystationv1.DeleteGroupResponse{}, nil
}

func (fakeCluster) Describe(context.Context) *waystationv1.DescribeClusterResponse { return nil }

package api

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

func TestCallWaitsOnlyForTheTimeThatIsLeft(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		relay := &apitest.Relay{Hold: true}
		d := &fakeDelivery{result: &waystationv1.PacketResult{}}
		c := NewCalls(relay, d, fakeCluster{}, NewHealth(nil), wire.DefaultLimits())
		frame := wire.AppendFramePacket(nil, &wire.PacketFields{RepoID: "r"})
		time.AfterFunc(time.Second, relay.Release)
		_, err := c.CallFrame(t.Context(), frame, &waystationv1.CallRequest{Group: "ci", WaitMs: 3000}, func() {})
		testkit.NoError(t, err)
		testkit.Equal(t, "query", d.lastResult, query.ResultQuery{Repo: "r", Group: "ci", Seq: 1, WaitMs: 2000, AllowEmpty: true})
	})
}

func TestNewPacketOfACallIsDoneBelowLevel20(t *testing.T) {
	d := &fakeDelivery{result: &waystationv1.PacketResult{}, err: query.ErrUnrecorded}
	c := NewCalls(&apitest.Relay{}, d, fakeCluster{}, NewHealth(nil), wire.DefaultLimits())
	frame := wire.AppendFramePacket(nil, &wire.PacketFields{RepoID: "r"})
	x, err := c.CallFrame(t.Context(), frame, &waystationv1.CallRequest{Group: "ci"}, func() {})
	testkit.NoError(t, err)
	testkit.Equal(t, "result", x.GetResult(), &waystationv1.PacketResult{RepoId: "r", Group: "ci", Sequence: 1, State: query.ResultDone})
}

func TestDrainEndsTheWaitForAGroup(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c, begin := NewCalls(nil, nil, fakeCluster{}, NewHealth(nil), wire.DefaultLimits()), time.Now()
		time.AfterFunc(time.Millisecond, c.health.Drain)
		testkit.Equal(t, "error, wait", []any{c.awaitGroup(t.Context(), "absent", nil, time.Minute), time.Since(begin)}, []any{ErrDraining, time.Millisecond})
	})
}

// A packet that fails again during a paged redrive is not redriven again: all pages cover the
// letters that were dead at the first page, in log time. A request may set another end time.
func TestDeadPagesHaveOneTime(t *testing.T) {
	f := newFixture()
	redrive := func(cursor string, until *timestamppb.Timestamp) string {
		return testkit.Must(f.calls.RedriveDeadLetters(t.Context(), &waystationv1.RedriveDeadLettersRequest{Limit: 2, Cursor: cursor, Until: until})).GetCursor()
	}
	first := redrive("", nil)
	f.delivery.passed = 5000
	testkit.Equal(t, "cursor after the third page", redrive(redrive(first, nil), nil), "")
	for i, o := range f.delivery.orders {
		testkit.Equal(t, "end time, cursor", []any{o.UntilMs, o.Cursor}, []any{int64(accepted), []string{"", "2", "4"}[i]})
	}
	testkit.Equal(t, "cursor of a request with a time", redrive("", timestamppb.Now()), "2")
}

func TestListsAtTheirLimit(t *testing.T) {
	c := newFixture().calls
	_, settled := c.Settle(t.Context(), &waystationv1.SettleRequest{Settlements: make([]*waystationv1.Settlement, 10_001)})
	_, renewed := c.Renew(t.Context(), &waystationv1.RenewRequest{Leases: make([]*waystationv1.LeaseRef, 10_001)})
	testkit.Equal(t, "fields", []string{ErrorOf(settled).Field, ErrorOf(renewed).Field}, []string{"settlements", "leases"})
}

package api

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func openingWithRanges(ranges bool) *waystationv1.WorkRequest {
	first := opening()
	first.Open.Ranges = ranges
	return first
}

func doneRange(repo string, first uint64, count uint32) *waystationv1.Settlement {
	return &waystationv1.Settlement{RepoId: repo, Sequence: first, Count: count, LeaseToken: 11, Outcome: waystationv1.Outcome_DONE}
}

// readResults returns the results for that many packets, as "repo first+count".
func readResults(t *testing.T, s workClient, packets int) (list []string) {
	t.Helper()
	for packets > 0 {
		for _, r := range testkit.Must(s.Recv()).GetSettlements() {
			packets -= int(max(r.GetCount(), 1))
			list = append(list, strings.TrimSpace(fmt.Sprintf("%s %d+%d %s", r.GetRepoId(), r.GetSequence(), r.GetCount(), r.GetError().GetCode())))
			if r.GetDead() {
				list[len(list)-1] += " dead"
			}
		}
	}
	return list
}

func TestRangeIsAnsweredOnceUnlessAPacketFails(t *testing.T) {
	f, _, c := grpcFixture(t)
	f.delivery.session.onSettle = func(list []delivery.Settlement, done func([]delivery.SettleReply)) {
		var replies []delivery.SettleReply
		for i, x := range list {
			replies = append(replies, delivery.SettleReply{Index: i, Repo: x.Repo, Seq: x.Seq, Dead: x.Seq == 25})
			if x.Seq == 12 {
				replies[i].Refusal = &refuse.Refusal{Code: refuse.CodeStaleLease}
			}
		}
		done(replies)
	}
	s := openWork(t, c, openingWithRanges(true))
	f.delivery.session.put(aDelivery())
	testkit.Equal(t, "ranges are offered", testkit.Must(s.Recv()).GetRanges(), true)
	testkit.NoError(t, s.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{
		doneRange("a", 1, 3), doneRange("a", 4, 0), doneRange("b", 5, 2), doneRange("b", 10, 5), doneRange("b", 24, 3),
	}}))
	testkit.Equal(t, "results", readResults(t, s, 14),
		[]string{"a 1+4", "b 5+2", "b 10+2", "b 12+1 STALE_LEASE", "b 13+2", "b 24+1", "b 25+1 dead", "b 26+1"})

	// The stream's window counts packets, so it must be empty again after each range.
	for i := range uint64(3) {
		testkit.NoError(t, s.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{doneRange("c", 100+i, 1<<16)}}))
		testkit.Equal(t, "longest range", readResults(t, s, 1<<16), []string{fmt.Sprintf("c %d+65536", 100+i)})
	}
}

func TestReleasedWorkerGetsAResultForEachPacket(t *testing.T) {
	f, _, c := grpcFixture(t)
	s := openWork(t, c, openingWithRanges(false))
	f.delivery.session.put(aDelivery())
	testkit.Equal(t, "ranges are offered", testkit.Must(s.Recv()).GetRanges(), false)
	testkit.NoError(t, s.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{doneRange("a", 1, 0), doneRange("a", 2, 0)}}))
	testkit.Equal(t, "results", readResults(t, s, 2), []string{"a 1+0", "a 2+0"})
}

func TestInvalidRangeSettlesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		ranges bool
		change func(*waystationv1.Settlement)
		want   string
	}{
		"not asked for": {false, func(*waystationv1.Settlement) {}, "opened with ranges"},
		"retry":         {true, func(s *waystationv1.Settlement) { s.Outcome = waystationv1.Outcome_RETRY }, "outcome done"},
		"result":        {true, func(s *waystationv1.Settlement) { s.Result = []byte("x") }, "without a result"},
		"cost":          {true, func(s *waystationv1.Settlement) { s.Cost = new(uint32(0)) }, "without a result"},
		"next":          {true, func(s *waystationv1.Settlement) { s.Next = []*waystationv1.CodePacket{{}} }, "without a result"},
		"too long":      {true, func(s *waystationv1.Settlement) { s.Count = math.MaxUint32 }, "65,536"},
		"too many":      {true, func(s *waystationv1.Settlement) { s.Count = 1 << 16 }, "65,536"},
		"overflow":      {true, func(s *waystationv1.Settlement) { s.Sequence = math.MaxUint64 }, "too large"},
	} {
		f, _, client := grpcFixture(t)
		s, bad := openWork(t, client, openingWithRanges(c.ranges)), doneRange("a", 2, 2)
		c.change(bad)
		testkit.NoError(t, s.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{doneRange("a", 1, 1), bad}}))
		if _, err := s.Recv(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
		testkit.Equal(t, name+": nothing is settled", f.delivery.session.is(func(s *fakeSession) bool { return s.settled == 0 }), true)
	}
	_, _, client := grpcFixture(t)
	_, err := client.Settle(t.Context(), &waystationv1.SettleRequest{Group: "ci", Settlements: []*waystationv1.Settlement{doneRange("a", 1, 2)}})
	testkit.Equal(t, "a range in a single call", status.Code(err), codes.InvalidArgument)
}

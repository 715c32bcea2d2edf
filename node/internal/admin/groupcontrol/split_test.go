package groupcontrol

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestPurgeSpansSplits(t *testing.T) {
	withLeaders(t, func(t *testing.T, l *leaders) {
		l.splitAt = "count 0"
		counted := testkit.Must(l.purgeWith(t, ""))
		testkit.Equal(t, "packets of the partitions 3, 4, 1 and 2", counted.GetPackets(), uint64(8))
		l.layout, l.index, l.timeMs, l.splitAt = l.layout.AfterSplit(), 50, 5000, "mark 2"
		testkit.Must(l.purgeWith(t, counted.GetMark()))
		var got []string
		for p, list := range l.marks {
			for _, x := range list {
				got = append(got, fmt.Sprint(p, "@", x.GetIndex()))
				testkit.Equal(t, "request", x.GetRequest(), l.marks[2][0].GetRequest())
			}
		}
		testkit.Prints(t, "marks", "[2@12 3@13 4@14 5@11 6@11 7@12 8@12]", got)
	})
}

func TestRetryAllContinuesInBothChildren(t *testing.T) {
	withLeaders(t, func(t *testing.T, l *leaders) {
		var calls []string
		l.cfg.CallLeader = func(_ context.Context, p repository.PartitionID, _ string, req proto.Message, resp any) (bool, error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			q, out := req.(*peerv1.ExpediteRequest), resp.(*peerv1.ExpediteResponse)
			calls = append(calls, fmt.Sprintf("%d:%s:%d", p, q.GetAfter(), q.GetBefore()))
			if out.Backoffs = 1; p == 0 && len(q.GetAfter()) > 0 {
				l.layout.Splits = 2 // partition 1 is finished by then
				return false, refuse.NotLeader
			} else if p == 0 {
				out.Next, out.Before = []byte("k"), 7
			}
			return false, nil
		}
		sum := testkit.Must(l.RetryNow(t.Context(), &waystationv1.RetryNowRequest{Group: "g", All: true}))
		slices.Sort(calls)
		testkit.Prints(t, "waits and calls", "5 [0::0 0:k:7 1::0 2::0 3:k:7 4:k:7]", sum.GetBackoffs(), calls)
	})
}

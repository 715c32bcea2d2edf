package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Each call has a deadline, so that a hung node cannot block a command indefinitely.
func TestEveryCallHasItsDeadline(t *testing.T) {
	for _, x := range []struct {
		line, method string
		least, most  time.Duration
	}{
		{"status", "DescribeCluster", 0, 15 * time.Second},
		{"result r 1 --group g", "GetResult", 0, 15 * time.Second},
		{"tail r", "ReadPackets", 0, 15 * time.Second},
		{"dead export --group g", "ListDeadLetters", 0, 15 * time.Second},
		{"dead redrive --group g --all", "RedriveDeadLetters", 0, time.Minute},
		{"dead discard --group g --all --yes", "DiscardDeadLetters", 0, time.Minute},
		{"call --repo r --group g --wait 1h", "Call", 30 * time.Minute, time.Hour},
		{"verify --limit 1h", "VerifyCluster", 30 * time.Minute, time.Hour + 15*time.Second},
	} {
		n, left := fakenode.Start(t), make(chan time.Duration, 1)
		n.Script(0, x.method+" !INTERNAL broken")
		n.BeforeCalls(func(ctx context.Context, method string) {
			if at, ok := ctx.Deadline(); ok && method == x.method && len(left) == 0 {
				left <- time.Until(at)
			}
		})
		cliTo(t.Context(), io.Discard, strings.Fields(x.line+" --addr "+n.Addr)...).says(t, exitFailure, "broken")
		if len(left) == 0 {
			t.Errorf("%s: no deadline", x.line)
		} else if got := <-left; got < x.least || got > x.most+time.Second { // gRPC rounds timeouts up
			t.Errorf("%s: the deadline is %v away", x.line, got)
		}
	}
}

// A page with one large packet exceeds gRPC's default limit of 4 MiB.
func TestLargeAnswersAreReceived(t *testing.T) {
	n := fakenode.Start(t)
	n.ServeStream("ExportGroup", func(stream grpc.ServerStream) error {
		return stream.SendMsg(&waystationv1.ExportGroupResponse{Data: make([]byte, 9<<20)})
	})
	size := 0
	err := exportGroup(t.Context(), connectTo(t, n.Addr), 1, func(r *waystationv1.ExportGroupResponse) error {
		size += len(r.GetData())
		return nil
	})
	if err != nil || size != 9<<20 {
		t.Errorf("%d bytes, %v", size, err)
	}
}

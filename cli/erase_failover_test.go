package cli

import (
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestEraseIsRepeatedAfterAnUnknownOutcome(t *testing.T) {
	n := fakenode.Start(t)
	var calls atomic.Int32
	n.ServeStream("ErasePacket", func(s grpc.ServerStream) error {
		if calls.Add(1) == 1 {
			return testkit.Must(status.New(codes.Unknown, "the outcome is unknown").WithDetails(&waystationv1.Error{Code: "UNKNOWN"})).Err()
		}
		return s.SendMsg(&waystationv1.ErasePacketResponse{Erased: true, Sequence: 1})
	})
	cli(t, "", "erase", "r", "p1", "--addr", n.Addr).says(t, exitOK)
}

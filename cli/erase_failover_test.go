package cli

import (
	"strings"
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

// The first try waits in the log, for example while most disks are full, and takes effect once they have room.
func TestRefusalAfterAnUnknownOutcomeStatesTheDoubt(t *testing.T) {
	unknown := testkit.Must(status.New(codes.Unknown, "the outcome is unknown").WithDetails(&waystationv1.Error{Code: "UNKNOWN"})).Err()
	full := testkit.Must(status.New(codes.ResourceExhausted, "full disks").WithDetails(&waystationv1.Error{Code: "RESOURCE_EXHAUSTED"})).Err()
	for method, args := range map[string][]string{
		"ErasePacket":        {"erase", "r", "p1"},
		"RedriveDeadLetters": {"dead", "redrive", "--group", "g", "--repo", "r", "--sequence", "1"},
		"DiscardDeadLetters": {"dead", "discard", "--group", "g", "--repo", "r", "--sequence", "1"},
	} {
		for _, inDoubt := range []bool{false, true} {
			n := fakenode.Start(t)
			var calls atomic.Int32
			n.ServeStream(method, func(grpc.ServerStream) error {
				if calls.Add(1) == 1 && inDoubt {
					return unknown
				}
				return full
			})
			got := cli(t, "", append(args, "--addr", n.Addr)...)
			got.says(t, exitFailure, "full disks")
			testkit.Equal(t, method+" states a doubt", strings.Contains(got.err, "may still take effect"), inDoubt)
		}
	}
}

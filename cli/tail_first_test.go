package cli

import (
	"context"
	"io"
	"math/bits"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// keptPackets stores those of the packets 1 to 8 whose bits are set, and returns at most two per
// call.
type keptPackets struct {
	waystationv1.WaystationClient
	set uint
}

func (k keptPackets) ReadPackets(_ context.Context, q *waystationv1.ReadPacketsRequest, _ ...grpc.CallOption) (*waystationv1.ReadPacketsResponse, error) {
	page := &waystationv1.ReadPacketsResponse{Head: 8}
	for n := max(q.GetFrom(), 1); n <= 8 && len(page.Packets) < min(int(q.GetLimit()), 2); n++ {
		if k.set>>(n-1)&1 == 1 {
			page.Packets = append(page.Packets, &waystationv1.StoredPacket{Sequence: n})
		}
	}
	return page, nil
}

func (keptPackets) GetRepository(context.Context, *waystationv1.GetRepositoryRequest, ...grpc.CallOption) (*waystationv1.GetRepositoryResponse, error) {
	return &waystationv1.GetRepositoryResponse{}, nil
}

func TestTailOverEveryPatternOfGaps(t *testing.T) {
	for set := range uint(256) {
		for lines := range 10 {
			var out strings.Builder
			x := tailer{pages: keptPackets{set: set}, stderr: io.Discard, lines: uint64(lines)}
			if err := x.run(command.WithNamespace(t.Context(), "default"), &out); err != nil || strings.Count(out.String(), "\n") != min(lines, bits.OnesCount(set)) {
				t.Fatalf("the last %d of %08b: %v\n%s", lines, set, err, out.String())
			}
		}
	}
}

package copies

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

func TestExportIsRepeatedOnlyBeforeItsFirstPart(t *testing.T) {
	for name, c := range map[string]struct {
		sends       bool
		first, want codes.Code
		parts       int
	}{
		"leader moved": {false, codes.Unavailable, codes.OK, 1},
		"broke off":    {true, codes.Unavailable, codes.Unavailable, 1},
		"no room":      {false, codes.ResourceExhausted, codes.ResourceExhausted, 0},
	} {
		var tried atomic.Bool
		node := (&fakePeer{export: func(q *peerv1.ExportRequest, s peerv1.Copies_ExportServer) error {
			part := &peerv1.ExportResponse{Head: &waystationv1.GroupHead{Group: q.GetGroup()}, Data: []byte("x")}
			if tried.Swap(true) {
				return s.Send(part)
			}
			if c.sends {
				_ = s.Send(part)
			}
			return status.Error(c.first, name)
		}}).copies(t)
		got := ""
		err := node.Export(t.Context(), 2, func(r *waystationv1.ExportGroupResponse) error {
			got += fmt.Sprintf("%d%s", r.GetHead().GetGroup(), r.GetData())
			return nil
		})
		equal(t, name, status.Code(err), c.want)
		equal(t, name, got, strings.Repeat("2x", c.parts))
		isError(t, "the receiver fails", node.Export(t.Context(), 2, func(*waystationv1.ExportGroupResponse) error { return io.ErrClosedPipe }), io.ErrClosedPipe)
		isError(t, "a group too many", node.Export(t.Context(), 3, nil), errNoGroup)
		isError(t, "a group too many", node.proposeNoOp(t.Context(), 3), errNoGroup)
	}
	equal(t, "no room on this node", isDiskFull(storage.ErrNoRoom), true)
}

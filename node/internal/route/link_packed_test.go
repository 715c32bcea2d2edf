package route

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// Two large packets would fit into one frame only while compressed. The node must still limit a forwarded frame by their full size.
func TestPackedPacketsAreForwardedAsTheyAreOnceEveryNodeAcceptsThem(t *testing.T) {
	for _, level := range []uint32{feature.Packed - 1, feature.Packed} {
		withStubs(t, func(t *testing.T, c *stubCluster) {
			c.level = level
			calls := c.rawPeers()
			var p wire.Packet
			testkit.NoError(t, p.Parse(wire.AppendPacket(nil, &wire.PacketFields{RepoID: c.repos[1], Content: make([]byte, c.r.cfg.FrameBytes/2)})))
			p.Packed, _ = wire.Pack(nil, p.Raw)
			c.r.Offer(&actors.Frame{Packets: []wire.Packet{p, p}}, &resultRecorder{})
			elapse(time.Millisecond)
			want := p.Raw
			if level == feature.Packed {
				want = p.Packed
			}
			var frame codec.PublishFrame
			testkit.NoError(t, calls.one(t).stream.RecvMsg(&frame))
			defer frame.Free()
			testkit.Equal(t, fmt.Sprint("packets in the frame, and their form at level ", level),
				testkit.Values(len(frame.Packets), bytes.Equal(frame.Packets[0].Raw, want)), testkit.Values(1, true))
		})
	}
}

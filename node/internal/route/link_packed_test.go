package route

import (
	"bytes"
	"testing"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// Two large packets would fit into one frame only while compressed. The node must still limit a forwarded frame by their full size.
func TestPackedPacketsAreForwardedAsTheyAre(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		calls := c.rawPeers()
		var p wire.Packet
		testkit.NoError(t, p.Parse(wire.AppendPacket(nil, &wire.PacketFields{RepoID: c.repos[1], Content: make([]byte, c.r.cfg.FrameBytes/2)})))
		p.Packed, _ = wire.Pack(nil, p.Raw)
		c.r.Offer(&actors.Frame{Packets: []wire.Packet{p, p}}, &resultRecorder{})
		elapse(time.Millisecond)
		var frame codec.PublishFrame
		testkit.NoError(t, calls.one(t).stream.RecvMsg(&frame))
		defer frame.Free()
		testkit.Equal(t, "packets in the frame, and their form", testkit.Values(len(frame.Packets), bytes.Equal(frame.Packets[0].Raw, p.Packed)), testkit.Values(1, true))
	})
}

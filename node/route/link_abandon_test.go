package route

import (
	"testing"

	"github.com/waystation/waystation/actors/refuse"
)

// An abandoned packet stays in its frame, and the node accepts it if it leads again when the frame arrives.
func TestAbandonedPacketThatIsStillQueuedIsUnknown(t *testing.T) {
	l, out := idleLink(func(*Config) {}), &resultRecorder{}
	l.enqueue([]routedPacket{{raw: packetOf("r")}}, out, nil)
	l.abandon(0)
	if f, _ := l.nextFrame(true); f != nil {
		equal(t, "answer to a packet that is sent afterwards", out.list[0].Refusal.Code, refuse.CodeUnknown)
	}
	equal(t, "load", l.loads[0], partitionLoad{})
}

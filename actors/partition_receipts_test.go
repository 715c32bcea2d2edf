package actors

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/messages/wire"
)

func TestReusedIDIsAnEvent(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		named := func(content string) []byte {
			return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte(content)})
		}
		logged := func() int {
			return strings.Count(h.log.String(), `event=id_reused cause="a packet for \"r\" was not stored: its id \"id\" is that of packet 1,`)
		}
		h.publish(named("a"), named("b"))
		actorstest.Equal(t, "while the first is in flight", logged(), 1)
		h.publish(named("c"))
		actorstest.Equal(t, "soon after", logged(), 1)
		actorstest.Pass(11 * time.Second)
		h.publish(named("a"))
		actorstest.Equal(t, "a plain resend", logged(), 1)
		h.publish(named("d"))
		actorstest.Equal(t, "from the state", logged(), 2)
		actorstest.Pass(11 * time.Second)
		h.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte("e"), Producer: "p", Epoch: 1, Sequence: 1}))
		actorstest.Equal(t, "decided by an entry", logged(), 3)
	})
}

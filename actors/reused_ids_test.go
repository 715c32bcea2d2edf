package actors

import (
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/messages/wire"
)

func TestReusedIDIsAnEvent(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		named := func(content string) []byte {
			return packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte(content)})
		}
		logged := func() int {
			return strings.Count(d.log.String(), `event=id_reused cause="a packet for \"r\" was not stored: its id \"id\" is that of packet 1,`)
		}
		d.publish(named("a"), named("b"))
		equal(t, "while the first is in flight", logged(), 1)
		d.publish(named("c"))
		equal(t, "soon after", logged(), 1)
		pass(11 * time.Second)
		d.publish(named("a"))
		equal(t, "a plain resend", logged(), 1)
		d.publish(named("d"))
		equal(t, "from the state", logged(), 2)
		pass(11 * time.Second)
		d.publish(packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte("e"), Producer: "p", Epoch: 1, Sequence: 1}))
		equal(t, "decided by an entry", logged(), 3)
	})
}

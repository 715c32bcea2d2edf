package client

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestUnorderedPacketIsResentUnderItsIDWithoutAPosition(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		out := background(func() []any {
			return testkit.Values(s.Publish(t.Context(), &Packet{RepoID: "r", Unordered: true, Cost: 5}))
		})
		first := s.next("a:1", 0)
		sent := first.received().(*waystationv1.PublishStreamRequest)
		id := sent.GetPackets()[0].GetPacketId()
		testkit.Equal(t, "length of the id", len(id), 32)
		want := fmt.Sprintf(`packets{repo_id:"r" packet_id:%q content_crc32c:0 cost:5 unordered:true}`, id)
		first.compare(sent, want)
		first.end(codes.Unavailable)
		elapse(time.Second)
		s.calls.one(t).expect(want).send(fmt.Sprintf(`results{receipt{packet_id:%q sequence:1}}`, id))
		out.expect(t, "receipt", Receipt{RepoID: wire.UnorderedRepo("r", id), PacketID: id, Sequence: 1}, nil)
	})
}

func TestUnorderedPacketsShareALaneForEachPartition(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := offlineClient(t, "a:1")
		c.levelConfirmed.Store(true)
		m := &leaderMap{seed: 7, leaders: make([]partitionLeader, 4)}
		c.leaderMap.Store(m)
		for i := range 200 {
			p := &Packet{RepoID: fmt.Sprint("r", i), Content: []byte{byte(i)}, Unordered: true, IDByContent: i%2 == 0}
			pkt := new(pendingPacket)
			testkit.NoError(t, c.enqueue(t.Context(), pkt, p, nil))
			id := pkt.fields.PacketID
			if p.IDByContent {
				id = wire.ContentID(0, "", p.Content, nil)
			}
			want := partition.ForHash(partition.HashString(m.seed, wire.UnorderedRepo(p.RepoID, id)), 4)
			testkit.Equal(t, "partition", m.partitionOf(pkt.lane), want)
		}
		testkit.Equal(t, "lanes", c.publishers[0].lanes.Len(), 4)
	})
}

func TestPacketModesAreChecked(t *testing.T) {
	for want, p := range map[string]Packet{
		"packet_id: is set together with IDByContent": {RepoID: "r", PacketID: "id", IDByContent: true},
		"5ms is not from 1 second to 7 days":          {RepoID: "r", PacketID: "id", IDWindow: 5 * time.Millisecond},
		"id_window: needs an id":                      {RepoID: "r", IDWindow: time.Minute},
		"at most 469 for an unordered packet":         {RepoID: strings.Repeat("r", 470), Unordered: true},
	} {
		mentions(t, fmt.Sprint(p.check()), want)
	}
}

func TestCallWaitsUnderTheStoredNameAndReportsASuccessor(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		long := wire.UnorderedRepo("r", "id")
		out := background(func() []any {
			return testkit.Values(s.Call(t.Context(), &Packet{RepoID: "r", Unordered: true, IDByContent: true}, "g"))
		})
		s.next("a:1", 0).expect(`packet{repo_id:"r" content_crc32c:0 unordered:true id_by_content:true} group:"g" wait_ms:20000`).
			send(`receipt{packet_id:"id"} result{repo_id:"` + long + `" sequence:1 state:"pending"}`)
		s.next("a:1", 0).expect(`repo_id:"` + long + `" sequence:1 group:"g" wait_ms:20000 empty:true`).
			send(`result{repo_id:"r" sequence:1 state:"superseded" superseded_by:2}`)
		testkit.Prints(t, "error", "call r: packet 1 of r was superseded by packet 2", lastError(out))
	})
}

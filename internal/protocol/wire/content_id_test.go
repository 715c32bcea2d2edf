package wire_test

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// The way in which the id is computed must never change, because stored results are looked up by this id.
func TestContentIDHasAFixedInput(t *testing.T) {
	const one = "\x00\x00\x00\x00\x00\x00\x00\x01"
	want := sha256.Sum256([]byte("\x02" + one + "k" + one + "c" + one + "a" + one + "1" + one + "b" + one + "2"))
	testkit.Equal(t, "id", wire.ContentID(2, "k", []byte("c"), map[string]string{"b": "2", "a": "1"}), hex.EncodeToString(want[:]))
}

func TestDerivedIDIgnoresHowThePacketWasEncoded(t *testing.T) {
	overwritten := wire.AppendPacket(nil, &wire.PacketFields{Metadata: map[string]string{"b": "old"}, Cost: 7, Depth: 3})
	fields := &wire.PacketFields{RepoID: "r", Content: []byte("c"), Metadata: map[string]string{"a": "1", "b": "2"}, IDByContent: true}
	var p wire.Packet
	testkit.NoError(t, p.Parse(wire.AppendPacket(overwritten, fields)))
	testkit.NoError(t, p.DeriveID())
	p.Depth = 0
	p.Reencode()
	testkit.NoError(t, p.DeriveID()) // a packet that already has the derived id is accepted
	var got waystationv1.CodePacket
	testkit.NoError(t, proto.Unmarshal(p.Raw, &got))
	want := &waystationv1.CodePacket{
		RepoId: "r", Content: fields.Content, Metadata: fields.Metadata, IdByContent: true, Cost: 7, PacketId: wire.ContentID(0, "", fields.Content, fields.Metadata),
	}
	if !proto.Equal(&got, want) {
		t.Errorf("got %v, want %v", &got, want)
	}
}

func TestGeneratedCodeReadsTheExtrasOfASettlement(t *testing.T) {
	fields := &wire.PacketFields{Cost: 300, Unordered: true, IDByContent: true, Depth: 2}
	next := wire.AppendPacket(nil, fields)
	testkit.Prints(t, "size, cost, depth, default cost", "13 300 2 1", wire.SizePacket(fields), wire.CostOf(next), wire.ProvenanceOf(next).Depth, wire.CostOf(nil))
	var got waystationv1.WorkRequest
	testkit.NoError(t, proto.Unmarshal(wire.AppendSettlement(nil, &wire.SettlementFields{HasCost: true, HoldGroup: true, Next: [][]byte{next, nil}}), &got))
	want := &waystationv1.Settlement{Cost: proto.Uint32(0), HoldGroup: true, Next: []*waystationv1.CodePacket{{Cost: 300, Unordered: true, IdByContent: true, Depth: 2}, {}}}
	if !proto.Equal(got.GetSettlements()[0], want) {
		t.Errorf("got %v, want %v", &got, want)
	}
}

func TestSupersededMetadataSurvivesForwarding(t *testing.T) {
	sent := &waystationv1.Delivery{Packet: &waystationv1.CodePacket{RepoId: "r"}, Superseded: 4, SupersededMetadata: map[string]string{"base": "a1", "empty": ""}}
	var view wire.DeliveryView
	testkit.NoError(t, view.Parse(testkit.Must(proto.Marshal(sent))))
	pairs := map[string]string{}
	view.EachSupersededMetadata(func(k, v []byte) bool {
		pairs[string(k)] = string(v)
		return true
	})
	testkit.Equal(t, "pairs", pairs, sent.GetSupersededMetadata())
	var got waystationv1.PullResponse
	testkit.NoError(t, proto.Unmarshal(wire.AppendDelivery(nil, &view), &got))
	if !proto.Equal(got.GetDeliveries()[0], sent) {
		t.Errorf("got %v, want %v", &got, sent)
	}
}

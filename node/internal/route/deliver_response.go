package route

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// deliveriesField is the number of DeliverResponse.deliveries.
const deliveriesField = 1

// parseResponse decodes message into resp. Unlike proto.Unmarshal, it does not copy the deliveries:
// they alias message.
func parseResponse(message []byte, resp *peerv1.DeliverResponse) error {
	var deliveries [][]byte
	others := message[:0:0]
	for rest := message; len(rest) > 0; {
		number, kind, n := protowire.ConsumeField(rest)
		if n < 0 {
			return fmt.Errorf("parse deliver response: %w", protowire.ParseError(n))
		}
		at := len(message) - len(rest)
		switch {
		case number == deliveriesField && kind == protowire.BytesType:
			_, _, tag := protowire.ConsumeTag(rest)
			value, _ := protowire.ConsumeBytes(rest[tag:]) // ConsumeField has checked it
			deliveries = append(deliveries, value)
		case deliveries == nil: // a node sends the other fields first, so they need no copy
			others = message[: at+n : at+n]
		default:
			others = append(others, rest[:n]...)
		}
		rest = rest[n:]
	}
	if err := proto.Unmarshal(others, resp); err != nil {
		return fmt.Errorf("parse deliver response: %w", err)
	}
	resp.Deliveries = deliveries
	return nil
}

// maxUnpackedBytes limits the total unpacked size of the packets in one response. A leader sends far less.
const maxUnpackedBytes = 256 << 20

// parseDeliveries decodes deliveries, and unpacks their packets unless keepPacked is set. The packets may alias raw.
func parseDeliveries(raw [][]byte, keepPacked bool) ([]delivery.Delivery, error) {
	unpacker := wire.Unpacker{Room: maxUnpackedBytes}
	list := make([]delivery.Delivery, len(raw))
	repo := ""
	for i := range raw {
		var v wire.DeliveryView
		if err := v.Parse(raw[i]); err != nil {
			return nil, err
		}
		name, err := wire.RepoOf(wire.OtherFields(v.Packet))
		if err == nil && !keepPacked {
			v.Packet, err = unpacker.Unpack(v.Packet)
		}
		if err != nil {
			return nil, err
		}
		if repo != string(name) { // a lease's packets are adjacent, so they share one string
			repo = string(name)
		}
		list[i] = delivery.Delivery{
			Repo: repo, Seq: repository.Seq(v.Sequence), Token: repository.Token(v.LeaseToken), Attempt: v.Attempt, LeaseMs: v.LeaseMs,
			ExpiresMs: v.LeaseExpiresMs, AcceptedMs: v.AcceptedMs, Redelivered: v.Redelivered, RedriveOf: repository.Seq(v.RedriveOf),
			Suspect: v.Suspect, FirstSeq: repository.Seq(v.FirstSequence), Extra: v.Extra, StartsFirst: v.StartsFirst, Packet: v.Packet,
			Superseded: v.Superseded, SupersededMetadata: v.SupersededMetadata, Tenant: v.Tenant, KeyScope: v.KeyScope,
			State: v.State, StateFollows: v.StateFollows, Checkpoint: v.Checkpoint, MaxDepth: v.MaxDepth,
		}
	}
	return list, nil
}

package client

import (
	"cmp"
	"fmt"
	"time"

	"github.com/waystation/waystation/messages/wire"
)

// workResponse is a WorkResponse whose deliveries are ready for handlers. It aliases the encoded
// response, and may be reused for the next one.
type workResponse struct {
	wire.WorkResponseView
	parsed []parsedDelivery
}

// parsedDelivery is a delivery whose RepoID is not set yet. It gets its lane's string, which saves
// an allocation.
type parsedDelivery struct {
	Delivery
	repo []byte
}

func (r *workResponse) parse(message []byte) error {
	if err := r.Parse(message); err != nil {
		return fmt.Errorf("parse work response: %w", err)
	}
	// One new array per response, because handlers may keep their deliveries.
	r.parsed = make([]parsedDelivery, len(r.Deliveries))
	for i, raw := range r.Deliveries {
		if err := r.parsed[i].parse(raw); err != nil {
			return fmt.Errorf("parse work response: %w", err)
		}
	}
	return nil
}

func (d *parsedDelivery) parse(message []byte) (err error) {
	var v wire.DeliveryView
	if d.LeaseExpiresAt, d.AcceptedAt, err = v.ParseWithTimes(message); err != nil {
		return err
	}
	d.Sequence, d.Attempt, d.LeaseToken, d.lease = v.Sequence, v.Attempt, v.LeaseToken, millis(int64(v.LeaseMs))
	d.Redelivered, d.RedriveOf, d.Suspect = v.Redelivered, v.RedriveOf, v.Suspect
	d.FirstSequence = cmp.Or(v.FirstSequence, v.RedriveOf, v.Sequence)
	return d.parsePacket(v.Packet)
}

func (d *parsedDelivery) parsePacket(raw []byte) error {
	var p wire.Packet
	if err := p.Parse(raw); err != nil {
		return err
	}
	d.repo = p.Repo
	d.Content = p.Content
	d.Priority, d.ContentEncoding = Priority(p.Priority), ContentEncoding(p.Encoding)
	d.crc, d.hasCRC = p.CRC, p.HasCRC
	if len(p.ID) > 0 {
		d.PacketID = string(p.ID)
	}
	if len(p.Kind) > 0 {
		d.Kind = string(p.Kind)
	}
	if len(p.Traceparent) > 0 {
		d.Traceparent = string(p.Traceparent)
	}
	if p.CreatedAtMs != 0 {
		d.CreatedAt = time.UnixMilli(p.CreatedAtMs).UTC()
	}
	if p.TTLMs != 0 && !d.AcceptedAt.IsZero() {
		d.ExpiresAt = d.AcceptedAt.Add(millis(p.TTLMs))
	}
	if p.MetadataPairs > 0 {
		d.Metadata = make(map[string]string, p.MetadataPairs)
		p.EachMetadata(func(k, v []byte) bool {
			d.Metadata[string(k)] = string(v)
			return true
		})
	}
	return nil
}

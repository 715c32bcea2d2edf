package repository

import (
	"fmt"
	"hash/crc32"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// EachPacket unpacks and visits each packet in an entry's publish commands. It also visits packets that Apply refuses
// or finds to be duplicates. It visits a timer where it is set, and not again where it fires. A packet is valid only during the visit.
// EachPacket returns the number of other commands in the entry. If the entry is damaged, it visits the intact packets and returns an error.
func EachPacket(entry []byte, visit func(ns namespace.ID, offset int, packet []byte) error) (others int, err error) {
	damaged := 0
	err = eachCommand(entry, func(kind byte, body []byte, off int) error {
		if kind != cmdPublish && kind != cmdScheduled && kind != cmdNext {
			others++
			return nil
		}
		d := decode.New(body)
		switch kind {
		case cmdScheduled:
			readScheduledHeader(&d)
		case cmdNext:
			d.Uvarint() // skip the sequence of the settled packet
		}
		var p commandPacket
		for d.More() {
			ns := namespace.Of(d.Bytes()) // each packet contains the repository's plain name
			for n := d.Little32(); n > 0 && d.Err() == nil; n-- {
				if p.decode(&d); d.Err() != nil {
					break
				}
				if len(p.payload) == 0 && p.flags&(record.PacketHasID|record.PacketHasPosition) != 0 {
					continue // the leader has removed this resend's payload (View.StripResend)
				}
				packet, ok := p.intactPacket()
				if !ok {
					damaged++
					continue
				}
				if err := visit(ns, off+p.offset, packet); err != nil {
					return err
				}
			}
		}
		if d.Err() != nil {
			return fmt.Errorf("decode publish: %w", d.Err())
		}
		return nil
	})
	if err == nil && damaged > 0 {
		err = fmt.Errorf("%d packets: %w", damaged, storage.ErrCorrupt)
	}
	return others, err
}

// intactPacket returns the packet as it was sent, unless its payload is damaged.
func (p *commandPacket) intactPacket() ([]byte, bool) {
	if len(p.payload) == 0 || crc32.Checksum(p.payload, crc32.MakeTable(crc32.Castagnoli)) != p.rawCRC {
		return nil, false
	}
	packet, err := wire.Unpack(nil, p.payload)
	return packet, err == nil
}

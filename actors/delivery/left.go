package delivery

import (
	"errors"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

// encodeResult makes what a settlement carries of a result: with the packet's id and kind, which
// Apply goes by and does not see. It may read the packet from the disk. Where that fails
// the result is kept without them: to refuse it would have the packet run again.
func (pl *partitionLeader) encodeResult(ref repository.Ref, result []byte) []byte {
	var x repository.Left
	var packet wire.Packet
	raw, err := pl.p.Payload(ref, nil)
	if err == nil {
		err = packet.Parse(raw)
	}
	if err == nil {
		x.Kind, x.ID, x.ContentCRC = packet.Kind, packet.ID, packet.CRC
	} else if !errors.Is(err, applied.ErrGone) {
		pl.d.log.Error("read settled packet", "partition", pl.p.ID(), "error", err)
	}
	x.Data, x.Packed = pl.d.compressor.Compress(result)
	return x.Append(make([]byte, 0, len(x.Data)+len(x.Kind)+len(x.ID)+16))
}

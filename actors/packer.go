package actors

import (
	"sync"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// packer compresses the packets of a partition's entries (ADR 0050). Only the leader does this. From then on
// the log, the followers, the spill, snapshots and backups carry the packed bytes.
type packer struct {
	partition *Partition
	// owed is how many more bytes must be compressed to reach the configured fraction. Packets are compressed while it is positive.
	owed float64

	// These fields are reset for each entry, and are set at the entry's first compressible packet.
	buf   *[]byte
	share float64
	saved int
}

var packBuffers = sync.Pool{New: func() any { return new([]byte) }}

// pack returns the packed form of p, or nil if p should be stored unchanged. The result is valid until the next call.
// If the sender has packed p, those bytes are reused regardless of Config.PackShare.
func (k *packer) pack(p *wire.Packet) []byte {
	if p.Packed == nil && (p.Encoding != 0 || !wire.MayPack(p.Content)) {
		return nil
	}
	if k.buf == nil {
		k.buf, k.share = packBuffers.Get().(*[]byte), k.currentShare()
	}
	if p.Packed != nil && !k.partition.relay.cfg.NeverPack {
		k.saved += len(p.Raw) - len(p.Packed)
		return p.Packed
	}
	size := float64(len(p.Content))
	if k.owed += k.share * size; k.owed <= 0 || k.share == 0 {
		return nil
	}
	k.owed -= size
	packed, ok := wire.Pack((*k.buf)[:0], p.Raw)
	if *k.buf = packed; !ok {
		return nil
	}
	k.saved += len(p.Raw) - len(packed)
	return packed
}

func (k *packer) currentShare() float64 {
	switch share := k.partition.relay.cfg.PackShare; {
	case k.partition.relay.cfg.NeverPack:
		return 0
	case share == nil:
		return 1
	default:
		return share()
	}
}

// endEntry releases the entry's buffer, and counts the bytes that compression has saved.
func (k *packer) endEntry() {
	if k.buf != nil {
		packBuffers.Put(k.buf)
		k.partition.relay.metrics.packingSaved.Add(float64(k.saved))
		k.buf, k.saved = nil, 0
	}
}

package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
)

// InPlaceRedrive marks a packet that blocked its lane and was then redriven under the same sequence. Like every
// redriven packet, it has no time to live. Its retention restarts at AtMs.
type InPlaceRedrive struct {
	Seq  Seq // 0: none
	AtMs int64
	// Behind is the next packet of this priority that was also redriven under its old sequence, or nil. Only a backward seek can cause
	// several such packets. The value is immutable, because copies of the lane share it.
	Behind *InPlaceRedrive
}

// After returns the part of the list with sequences above seq.
func (x InPlaceRedrive) After(seq Seq) InPlaceRedrive {
	for x.Seq <= seq {
		if x.Behind == nil {
			return InPlaceRedrive{}
		}
		x = *x.Behind
	}
	return x
}

func (x *InPlaceRedrive) append(b []byte) []byte {
	return AppendUvarints(b, uint64(x.Seq), uint64(x.AtMs))
}

// appendBehind encodes the list that starts at x.Behind, terminated by a 0.
func (x *InPlaceRedrive) appendBehind(b []byte) []byte {
	for x = x.Behind; x != nil; x = x.Behind {
		b = x.append(b)
	}
	return binary.AppendUvarint(b, 0)
}

func (x *InPlaceRedrive) decodeBehind(d *decode.Decoder) {
	for seq := d.Uvarint(); seq != 0 && d.Err() == nil; seq = d.Uvarint() {
		x.Behind = &InPlaceRedrive{Seq: Seq(seq), AtMs: int64(d.Uvarint())}
		x = x.Behind
	}
}

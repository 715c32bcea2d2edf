package record

import (
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// ExpiredLeases counts the attempts at packets that were behind the first packet of a lease when that lease expired. Only
// groups with unlimited attempts keep this count. A value never changes, so it may be shared. nil is the empty value.
type ExpiredLeases struct{ list []expiredRange }

// expiredRange says that a number of leases have expired with all waiting packets of a priority up to a sequence.
type expiredRange struct {
	priority Priority
	last     Seq
	leases   uint32
}

// maxExpiredRanges limits a lane's ranges. Leases of up to this many packets are always counted.
const maxExpiredRanges = 16

// Count returns how many expired leases have held the packet.
func (x *ExpiredLeases) Count(priority Priority, seq Seq) (n uint32) {
	if x == nil {
		return 0
	}
	for _, r := range x.list {
		if r.priority == priority && r.last >= seq {
			n += r.leases
		}
	}
	return n
}

// Add returns x with one more lease, which held the waiting packets up to the given sequence.
func (x *ExpiredLeases) Add(priority Priority, last Seq) *ExpiredLeases {
	var list []expiredRange
	if x != nil {
		list = slices.Clone(x.list)
	}
	if at := slices.IndexFunc(list, func(r expiredRange) bool { return r.priority == priority && r.last == last }); at >= 0 {
		list[at].leases++
	} else if len(list) < maxExpiredRanges {
		list = append(list, expiredRange{priority, last, 1})
	}
	return &ExpiredLeases{list}
}

// After returns x without the ranges of a priority that end at or before the cursor.
func (x *ExpiredLeases) After(priority Priority, cursor Seq) *ExpiredLeases {
	if x == nil {
		return nil
	}
	list := slices.DeleteFunc(slices.Clone(x.list), func(r expiredRange) bool { return r.priority == priority && r.last <= cursor })
	if len(list) == 0 {
		return nil
	}
	return &ExpiredLeases{list}
}

func (x *ExpiredLeases) append(b []byte) []byte {
	b = append(b, byte(len(x.list)))
	for _, r := range x.list {
		b = AppendUvarints(append(b, byte(r.priority)), uint64(r.last), uint64(r.leases))
	}
	return b
}

func readExpiredLeases(d *decode.Decoder) *ExpiredLeases {
	x := &ExpiredLeases{make([]expiredRange, d.Byte())}
	for i := range x.list {
		x.list[i] = expiredRange{Priority(d.Byte()), Seq(d.Uvarint()), uint32(d.Uvarint())}
	}
	return x
}

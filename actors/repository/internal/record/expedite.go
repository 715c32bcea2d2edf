package record

import (
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// EndedWait says that an operator has ended the delay and the debounce of a lane's packet. Other groups still wait for
// the packet's own time, so the run stays unchanged. The zero value names no packet.
type EndedWait struct {
	Priority Priority
	Seq      Seq
	AtMs     int64
}

// Limit returns when a wait of the lane's packet ends, if it would otherwise end at untilMs.
func (x *EndedWait) Limit(seq Seq, untilMs int64) int64 {
	if seq == x.Seq && seq != 0 {
		return min(untilMs, x.AtMs)
	}
	return untilMs
}

// Promotion makes a repository go first in a group, while packets up to the sequence Through wait there.
type Promotion struct {
	Repo    string
	Through Seq
}

// MaxPromotions limits a group's promotions in one partition. A further promotion ends the oldest.
const MaxPromotions = 32

// Promotions are a group's promotions, oldest first.
type Promotions []Promotion

// Index returns the place of a repository's promotion, or -1.
func (list Promotions) Index(repo string) int {
	return slices.IndexFunc(list, func(x Promotion) bool { return x.Repo == repo })
}

func (list Promotions) append(b []byte) []byte {
	b = AppendUvarints(b, uint64(len(list)))
	for _, x := range list {
		b = AppendUvarints(AppendBytes(b, x.Repo), x.Through)
	}
	return b
}

func readPromotions(d *decode.Decoder) (list Promotions) {
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		list = append(list, Promotion{string(d.Bytes()), Seq(d.Uvarint())})
	}
	return list
}

package record

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/waystation/waystation/internal/decode"
)

// SeqRange is the sequences from First through Last.
type SeqRange struct{ First, Last Seq }

// SeqRanges is a set of sequences. The ranges are sorted, and neither overlap nor touch.
type SeqRanges []SeqRange

// Has reports whether the set includes a sequence.
func (s SeqRanges) Has(seq Seq) bool {
	return slices.ContainsFunc(s, func(x SeqRange) bool { return x.First <= seq && seq <= x.Last })
}

// Add adds a range in place, and returns the set.
func (s SeqRanges) Add(x SeqRange) SeqRanges {
	from := sort.Search(len(s), func(i int) bool { return s[i].Last+1 >= x.First })
	to := from
	for ; to < len(s) && s[to].First <= x.Last+1; to++ {
		x = SeqRange{min(x.First, s[to].First), max(x.Last, s[to].Last)}
	}
	return slices.Replace(s, from, to, x)
}

func (s SeqRanges) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	previous := Seq(0)
	for _, x := range s {
		b, previous = AppendUvarints(b, x.First-previous, x.Last-x.First), x.Last
	}
	return b
}

// readSeqRanges fails the decoder unless the set has ranges, and they ascend.
func readSeqRanges(d *decode.Decoder) (s SeqRanges) {
	previous := Seq(0)
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		first := previous + Seq(d.Uvarint())
		last := first + Seq(d.Uvarint())
		if first <= previous || last < first {
			d.Fail()
		}
		s, previous = append(s, SeqRange{first, last}), last
	}
	if len(s) == 0 {
		d.Fail()
	}
	return s
}

// DonePage holds ranges that have moved out of Lane.Done. All of them end in the same block of sequences: see [DonePageOf].
type DonePage struct {
	IdleMs int64 // the log time since which none of its packets is known to be stored, or 0
	Done   SeqRanges
}

// DonePageOf returns the number of the page for a range that ends at the given sequence.
func DonePageOf(last Seq) Seq { return last / 256 }

// Append appends the encoding to b.
func (p *DonePage) Append(b []byte) []byte {
	return p.Done.append(binary.AppendUvarint(append(b, Version1), uint64(p.IdleMs)))
}

// Decode reads what Append wrote.
func (p *DonePage) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	*p = DonePage{int64(d.Uvarint()), readSeqRanges(&d)}
	return d.Err()
}

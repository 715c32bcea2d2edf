package record

import (
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// DoneAhead lists the packets of one lease that were done before earlier packets of that lease. The lane's cursor does
// not show them, so only this list can recognise a repeated settlement. A nil list is empty. A list is never changed.
type DoneAhead struct {
	Token   Token
	Seqs    []Seq      // sorted
	Earlier *DoneAhead // the list of one of the lane's EndedLeases, or nil
}

// Of returns the packets that were done ahead under a token.
func (x *DoneAhead) Of(token Token) []Seq {
	for ; x != nil; x = x.Earlier {
		if x.Token == token {
			return x.Seqs
		}
	}
	return nil
}

// Has reports whether a packet was done ahead under a token.
func (x *DoneAhead) Has(token Token, seq Seq) bool {
	_, found := slices.BinarySearch(x.Of(token), seq)
	return found
}

// With returns the list with further packets of the open lease.
func (x *DoneAhead) With(token Token, seqs []Seq) *DoneAhead {
	all := slices.Concat(x.Of(token), seqs)
	if slices.Sort(all); x != nil && x.Token == token {
		x = x.Earlier
	}
	return &DoneAhead{token, all, x}
}

// Trimmed returns the list without the leases that the lane has forgotten, or whose EndedLease already covers their packets.
func (x *DoneAhead) Trimmed(ended *EndedLeases) *DoneAhead {
	if x == nil {
		return nil
	}
	earlier := x.Earlier.Trimmed(ended)
	if !slices.ContainsFunc(ended[:], func(e EndedLease) bool { return e.Token == x.Token && e.Through < x.Seqs[len(x.Seqs)-1] }) {
		return earlier
	}
	return &DoneAhead{x.Token, x.Seqs, earlier}
}

// These numbers tag optional fields of a lane's extras. They are stored on disk, so they must not change.
const doneAheadSection, handedOutSection, returnedSection = 0x45, 0x46, 0x47

func (x *LaneExtras) appendAnyOrder(b []byte) []byte {
	for list := x.DoneAhead; list != nil; list = list.Earlier {
		b = AppendSeqs(binary.AppendUvarint(append(b, doneAheadSection), uint64(list.Token)), list.Seqs)
	}
	if x.HandedOut != [Priorities]Seq{} {
		b = AppendUvarints(append(b, handedOutSection), x.HandedOut[:]...)
	}
	if x.ReturnedFrom != 0 {
		b = AppendUvarints(append(b, returnedSection), x.ReturnedFrom)
	}
	return b
}

func (x *LaneExtras) decodeAnyOrder(d *decode.Decoder) {
	for end := &x.DoneAhead; d.Err() == nil && d.Tag(doneAheadSection); end = &(*end).Earlier {
		if *end = (&DoneAhead{Token: Token(d.Uvarint()), Seqs: ReadSeqs(d)}); len((*end).Seqs) == 0 {
			d.Fail()
		}
	}
	if d.Tag(handedOutSection) {
		readUvarints(d, x.HandedOut[:])
	}
	if d.Tag(returnedSection) {
		x.ReturnedFrom = Seq(d.Uvarint())
	}
}

// AppendSeqs appends ascending sequences: their number, and each one's difference from the previous one.
func AppendSeqs(b []byte, seqs []Seq) []byte {
	b = binary.AppendUvarint(b, uint64(len(seqs)))
	previous := Seq(0)
	for _, seq := range seqs {
		b, previous = binary.AppendUvarint(b, uint64(seq-previous)), seq
	}
	return b
}

// ReadSeqs reads what AppendSeqs wrote. The decoder fails unless the sequences ascend.
func ReadSeqs(d *decode.Decoder) (seqs []Seq) {
	previous := Seq(0)
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		seq := previous + Seq(d.Uvarint())
		if seq <= previous {
			d.Fail()
		}
		seqs, previous = append(seqs, seq), seq
	}
	return seqs
}

package record

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/decode"
)

// PositionRange maps N consecutive positions, starting at Pos, to consecutive sequences, starting at Seq.
type PositionRange struct {
	Pos uint64
	Seq Seq
	N   uint64
}

// Producer is one producer's state in one repository. The positions up to Last are accepted. Ranges
// holds the sequences of the newest positions, oldest first and without gaps.
type Producer struct {
	Epoch, Last uint64
	SeenMs      int64
	Ranges      []PositionRange
	firstRange  [1]PositionRange // backing array of Ranges; most producers need only one
	Dirty       bool
	Charged     int // bytes charged to the repository cache
}

// ProducerSet holds a repository's producers. Most repositories have a single producer with few
// ranges, which is stored inline in the repository's record. Every other producer has its own
// record.
type ProducerSet struct {
	InlineName    string
	Inline        *Producer
	HasOthers     bool                 // some producer has, or had, its own record
	Others        map[string]*Producer // cache of those records; a nil value: the record does not exist
	InlineStorage Producer             // the memory that Inline points to
}

// Get returns a cached producer. It returns nil and true if the producer is known to have no
// record.
func (s *ProducerSet) Get(id []byte) (p *Producer, ok bool) {
	if s.Inline != nil && s.InlineName == string(id) {
		return s.Inline, true
	}
	if !s.HasOthers {
		return nil, true
	}
	p, ok = s.Others[string(id)]
	return p, ok
}

// SetOther caches a producer that has its own record. A nil p means that the record does not exist.
func (s *ProducerSet) SetOther(id string, p *Producer) {
	s.HasOthers = true
	if s.Others == nil {
		s.Others = map[string]*Producer{}
	}
	s.Others[id] = p
}

// Append encodes the producer. It omits the ranges' positions, which follow from Last, and stores
// each range's sequence as a delta from the end of the previous range.
func (p *Producer) Append(b []byte) []byte { return p.appendFields(append(b, Version1), 0) }

// appendFields encodes the producer without a version byte. It stores the time as a delta from sinceMs.
func (p *Producer) appendFields(b []byte, sinceMs int64) []byte {
	b = binary.AppendUvarint(b, p.Epoch)
	b = binary.AppendUvarint(b, p.Last)
	b = binary.AppendVarint(b, p.SeenMs-sinceMs)
	expected := Seq(0)
	for i := range p.Ranges {
		b = binary.AppendUvarint(b, p.Ranges[i].N)
		b = binary.AppendVarint(b, int64(p.Ranges[i].Seq-expected))
		expected = p.Ranges[i].Seq + Seq(p.Ranges[i].N)
	}
	return b
}

// Decode reads what Append wrote.
func (p *Producer) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	return p.decodeFields(&d, 0)
}

func (p *Producer) decodeFields(d *decode.Decoder, sinceMs int64) error {
	p.Epoch, p.Last, p.SeenMs = d.Uvarint(), d.Uvarint(), sinceMs+d.Varint()
	p.Ranges = p.firstRange[:0]
	total, expected := uint64(0), Seq(0)
	for d.More() {
		x := PositionRange{N: d.Uvarint()}
		x.Seq = expected + Seq(d.Varint())
		p.Ranges = append(p.Ranges, x)
		total, expected = total+x.N, x.Seq+Seq(x.N)
		if x.N == 0 || total < x.N || total > p.Last {
			return fmt.Errorf("invalid position ranges: %d positions, and the last is %d", total, p.Last)
		}
	}
	pos := p.Last - total + 1
	for i := range p.Ranges {
		p.Ranges[i].Pos = pos
		pos += p.Ranges[i].N
	}
	return d.Err()
}

// Advance accepts the producer's next position, and records the sequence that was assigned to it.
func (p *Producer) Advance(seq Seq) {
	p.Last++
	if p.Ranges == nil {
		p.Ranges = p.firstRange[:0]
	}
	if n := len(p.Ranges); n > 0 && p.Ranges[n-1].Seq+Seq(p.Ranges[n-1].N) == seq {
		p.Ranges[n-1].N++
	} else {
		p.Ranges = append(p.Ranges, PositionRange{p.Last, seq, 1})
	}
}

// Trim drops the sequences of positions that are older than the given window. It may keep some, to save work.
func (p *Producer) Trim(window uint64) {
	drop := 0
	for drop < len(p.Ranges)-1 && p.Ranges[drop].Pos+p.Ranges[drop].N+window <= p.Last+1 {
		drop++
	}
	p.Ranges = append(p.Ranges[:0], p.Ranges[drop:]...)
	if r := &p.Ranges[0]; r.N > 2*window { // shorten a long first range
		cut := r.N - max(window, 1)
		r.Pos, r.Seq, r.N = r.Pos+cut, r.Seq+Seq(cut), r.N-cut
	}
}

// SeqOf returns the sequence that was assigned to a position.
func (p *Producer) SeqOf(pos uint64) (Seq, bool) {
	for i := len(p.Ranges) - 1; i >= 0; i-- {
		if r := &p.Ranges[i]; pos >= r.Pos {
			return r.Seq + Seq(pos-r.Pos), pos-r.Pos < r.N
		}
	}
	return 0, false
}

// Fence records a producer's minimum epoch. Packets from a lower epoch are refused.
type Fence struct {
	Epoch uint64
	AtMs  int64
}

// Append appends the encoding to b.
func (f *Fence) Append(b []byte) []byte { return AppendUvarints(b, f.Epoch, uint64(f.AtMs)) }

// Decode reads what Append wrote.
func (f *Fence) Decode(b []byte) error {
	d := decode.New(b)
	f.Epoch, f.AtMs = d.Uvarint(), int64(d.Uvarint())
	return d.Err()
}

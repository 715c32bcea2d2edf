package repository

import (
	"encoding/binary"
	"fmt"
)

// inlineRuns are runs of one packet each that lie in the repository's own record, oldest first, as they stand there.
// Where there are very many repositories most packets come alone, and a record of their own for each costs as much
// again in the state as the repository's, which is written in any case.
//
// They are there as long as all that is retained of the repository is: what comes when something lies outside does
// too, so that the runs of a priority which lie inlineRuns are always before those outside.
type inlineRuns struct {
	n       int
	sinceMs int64 // about when the first one was accepted
	encoded []byte
}

// emptied has none, and l's memory.
func (l *inlineRuns) emptied() inlineRuns { return inlineRuns{encoded: l.encoded[:0]} }

// maxInlineRuns is how many packets a repository's record has at most: it is written anew with each one.
const maxInlineRuns = 4

// inlineRun is a run of one packet.
type inlineRun struct {
	rank       Rank
	index      uint64
	acceptedMs int64
	runPacket
}

// copyTo has x be the run; it keeps its memory.
func (l *inlineRun) copyTo(x *run) {
	*x = run{index: l.index, acceptedMs: l.acceptedMs, base: l.offset, end: l.offset + l.length, packets: append(x.packets[:0], l.runPacket)}
}

// add takes a run of one packet in.
func (l *inlineRuns) add(rank Rank, x *run) {
	if l.n == 0 {
		l.sinceMs = x.acceptedMs
	}
	it := &x.packets[0]
	b := append(l.encoded, it.flags|byte(rank))
	b = binary.AppendUvarint(b, uint64(it.seq))
	b = binary.AppendUvarint(b, x.index)
	b = binary.AppendVarint(b, x.acceptedMs-l.sinceMs)
	b = binary.AppendUvarint(b, uint64(it.offset))
	l.n, l.encoded = l.n+1, it.appendFields(b, x.acceptedMs)
}

// each visits the runs until visit returns false. An error says that the record is damaged.
func (l *inlineRuns) each(visit func(*inlineRun) bool) error {
	d, n := decoder{b: l.encoded}, 0
	for ; d.more(); n++ {
		if x := l.decodeNext(&d); d.err == nil && !visit(&x) {
			return nil
		}
	}
	if d.err == nil && n != l.n {
		return fmt.Errorf("%d packets, not %d", n, l.n)
	}
	return d.err
}

func (l *inlineRuns) decodeNext(d *decoder) (x inlineRun) {
	flags := d.byte()
	x.rank, x.flags = Rank(flags&packetRankMask), flags&^packetRankMask
	x.seq = Seq(d.uvarint())
	x.index, x.acceptedMs = d.uvarint(), l.sinceMs+d.varint()
	x.offset = uint32(d.uvarint())
	x.decodeFields(d, x.acceptedMs)
	return x
}

// drop takes a packet's run out, and answers whether it was there.
func (l *inlineRuns) drop(rank Rank, seq Seq) bool {
	for d := (decoder{b: l.encoded}); d.more(); {
		from := d.off
		if x := l.decodeNext(&d); x.rank == rank && x.seq == seq && d.err == nil {
			l.n, l.encoded = l.n-1, append(l.encoded[:from], l.encoded[d.off:]...)
			return true
		}
	}
	return false
}

// find reads the run of a priority that holds a number, or the next one, into to, and answers whether there is one.
func (l *inlineRuns) find(rank Rank, seq Seq, to *run) (found bool, err error) {
	err = l.each(func(x *inlineRun) bool {
		if found = x.rank == rank && x.seq >= seq; found {
			x.copyTo(to)
		}
		return !found
	})
	return found, err
}

// appendToCache adds the runs of a priority that lie behind a window to it.
func (l *inlineRuns) appendToCache(w *runCache, rank Rank) error {
	before := *w
	err := l.each(func(x *inlineRun) bool {
		if x.rank == rank && x.seq > w.to {
			x.copyTo(w.grow())
			w.to = x.seq
			w.packets++
		}
		return true
	})
	if err != nil {
		*w = before // as if it had not been tried
	}
	return err
}

// append adds them to a record that has a time already, of which theirs differ little.
func (l *inlineRuns) append(b []byte, sinceMs int64) []byte {
	b = append(b, byte(l.n))
	return appendBytes(binary.AppendVarint(b, l.sinceMs-sinceMs), l.encoded)
}

func (l *inlineRuns) decode(d *decoder, sinceMs int64) {
	l.n, l.sinceMs = int(d.byte()), sinceMs+d.varint()
	l.encoded = append(l.encoded[:0], d.bytes()...)
}

// allInline says that nothing of the repository lies outside of its record.
func (r *repo) allInline() bool { return uint64(r.inline.n) == r.retainedPackets() }

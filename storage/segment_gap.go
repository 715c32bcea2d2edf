package storage

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// A frame that is small lies in one sector with both of its blocks, and often with other frames: one lost sector
// takes them without a trace. So that only their groups are damaged then, and not all that the node has, the next
// frame says which groups these were. It does so in a record of its own, prefixNear, which readers of older
// builds keep and never look at. Under load frames are longer than a sector, and there is nothing to say.

// sectorFrames are the last frames that one lost sector would take.
type sectorFrames struct {
	sector        int64
	firstSeq      uint64 // the number of the first; 0: there are none
	nextSeq       uint64 // the number behind the last
	groups        []GroupID
	hasNodeRecord bool // one did something to a record that is no group's
}

// add takes in a frame that was written.
func (n *sectorFrames) add(f *segmentFrame) {
	sector := f.trailerOffset() / blockSize
	if (f.bodyOffset()-1)/blockSize != sector {
		n.firstSeq = 0
		return
	}
	if n.firstSeq == 0 || n.nextSeq != f.seq || n.sector != sector {
		*n = sectorFrames{sector: sector, firstSeq: f.seq, groups: n.groups[:0]}
	}
	n.nextSeq = f.seq + 1
	for i := range f.ops {
		o := &f.ops[i]
		if o.isSectorGroups() {
			continue
		}
		g, ok := o.owner()
		if !ok {
			n.hasNodeRecord = true
		} else if !slices.Contains(n.groups, g) {
			n.groups = append(n.groups, g)
		}
	}
}

// isSectorGroups tells whether an operation only says something of the frames before it.
func (o *frameOp) isSectorGroups() bool {
	return o.kind == opSet && len(o.key) == 1 && o.key[0] == prefixSectorGroups
}

// owner is the group whose records an operation changes; false: there is none.
func (o *frameOp) owner() (GroupID, bool) {
	if o.isEntry() {
		return o.group, true
	}
	if g, _, ok := parseGroupKey(o.key); ok {
		return g, true
	}
	g, _, ok := parseEntryKey(o.key)
	return g, ok
}

// groupsOp is what the next frame, with the number seq, says of the frames before it; false: nothing.
func (n *sectorFrames) groupsOp(seq uint64) (frameOp, bool) {
	if n.firstSeq == 0 || n.hasNodeRecord || n.nextSeq != seq {
		return frameOp{}, false
	}
	b := binary.BigEndian.AppendUint64(nil, seq) // a record that was carried into another frame means nothing
	b = binary.BigEndian.AppendUint64(b, n.firstSeq)
	for _, g := range n.groups {
		b = binary.BigEndian.AppendUint32(b, uint32(g))
	}
	return frameOp{kind: opSet, key: []byte{prefixSectorGroups}, value: b}, true
}

// sectorGroups returns the groups of all frames from the number from up to this one, if the frame says so.
func (f *segmentFrame) sectorGroups(from uint64) (groups []GroupID, ok bool) {
	for i := range f.ops {
		o := &f.ops[i]
		if !o.isSectorGroups() || len(o.value) < 16 || binary.BigEndian.Uint64(o.value) != f.seq ||
			binary.BigEndian.Uint64(o.value[8:]) > from {
			continue
		}
		for b := o.value[16:]; len(b) >= 4; b = b[4:] {
			groups = append(groups, GroupID(binary.BigEndian.Uint32(b)))
		}
		return groups, true
	}
	return nil, false
}

// frameGap is frames that are lost, until the next one is replayed.
type frameGap struct {
	segment  *segment
	firstSeq uint64 // 0: there is none
}

// openGap notes that frames are lost, from a number on.
func (l *segmentLog) openGap(s *segment, from uint64) {
	if l.gap.firstSeq == 0 {
		l.gap = frameGap{s, from}
	}
}

// closeGap has the groups damaged that the lost frames were of: all of them, unless f, the next one, knows better.
func (l *segmentLog) closeGap(next uint64, f *segmentFrame) {
	g := l.gap
	if l.gap = (frameGap{}); g.firstSeq == 0 {
		return
	}
	what := fmt.Sprintf("%s: frames %d to %d are lost", g.segment.path, g.firstSeq, next-1)
	if f != nil {
		if groups, ok := f.sectorGroups(g.firstSeq); ok {
			for _, id := range groups {
				l.markDamaged(g.segment.header.number, next-1, id, fmt.Errorf("%w: %s", errMissing, what))
			}
			return
		}
	}
	l.markAllDamaged(g.segment.header.number, next-1, what)
}

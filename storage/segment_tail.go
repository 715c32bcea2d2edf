package storage

import (
	"fmt"
	"slices"
)

// logTail is what the last segment holds.
type logTail struct {
	frames       []segmentFrame
	end          int64  // of the last frame that counts
	nextSeq      uint64 // the number of the next frame
	oldestNeeded uint32 // the oldest segment that is needed
	lost         string // frames that were synced and are not there; empty: none
	// What follows serves to write again what may be in the page cache alone.
	image     segmentImage
	syncedSeq uint64 // all frames up to this one were synced
}

// readTail tells the end of the last segment. A crash may have torn what was not synced, and left later
// frames whole where earlier ones are not. What was synced may be damaged, and must not be taken for
// torn. A frame that is not whole was synced if
//   - a later frame says so, or
//   - the witness does: it is exact unless power was lost after the last sync, or
//   - all that is wrong with it is one flipped bit: a write that is torn lacks whole sectors, or
//   - the disk cannot read a part of it: nobody knows then what was there.
//
// The frame is then damaged, and counts. Otherwise it was torn, and the log ends before it.
func (l *segmentLog) readTail(file *segmentFile) (*logTail, error) {
	v, err := l.readImage(file.path)
	if err != nil {
		return nil, err
	}
	v.nonce = file.header.nonce
	t := &logTail{end: firstFrameOffset, nextSeq: file.header.firstSeq, oldestNeeded: file.header.oldestNeeded, image: v}
	syncedSeq := l.witness.seq
	v.visitDescriptors(firstFrameOffset, func(_ int64, f *segmentFrame) bool {
		syncedSeq = max(syncedSeq, f.syncedSeq)
		return true
	})
	t.syncedSeq = syncedSeq
	for {
		f, ok := v.frameAt(t.end, t.nextSeq)
		if !ok || !notTorn(v.verify(&f)) && f.seq > syncedSeq {
			break
		}
		t.add(&f)
	}
	if v.descriptorUnreadable(t.end) {
		syncedSeq = max(syncedSeq, t.nextSeq)
	}
	for t.nextSeq <= syncedSeq {
		if !l.skipLost(file, v, t, syncedSeq) {
			break
		}
	}
	return t, nil
}

func (t *logTail) add(f *segmentFrame) {
	t.frames = append(t.frames, *f)
	t.end, t.nextSeq, t.oldestNeeded = f.end(), f.seq+1, max(t.oldestNeeded, f.oldestNeeded)
}

// notTorn tells whether a frame is whole but for one flipped bit, or for what the disk cannot read.
func notTorn(defects []frameDefect) bool {
	return len(defects) == 0 || len(defects) == 1 && defects[0].singleBit || slices.ContainsFunc(defects, func(f frameDefect) bool { return f.unreadable })
}

// skipLost goes on behind frames that were synced and of which neither block is left.
func (l *segmentLog) skipLost(file *segmentFile, v segmentImage, t *logTail, syncedSeq uint64) bool {
	from := t.nextSeq
	f, ok := v.nextFrame(t.end, t.nextSeq)
	ok = ok && (f.seq <= syncedSeq || f.seq == syncedSeq+1 && notTorn(v.verify(&f)))
	if ok {
		t.end, t.nextSeq = int64(f.off), f.seq
		for ok && (notTorn(v.verify(&f)) || f.seq <= syncedSeq) {
			t.add(&f)
			f, ok = v.frameAt(t.end, t.nextSeq)
		}
		return true
	}
	t.nextSeq = syncedSeq + 1
	t.lost = fmt.Sprintf("%s: frames from %d on are lost, of %d that were synced", file.path, from, syncedSeq)
	return false
}

// rewriteUnsynced writes what the last segment has, but for what is known to be synced, over itself. After a sync
// that failed, a kernel may keep the pages that it could not write, and call them clean: they are read as if
// they were on disk, and the next sync has nothing to do. What the disk cannot read is left alone.
func (l *segmentLog) rewriteUnsynced(s *segment, t *logTail) error {
	if _, err := s.file.WriteAt(s.header.encodeBlock(), 0); err != nil {
		return err
	}
	for i := range t.frames {
		f := &t.frames[i]
		if f.seq <= t.syncedSeq || t.image.unreadable(int64(f.off), f.end()-int64(f.off)) {
			continue
		}
		if _, err := s.file.WriteAt(t.image.data[f.off:f.end()], int64(f.off)); err != nil {
			return err
		}
	}
	return nil
}

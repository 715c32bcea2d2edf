package storage

// ReclaimSpace frees the disk space that the log keeps only for speed: recycled files, and obsolete
// segments that later commits would retire. On a full disk those commits may never happen.
// ReclaimSpace syncs, and fails like a commit.
func (l *Log) ReclaimSpace() error {
	if kv, ok := l.kv.(interface{ makeRoom() error }); ok {
		return kv.makeRoom()
	}
	return nil
}

func (l *segmentLog) makeRoom() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.checkWritable(); err != nil {
		return err
	}
	if err := l.retireNow(); err != nil {
		return l.faults.set(&fileError{"make room in", l.dir, err})
	}
	for _, s := range l.recycled {
		l.addRetiredBytes(-s.size)
		if err := l.fs.Remove(s.path); err != nil {
			l.log.Warn("segment not removed", "file", s.path, "error", err)
		}
	}
	l.recycled = nil
	return nil
}

// retireNow retires all obsolete segments. A file may be removed only after a later frame is
// synced, so it writes an empty frame.
func (l *segmentLog) retireNow() error {
	if err := l.relocate(0); err != nil {
		return err
	}
	if l.durableSeq < l.lastSeq {
		if err := l.sync(l.observeSync); err != nil {
			return err
		}
	}
	if err := l.retireSegments(); err != nil || len(l.retiring) == 0 {
		return err
	}
	b := l.NewBatch(0).(*segmentBatch)
	if err := l.writeFrame(b, false); err != nil {
		return err
	}
	b.recycle()
	if err := l.sync(l.observeSync); err != nil {
		return err
	}
	return l.retireSegments()
}

package storage

// MakeRoom gives back what the log keeps only to be faster: files that are to be written over, and
// segments that would go with the next commits, which on a full disk may never come. It syncs, and
// fails as a commit does.
func (l *Log) MakeRoom() error {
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

// retireNow retires what no commit has retired yet. A file may only go once a later frame that says so is
// synced; that one is empty.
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

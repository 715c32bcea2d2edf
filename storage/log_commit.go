package storage

import "fmt"

// Commit writes the batch atomically and releases it. With sync, it blocks until this batch and all
// earlier commits are durable. An empty batch does nothing, not even a sync. After ErrSync the
// caller must end the process. Any other error means that the batch was invalid, and nothing was
// written.
func (b *LogBatch) Commit(sync bool) error {
	l := b.log
	defer b.release()
	if b.err != nil {
		b.kv.Discard()
		return fmt.Errorf("commit log batch: %w", b.err)
	}
	b.publishTruncations()
	if err := b.kv.Commit(sync); err != nil {
		return fmt.Errorf("commit log batch: %w", err)
	}
	for g, d := range b.drafts {
		if d.dropped {
			l.clearDamage(g)
		}
		if published := d.logBounds; published != *l.bounds(g) {
			l.publishBounds(g, &published)
		}
	}
	return nil
}

// publishTruncations publishes new truncation points before the entries are deleted. A reader that
// misses an entry then gets ErrCompacted, and not a report of damage.
func (b *LogBatch) publishTruncations() {
	for g, d := range b.drafts {
		old := b.log.bounds(g)
		to := d.truncated
		if d.reset && old.last.Index > to.Index {
			to = old.last // all entries are deleted; the new start is published after the commit
		}
		if !d.truncates && !d.reset || to.Index <= old.truncated.Index {
			continue
		}
		raised := *old
		raised.truncated, raised.startBytes = to, min(d.startBytes, old.endBytes)
		if raised.last.Index <= to.Index {
			raised.last, raised.startBytes = to, old.endBytes
		}
		b.log.publishBounds(g, &raised)
	}
}

func (b *LogBatch) release() {
	clear(b.drafts)
	b.kv, b.err = nil, nil
	b.log.batches.Put(b)
}

// draftOf returns the group's draft, and creates it if necessary.
func (b *LogBatch) draftOf(g RaftGroupID) *groupDraft {
	d := b.drafts[g]
	if d == nil {
		d = &groupDraft{logBounds: *b.log.bounds(g)}
		b.drafts[g] = d
	}
	return d
}

// positionOf returns the index and term of an entry, which may be in this batch or be the last
// truncated one.
func (b *LogBatch) positionOf(g RaftGroupID, d *groupDraft, index uint64) (LogPosition, error) {
	switch {
	case index == d.truncated.Index:
		return d.truncated, nil
	case d.firstAppended != 0 && index >= d.firstAppended:
		return LogPosition{Index: index, Term: d.appended[index-d.firstAppended].term}, nil
	}
	h, err := b.log.entryHeader(g, index)
	return LogPosition{Index: index, Term: h.term}, err
}

// startOf returns the stored bytes before an entry, which may be in this batch.
func (b *LogBatch) startOf(g RaftGroupID, d *groupDraft, index uint64) (uint64, error) {
	if d.firstAppended != 0 && index >= d.firstAppended {
		return d.appended[index-d.firstAppended].start, nil
	}
	h, err := b.log.entryHeader(g, index)
	return h.start, err
}

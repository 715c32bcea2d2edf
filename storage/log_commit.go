package storage

import "fmt"

// Commit writes the batch as one; with sync it blocks until the batch, and all that was
// committed before it, is durable. An empty batch does nothing, and syncs nothing. The batch
// must not be used afterwards. An error that is ErrSync is final: the caller must end the
// process. Any other error is a mistake in how the batch was built, and nothing was written.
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

// publishTruncations raises the truncation before the entries go: a reader that finds none then
// learns ErrCompacted, and never that a record is missing.
func (b *LogBatch) publishTruncations() {
	for g, d := range b.drafts {
		old := b.log.bounds(g)
		to := d.truncated
		if d.reset && old.last.Index > to.Index {
			to = old.last // all goes; where the log goes on is published after the commit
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

// draftOf returns the group as the batch will leave it, so far.
func (b *LogBatch) draftOf(g GroupID) *groupDraft {
	d := b.drafts[g]
	if d == nil {
		d = &groupDraft{logBounds: *b.log.bounds(g)}
		b.drafts[g] = d
	}
	return d
}

// positionOf returns index and term of an entry as the batch sees it, or of the truncated one.
func (b *LogBatch) positionOf(g GroupID, d *groupDraft, index uint64) (Position, error) {
	switch {
	case index == d.truncated.Index:
		return d.truncated, nil
	case d.firstAppended != 0 && index >= d.firstAppended:
		return Position{Index: index, Term: d.appended[index-d.firstAppended].term}, nil
	}
	h, err := b.log.entryHeader(g, index)
	return Position{Index: index, Term: h.term}, err
}

// startOf returns the stored bytes before an entry as the batch sees it.
func (b *LogBatch) startOf(g GroupID, d *groupDraft, index uint64) (uint64, error) {
	if d.firstAppended != 0 && index >= d.firstAppended {
		return d.appended[index-d.firstAppended].start, nil
	}
	h, err := b.log.entryHeader(g, index)
	return h.start, err
}

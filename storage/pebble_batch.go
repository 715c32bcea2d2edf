package storage

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

func (p *pebbleKV) NewBatch(size int) KVBatch {
	if b := p.freeBatches.get(); b != nil {
		return b
	}
	return &pebbleBatch{kv: p, b: p.db.NewBatchWithSize(max(size, 64<<10), pebble.WithMaxRetainedSizeBytes(freeBatchBytes))}
}

type pebbleBatch struct {
	kv *pebbleKV
	b  *pebble.Batch
}

func (b *pebbleBatch) Set(keyLen, valueLen int) (key, value []byte) {
	op := b.b.SetDeferred(keyLen, valueLen)
	return op.Key, op.Value // Finish is for indexed batches, and does nothing here
}

// The batch methods of Pebble return an error for indexed batches and for a size over 4 GiB
// only, where they panic as well.

func (b *pebbleBatch) Delete(key []byte) { _ = b.b.Delete(key, nil) }

func (b *pebbleBatch) DeleteRange(lower, upper []byte) { _ = b.b.DeleteRange(lower, upper, nil) }

func (b *pebbleBatch) Len() int { return b.b.Len() }

// Commit looks at the fault before and after: Pebble itself does not learn that the disk is
// dead. A batch that met a fault is not used again.
func (b *pebbleBatch) Commit(sync bool) error {
	p := b.kv
	if err := p.faults.get(); err != nil {
		return err
	}
	empty, written := b.b.Empty(), b.b.Repr()
	if err := p.db.Apply(b.b, pebble.NoSync); err != nil {
		return p.faults.set(fmt.Errorf("commit: %w", err))
	}
	if err := p.faults.get(); err != nil {
		return err
	}
	if !empty {
		// Apply has written the number into the batch. It takes the content of a batch that is larger than
		// half a memtable away (2.1.7), so that the batch itself no longer knows its number.
		p.recordCommit(uint64(batchrepr.ReadSeqNum(written)) + uint64(b.b.Count()) - 1)
	}
	b.recycle()
	if sync {
		return p.Flush()
	}
	return nil
}

func (b *pebbleBatch) Discard() { b.recycle() }

func (b *pebbleBatch) recycle() {
	b.b.Reset()
	if !b.kv.freeBatches.put(b) {
		_ = b.b.Close() // a batch that is only dropped
	}
}

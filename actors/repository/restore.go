package repository

import (
	"bytes"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// EmptyPartitionRecord returns the applied index of an empty partition p that starts at index.
func EmptyPartitionRecord(p PartitionID, index uint64) (key, value []byte) {
	key, _ = RaftStateKeys(p)
	return key, binary.BigEndian.AppendUint64(nil, index)
}

// EmptySpillRecord returns the other record of an empty partition: its spilled index. Without it,
// the first spill would visit indexes below the partition's start.
func EmptySpillRecord(p PartitionID, index uint64) (key, value []byte) {
	key, value = EmptyPartitionRecord(p, index)
	key[len(key)-1] = record.MetaSpilled
	return key, value
}

// Rebase rewrites the records of a fully spilled partition that continues at another index, after a restore or a recovery.
type Rebase struct {
	Index uint64
	// Salt must be random. It keeps the packet keys of two copies of one partition apart.
	Salt uint64
	// NowMs is when the partition continues. Packet ids do not age between its last entry and then, so that senders can resend
	// whatever the copy may lack. Ids with a window of their own still end with it.
	NowMs int64

	pauseMs int64
}

// Record returns the new value of a record, or keep false for the raft configuration. Call it in key order.
func (r *Rebase) Record(key, value []byte) (v []byte, keep bool, err error) {
	switch {
	case len(key) < 4:
	case key[2] == record.TableMeta && len(key) == 4:
		value, err = r.metaRecord(key[3], value)
		return value, key[3] != record.MetaRaftConf, state.CorruptIf(key, err)
	case key[2] == record.TableSharedBucket:
		var b record.Bucket
		if !b.DecodeShared(value) {
			return nil, false, state.Corrupt(key, "shared bucket")
		}
		value = r.postpone(&b).AppendShared(nil)
	case key[2] == record.TableID, key[2] == record.TableWaitingID:
		var x record.ID
		if err = x.Decode(value); err == nil && x.UntilMs == 0 {
			x.AtMs += r.pauseMs
			value = x.Append(nil)
		}
	}
	return value, true, state.CorruptIf(key, err)
}

func (r *Rebase) metaRecord(kind byte, value []byte) ([]byte, error) {
	switch kind {
	case record.MetaApplied, record.MetaSpilled:
		return binary.BigEndian.AppendUint64(nil, r.Index), nil
	case record.MetaKeyEras:
		return record.KeyEras{{After: r.Index, Salt: r.Salt}}.Append(bytes.Clone(value)), nil
	case record.MetaStats:
		var s record.Stats
		logTimeMs, buckets, err := s.Decode(value)
		r.pauseMs = max(r.NowMs-logTimeMs, 0)
		return s.Append(nil, logTimeMs, len(buckets), func(i int) *record.Bucket { return r.postpone(&buckets[i]) }), err
	}
	return bytes.Clone(value), nil
}

// postpone moves a bucket's times by the pause, and returns the bucket.
func (r *Rebase) postpone(b *record.Bucket) *record.Bucket {
	b.StartMs, b.EndMs, b.UntilMs = b.StartMs+r.pauseMs, b.EndMs+r.pauseMs, b.UntilMs+r.pauseMs
	return b
}

package repository

import (
	"bytes"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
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

// RebaseRecord rewrites one record of a fully spilled partition that continues at another index. It sets
// the applied and spilled indexes to index, and returns keep false for the raft configuration. The salt must be random. It keeps the
// packet keys of two copies of one partition apart.
func RebaseRecord(key, value []byte, index, salt uint64) (v []byte, keep bool) {
	if len(key) != 4 || key[2] != record.TableMeta {
		return value, true
	}
	switch key[3] {
	case record.MetaApplied, record.MetaSpilled:
		return binary.BigEndian.AppendUint64(nil, index), true
	case record.MetaKeyEras:
		return record.KeyEras{{After: index, Salt: salt}}.Append(bytes.Clone(value)), true
	case record.MetaRaftConf:
		return nil, false
	}
	return bytes.Clone(value), true
}

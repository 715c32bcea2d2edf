package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/waystation/waystation/storage"
)

// load reads the bounds of all groups. It needs one or two seeks per group, however long the log
// is.
func (l *Log) load() error {
	groups, err := l.scanGroups()
	if err != nil {
		return err
	}
	for g, truncated := range groups {
		b, err := l.loadBounds(g, truncated)
		if errors.Is(err, storage.ErrCorrupt) {
			l.markDamaged(g, err)
		} else if err != nil {
			return err
		}
		l.publishBounds(g, b)
	}
	return l.loadLostFrames()
}

// scanGroups returns every group that has any record, with its truncation.
func (l *Log) scanGroups() (map[storage.RaftGroupID]storage.LogPosition, error) {
	groups := map[storage.RaftGroupID]storage.LogPosition{}
	err := scan(l.kv, []byte{prefixGroup}, []byte{prefixGroup + 1}, func(k, v []byte) error {
		g, field, ok := parseGroupKey(k)
		if !ok {
			return corruptLog(k, storage.ErrLength)
		}
		if field == fieldDamage {
			l.markDamaged(g, &storage.CorruptError{Store: "log", What: fmt.Sprintf("group %d", g), Err: errors.New(string(v))})
		}
		if field != fieldTruncated {
			addGroup(groups, g)
			return nil
		}
		b, err := checkRecordLength(k, v, positionSize)
		if err == nil {
			groups[g] = parsePosition(b)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return groups, l.scanEntryGroups(groups)
}

// addGroup adds a group to the map, and keeps its truncation point if it is there already.
func addGroup(groups map[storage.RaftGroupID]storage.LogPosition, g storage.RaftGroupID) {
	if _, ok := groups[g]; !ok {
		groups[g] = storage.LogPosition{}
	}
}

// scanEntryGroups adds the groups that have only entries. It seeks from one group to the next.
func (l *Log) scanEntryGroups(groups map[storage.RaftGroupID]storage.LogPosition) error {
	it, err := l.kv.Iter([]byte{prefixEntry}, []byte{prefixEntry + 1})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; {
		g, _, valid := parseEntryKey(it.Key())
		if !valid {
			return errors.Join(corruptLog(it.Key(), storage.ErrLength), it.Close())
		}
		addGroup(groups, g)
		ok = it.SeekGE(entryGroupEnd(g))
	}
	return errors.Join(it.Error(), it.Close())
}

// loadLostFrames reads the record that says that frames with unknown content were lost.
func (l *Log) loadLostFrames() error {
	key := []byte{prefixLostFrames}
	v, closer, err := l.kv.Get(key)
	if errors.Is(err, storage.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	l.lostFrames = &storage.CorruptError{Store: "log", What: "frames", Err: errors.New(string(v))}
	return closer.Close()
}

// loadBounds reads a group's bounds. With ErrCorrupt it also returns the bounds as far as they are
// known, because the damage affects this group only.
func (l *Log) loadBounds(g storage.RaftGroupID, truncated storage.LogPosition) (*logBounds, error) {
	b := &logBounds{truncated: truncated, last: truncated}
	it, err := l.kv.Iter(entryKey(g, truncated.Index+1, 0), entryGroupEnd(g))
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }() // read-only, and Error is checked below
	if !it.First() {
		return b, it.Error()
	}
	index, c, err := iterChunk(it)
	if err != nil {
		return b, err
	}
	if want := truncated.Index + 1; index != want {
		return b, corruptLog(entryKey(g, want, 0), fmt.Errorf("%w: the next one is index %d", storage.ErrMissing, index))
	}
	b.startBytes = c.start
	if !it.Last() { // the last entry is in a lost frame
		return b, it.Error()
	}
	if index, c, err = iterChunk(it); err != nil {
		return b, err
	}
	b.last = storage.LogPosition{Index: index, Term: c.term}
	b.endBytes = c.start + storedBytes(int(c.size))
	return b, nil
}

func iterChunk(it storage.KVIter) (uint64, entryChunk, error) {
	v, err := it.ValueAndErr()
	if err != nil {
		return 0, entryChunk{}, wrapCorrupt(it.Key(), err)
	}
	c, err := parseChunk(it.Key(), v)
	if err != nil {
		return 0, entryChunk{}, err
	}
	return binary.BigEndian.Uint64(it.Key()[5:]), c, nil
}

// Replicas returns this node's replica records, including tombstones, sorted by group.
func (l *Log) Replicas() (all []storage.ReplicaRecord, _ error) {
	err := l.scanField(fieldReplica, replicaSize, func(g storage.RaftGroupID, b []byte) {
		all = append(all, storage.ReplicaRecord{Group: g, Replica: storage.ReplicaID(binary.BigEndian.Uint64(b)), State: b[8], Truncated: l.Truncated(g)})
	})
	if err != nil {
		return nil, fmt.Errorf("read replicas: %w", err)
	}
	return all, nil
}

// scanField visits the records of one kind, ordered by group. Each value must have the given size.
func (l *Log) scanField(field byte, size int, visit func(g storage.RaftGroupID, value []byte)) error {
	return scan(l.kv, []byte{prefixGroup}, []byte{prefixGroup + 1}, func(k, v []byte) error {
		if k[5] != field {
			return nil
		}
		b, err := checkRecordLength(k, v, size)
		if err == nil {
			visit(storage.RaftGroupID(binary.BigEndian.Uint32(k[1:])), b)
		}
		return err
	})
}

// scan visits all records in [lower, upper).
func scan(r storage.KVReader, lower, upper []byte, visit func(k, v []byte) error) error {
	it, err := r.Iter(lower, upper)
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err == nil {
			err = visit(it.Key(), v)
		}
		if err != nil {
			return errors.Join(err, it.Close())
		}
	}
	return errors.Join(it.Error(), it.Close())
}

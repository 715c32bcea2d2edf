package storage

import (
	"encoding/binary"
	"fmt"
	"sort"
)

// Install is the marker of a snapshot that is replacing a group's state. It exists from before
// State.Install until the log is reset to the snapshot's position.
type Install struct {
	Group   GroupID
	Replica ReplicaID
	To      Position // the snapshot's last entry
}

const installSize = 8 + positionSize

// PutInstall writes a group's install marker, replacing any earlier one.
func (b *LogBatch) PutInstall(i Install) {
	key, value := b.kv.Set(groupKeySize, installSize)
	putGroupKey(key, i.Group, fieldInstall)
	binary.BigEndian.PutUint64(value, uint64(i.Replica))
	putPosition(value[8:], i.To)
	b.draftOf(i.Group)
}

// DropInstall removes the marker of an install that did not happen.
func (b *LogBatch) DropInstall(g GroupID) { b.kv.Delete(groupKey(g, fieldInstall)) }

// Reset restarts a group's log after a snapshot. It deletes all entries, including those after the
// snapshot, sets the truncation point and the hard state, and removes the install marker.
func (b *LogBatch) Reset(g GroupID, to Position, hs HardState) {
	d := b.draftOf(g)
	b.kv.DeleteRange(entryKey(g, 0, 0), entryGroupEnd(g))
	b.putTruncated(g, to)
	b.SetHardState(g, hs)
	b.DropInstall(g)
	d.logBounds = logBounds{truncated: to, last: to, startBytes: d.endBytes, endBytes: d.endBytes}
	d.firstAppended, d.appended, d.reset = 0, d.appended[:0], true
}

// DropGroup deletes a group's entries, hard state, truncation point, install marker and damage
// record. The replica record stays: the caller should make it a tombstone, in this batch or
// earlier.
func (b *LogBatch) DropGroup(g GroupID) {
	b.kv.DeleteRange(entryKey(g, 0, 0), entryGroupEnd(g))
	b.kv.Delete(groupKey(g, fieldHardState))
	b.kv.Delete(groupKey(g, fieldTruncated))
	b.DropInstall(g)
	b.kv.Delete(groupKey(g, fieldDamage))
	*b.draftOf(g) = groupDraft{reset: true, dropped: true}
}

// Installs returns the markers of unfinished installs, sorted by group.
func (l *Log) Installs() ([]Install, error) {
	var all []Install
	err := scan(l.kv, []byte{prefixGroup}, []byte{prefixGroup + 1}, func(k, v []byte) error {
		if k[5] != fieldInstall {
			return nil
		}
		b, err := checkRecordLength(k, v, installSize)
		if err != nil {
			return err
		}
		all = append(all, Install{
			Group:   GroupID(binary.BigEndian.Uint32(k[1:])),
			Replica: ReplicaID(binary.BigEndian.Uint64(b)), To: parsePosition(b[8:]),
		})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read installs: %w", err)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].Group < all[j].Group })
	return all, nil
}

package sim

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// deleteGroup deletes a consumer group and assigns its workers to a new one. The deletion is
// cluster-wide; this leader is the first to apply it to its partition.
func (d *partitionLeader) deleteGroup(n uint64) bool {
	w := d.g.w
	id := repository.GroupID(1 + n%uint64(w.newestGroup))
	if w.deletedGroups[id] != 0 {
		return false
	}
	w.replaceGroup(id)
	d.dropDeletedGroups()
	return true
}

// replaceGroup deletes a consumer group, and creates its successor.
func (w *world) replaceGroup(id repository.GroupID) {
	w.newestGroup++
	w.deletedGroups[id] = w.newestGroup
	if c := w.catalog; c != nil && c.group(id).ns == namespace.Default {
		c.addGroup(namespace.Default)
	} else if c != nil {
		c.addGroup(c.second())
	}
}

// dropDeletedGroups queues a drop command for each deleted group that the partition still has.
func (d *partitionLeader) dropDeletedGroups() {
	for _, c := range d.g.part.machine.Groups() {
		id := c.ID
		if d.g.w.deletedGroups[id] == 0 || d.groupBusy[id] {
			continue
		}
		if all := d.g.w.catalog; all != nil && all.isDeleted(all.group(id).ns) {
			continue // it is dropped with its namespace
		}
		d.groupBusy[id] = true
		d.commands = append(d.commands, leaderCommand{
			dropGroup: id,
			check:     func(e *entryCheck) { e.dropGroup(id) },
			add:       func(b *repository.EntryBuilder) { b.AddDropGroup(id) },
			done:      func(*repository.Results, bool) { d.groupBusy[id] = false },
		})
	}
}

// deletedLease names an ended lease of a deleted group. The record of a finished repository outlives the group. So if the group is
// created again under its id, a repetition of that lease's settlement may still be answered as one.
type deletedLease struct {
	laneKey
	token repository.Token
}

// recordDroppedGroup removes a deleted group from the model. If a worker that has not learned of
// the deletion creates the group again, it counts as a new group.
func (t *groupModel) recordDroppedGroup(w *world, id repository.GroupID) {
	for key, l := range t.lanes {
		if key.group != id {
			continue
		}
		for _, x := range w.workers {
			for _, h := range x.held {
				h.ended = h.ended || h.lane == l
			}
		}
		for token, how := range l.endedLeases {
			t.leasesOfDeleted[deletedLease{key, token}] = how
		}
		delete(t.lanes, key)
	}
	delete(t.consumers, id)
	w.progress++
	w.trace("group %d dropped", id)
}

// groupOf returns the consumer group that a key of the partition's state belongs to, or 0.
func groupOf(key string) repository.GroupID {
	at := 0
	switch key[2] {
	case 0x02, 0x05, 0x08, 0x09, 0x0a, 0x13, 0x14: // group, lane, runnable, lease, dead, again, parking
		at = 3
	case tableGap, tableNewest, tableBorrower, tableOutput, tableOutputPage, tableTally:
		at = 3
	case tableResult: // in the key, the group id follows the bucket
		at = 7
	case 0x0d: // dead letters by age: the group follows the time
		at = 11
	case 0x12: // payload: the group follows the location
		at = 16
	case tableTaken: // in the key, the group id precedes the priority and the sequence
		at = len(key) - 13
	}
	if at == 0 || len(key) < at+4 {
		return 0
	}
	return repository.GroupID(binary.BigEndian.Uint32([]byte(key[at:])))
}

// leftoverKeys describes the keys of deleted groups that remain in a partition's state. It returns
// "" if there are none.
func (t *groupModel) leftoverKeys(w *world, g int) string {
	if len(w.deletedGroups) == 0 {
		return ""
	}
	n, first := 0, ""
	for key := range t.kv {
		if w.deletedGroups[groupOf(key)] == 0 {
			continue
		}
		if n++; first == "" || key < first {
			first = key
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("deleted groups have %d keys in partition %d, from %s on", n, g, hexOf(first))
}

package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// A packet that the last group has settled stays stored if its namespace keeps packets, or if a
// pending seek may need it. Its deletion is then deferred through two records, which describe a range
// of such packets: one in an index by namespace and time, and one by repository, from which the sweep
// learns that the packet was settled. The time is that of the settlement, so a change of Limits.KeepMs
// applies to all kept packets at once.

const (
	// maxKeptPerRange limits the sequences of a range. It bounds the work for one record, and the search
	// for a packet's range.
	maxKeptPerRange = 64
	// heldRecheckMs is the time after which packets that a seek holds are examined again.
	heldRecheckMs = second
	// keptAgePrefix is the length of a key of the index up to its time.
	keptAgePrefix = 3 + 4
)

// extendKept adds a packet to a range. If it does not fit, the range is stored, and begins anew.
func (m *Machine) extendKept(r *repo, x *record.KeptRange, seq Seq, adjacent bool) {
	if !adjacent || seq-x.First >= maxKeptPerRange {
		m.keep(r, x)
	}
	if x.Packets == 0 {
		x.First = seq
	}
	x.Last, x.Packets = seq, x.Packets+1
}

// keep stores a range unless it is empty, and empties it.
func (m *Machine) keep(r *repo, x *record.KeptRange) {
	if x.Packets == 0 {
		return
	}
	x.Packets = 0
	m.eff.set(m.keys.Kept(x), nil)
	m.indexKept(x, m.logTimeMs)
	if t := r.Takers; t != nil && t.Searched[x.Priority] >= x.First {
		t.Searched[x.Priority] = x.First - 1
		m.touchRepo(r)
	}
}

func (m *Machine) indexKept(x *record.KeptRange, at int64) {
	id := namespace.Of(x.Repo)
	m.eff.set(m.keys.KeptSince(x, at), nil)
	if oldest, ok := m.oldestKeptMs[id]; !ok || at < oldest {
		m.oldestKeptMs[id] = at
		m.queueKept(id)
	}
}

// loadOldestKept finds the namespaces with kept packets, with one seek for each.
func (m *Machine) loadOldestKept() error {
	m.oldestKeptMs = map[namespace.ID]int64{}
	defer m.rebuildKeptQueue()
	for lower, upper := cloneKey(m.keys.Table(record.TableKeptAge)), cloneKey(m.keys.Table(record.TableKeptAge+1)); ; {
		keys, err := m.listKeptKeys(lower, upper, 1)
		if err != nil || len(keys) == 0 {
			return err
		}
		m.oldestKeptMs[namespace.ID(binary.BigEndian.Uint32(keys[0][3:]))] = keptAt(keys[0])
		lower = storage.PrefixEnd(keys[0][:keptAgePrefix])
	}
}

func keptAt(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[keptAgePrefix:])) }

// listKeptKeys returns at most limit keys of the index by time, but at least one if there is any.
func (m *Machine) listKeptKeys(lower, upper []byte, limit int) (keys [][]byte, err error) {
	err = scanChecked(m.scan, lower, upper, func(k, _ []byte) (bool, error) {
		if len(k) < keptAgePrefix+8 {
			return false, corrupt(k, "index of kept packets")
		}
		keys = append(keys, bytes.Clone(k))
		return len(keys) < limit, nil
	})
	return keys, err
}

// AddDropKept adds a command that deletes a namespace's settled packets whose keep time has passed. The limit on
// their number is approximate. The command requires [LevelManaged].
func (e *EntryBuilder) AddDropKept(id namespace.ID, limit uint32) {
	e.addNumbers(cmdDropKept, uint64(id), uint64(limit))
}

func (m *Machine) applyDropKept(body []byte) error {
	d := decode.New(body)
	id, limit := namespace.ID(d.Uvarint()), readLimit(&d)
	if d.Err() != nil {
		return fmt.Errorf("decode deletion of kept packets: %w", d.Err())
	}
	return m.dropKept(id, m.logTimeMs-m.keepMs(id), math.MaxUint64, limit)
}

// dropKept deletes a namespace's packets with a settlement time <= until, oldest first. It stops when it has
// freed the requested bytes or reached the work limit.
func (m *Machine) dropKept(id namespace.ID, until int64, wanted uint64, limit int) error {
	oldest, ok := m.oldestKeptMs[id]
	if !ok || oldest > until {
		return nil
	}
	lower := cloneKey(m.keys.KeptAge(id, oldest))
	keys, err := m.listKeptKeys(lower, cloneKey(m.keys.KeptAge(id, until+1)), limit)
	if err == nil {
		d := keptDrop{m: m, ns: m.namespace(id), wanted: wanted}
		err = d.dropRanges(keys, until, limit)
	}
	if err != nil {
		return err
	}
	if keys, err = m.listKeptKeys(lower, cloneKey(m.keys.KeptAge(id, math.MaxInt64)), 1); len(keys) > 0 {
		m.oldestKeptMs[id] = keptAt(keys[0])
	} else {
		delete(m.oldestKeptMs, id)
	}
	m.queueKept(id)
	return err
}

// keptDrop deletes the packets of kept ranges. Those of one run are deleted together, because each
// deletion may rewrite a run of thousands of packets.
type keptDrop struct {
	dropBatch
	m      *Machine
	ns     *namespaceState // nil: the namespace's removal deletes the packets
	index  uint64          // of the entry that published the collected packets
	work   int
	wanted uint64 // bytes that remain to be freed
}

// dropRanges deletes the kept ranges with the given index keys, and stops at the work limit. Packets are due for
// deletion if their settlement time is <= until.
func (d *keptDrop) dropRanges(keys [][]byte, until int64, limit int) error {
	m := d.m
	for i := 0; i < len(keys) && d.work < limit && d.wanted > 0; i++ {
		x, ok := record.DecodeKeptRange(keys[i][keptAgePrefix+8:])
		if !ok {
			return corrupt(keys[i], "index of kept packets")
		}
		switch held, err := d.addRange(&x); {
		case err != nil:
			return err
		case d.wanted == 0: // enough bytes are freed; keep the range, because it may have more packets
		case held:
			m.eff.delete(keys[i])
			m.indexKept(&x, until+heldRecheckMs)
		default:
			m.eff.delete(keys[i])
			m.eff.delete(m.keys.Kept(&x))
		}
	}
	err := d.flush()
	m.eff.Results.WorkDone += d.work
	return err
}

// addRange adds a range's unclaimed packets, and reports whether a seek holds any. A packet that waits
// again is kept anew when it is settled.
func (d *keptDrop) addRange(x *record.KeptRange) (held bool, err error) {
	m := d.m
	if d.work++; d.ns == nil {
		return false, nil
	}
	r, err := m.loadRepo([]byte(x.Repo))
	if err != nil {
		return false, err
	}
	list, err := m.listStored(r, x.Priority, x.First-1, x.Last, maxKeptPerRange)
	if err != nil || len(list) == 0 {
		return false, err
	}
	d.work += len(list) - 1
	c, err := m.claimsAbove(r, x.Priority, x.First-1)
	if err != nil {
		return false, err
	}
	heldMs := d.ns.heldFromMs(r)
	for i := 0; i < len(list) && d.wanted > 0; i++ {
		switch claimed, err := c.has(list[i].Info.Seq); {
		case err != nil:
			return false, err
		case claimed:
		case list[i].AcceptedMs >= heldMs:
			held = true
		default:
			if err := d.addPacket(r, x.Priority, &list[i]); err != nil {
				return false, err
			}
		}
	}
	return held, nil
}

func (d *keptDrop) addPacket(r *repo, priority Priority, x *record.Packet) (err error) {
	if r != d.r || priority != d.priority || x.Ref.Index != d.index {
		err = d.flush()
	}
	d.add(r, priority, x.Info.Seq)
	d.index, d.wanted = x.Ref.Index, d.wanted-min(d.wanted, uint64(x.Info.Size()))
	return err
}

// flush deletes the collected packets. The runs that it rewrites count as work.
func (d *keptDrop) flush() error {
	if len(d.seqs) == 0 {
		return nil
	}
	slices.Sort(d.seqs)
	before, bytes := d.m.rewrittenPackets, d.r.Bytes
	err := d.m.deleteUnclaimed(d.r, d.priority, slices.Compact(d.seqs))
	d.m.subtractSpare(d.ns, bytes-d.r.Bytes)
	d.work, d.seqs = d.work+(d.m.rewrittenPackets-before)/packetsPerRecord, d.seqs[:0]
	return err
}

// keepMs returns how long a namespace's settled packets stay. That is 0 for a deleted namespace.
func (m *Machine) keepMs(id namespace.ID) int64 {
	_, limits, _ := m.Namespace(id)
	return int64(min(limits.KeepMs, limits.RetentionMs))
}

// queueKept updates View.keptQueue after a change to a namespace's limits or oldest kept packet.
func (m *Machine) queueKept(id namespace.ID) {
	m.keptQueue = slices.DeleteFunc(m.keptQueue, func(x retentionDue) bool { return x.id == id })
	if oldest, ok := m.oldestKeptMs[id]; ok {
		x := retentionDue{oldest + m.keepMs(id), id}
		at, _ := slices.BinarySearchFunc(m.keptQueue, x, compareDue)
		m.keptQueue = slices.Insert(m.keptQueue, at, x)
	}
}

// rebuildKeptQueue is queueKept for all namespaces.
func (m *Machine) rebuildKeptQueue() {
	m.keptQueue = m.keptQueue[:0]
	for id, oldest := range m.oldestKeptMs {
		m.keptQueue = append(m.keptQueue, retentionDue{oldest + m.keepMs(id), id})
	}
	slices.SortFunc(m.keptQueue, compareDue)
}

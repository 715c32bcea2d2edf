package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// A packet that the last group has settled stays stored if its namespace keeps packets, or if a
// pending seek may need it. Its deletion is then deferred through two records, which describe a range
// of such packets: one in an index by namespace and time, and one by repository, from which the sweep
// learns that the packet was settled. The time is that of the settlement, so a change of Limits.KeepMs
// applies to all kept packets at once.

// extendKept adds a packet to a range. If it does not fit, the range is stored, and begins anew.
func (m *Machine) extendKept(r *state.Repo, x *record.KeptRange, seq Seq, adjacent bool) {
	if !adjacent || seq-x.First >= state.MaxKeptPerRange {
		m.keep(r, x)
	}
	if x.Packets == 0 {
		x.First = seq
	}
	x.Last, x.Packets = seq, x.Packets+1
}

// keep stores a range unless it is empty, and empties it.
func (m *Machine) keep(r *state.Repo, x *record.KeptRange) {
	if x.Packets == 0 {
		return
	}
	x.Packets = 0
	m.eff.set(m.state.Keys.Kept(x), nil)
	m.indexKept(x, m.state.LogTimeMs)
	if t := r.Takers; t != nil && t.Searched[x.Priority] >= x.First {
		t.Searched[x.Priority] = x.First - 1
		m.touchRepo(r)
	}
	if r.PastUntaken != nil && r.PastUntaken[x.Priority] >= x.First {
		m.setPastUntaken(r, x.Priority, x.First-1)
	}
}

func (m *Machine) indexKept(x *record.KeptRange, at int64) {
	id := namespace.Of(x.Repo)
	m.eff.set(m.state.Keys.KeptSince(x, at), nil)
	if oldest, ok := m.state.OldestKeptMs[id]; !ok || at < oldest {
		m.state.OldestKeptMs[id] = at
		m.queueKept(id)
	}
}

// loadOldestKept finds the namespaces with kept packets, with one seek for each.
func (m *Machine) loadOldestKept() error {
	m.state.OldestKeptMs = map[namespace.ID]int64{}
	defer m.rebuildKeptQueue()
	for lower, upper := state.CloneKey(m.state.Keys.Table(record.TableKeptAge)), state.CloneKey(m.state.Keys.Table(record.TableKeptAge+1)); ; {
		keys, err := m.listKeptKeys(lower, upper, 1)
		if err != nil || len(keys) == 0 {
			return err
		}
		m.state.OldestKeptMs[namespace.ID(binary.BigEndian.Uint32(keys[0][3:]))] = keptAt(keys[0])
		lower = storage.PrefixEnd(keys[0][:state.KeptAgePrefix])
	}
}

func keptAt(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[state.KeptAgePrefix:])) }

// listKeptKeys returns at most limit keys of the index by time, but at least one if there is any.
func (m *Machine) listKeptKeys(lower, upper []byte, limit int) (keys [][]byte, err error) {
	err = state.ScanChecked(m.state.Scan, lower, upper, func(k, _ []byte) (bool, error) {
		if len(k) < state.KeptAgePrefix+8 {
			return false, state.Corrupt(k, "index of kept packets")
		}
		keys = append(keys, bytes.Clone(k))
		return len(keys) < limit, nil
	})
	return keys, err
}

// AddDropKept adds a command that deletes a namespace's settled packets whose keep time has passed. The limit on their number is
// approximate.
func (e *EntryBuilder) AddDropKept(id namespace.ID, limit uint32) {
	e.addNumbers(cmdDropKept, uint64(id), uint64(limit))
}

func (m *Machine) applyDropKept(body []byte) error {
	d := decode.New(body)
	id, limit := namespace.ID(d.Uvarint()), readLimit(&d)
	if d.Err() != nil {
		return fmt.Errorf("decode deletion of kept packets: %w", d.Err())
	}
	return m.dropKept(id, m.state.LogTimeMs-m.keepMs(id), math.MaxUint64, limit)
}

// dropKept deletes a namespace's settled packets that are still stored, oldest first, up to the given settlement time. It stops when it has
// freed the requested bytes or reached the work limit.
func (m *Machine) dropKept(id namespace.ID, until int64, wanted uint64, limit int) error {
	oldest, ok := m.state.OldestKeptMs[id]
	if !ok || oldest > until {
		return nil
	}
	lower := state.CloneKey(m.state.Keys.KeptAge(id, oldest))
	keys, err := m.listKeptKeys(lower, state.CloneKey(m.state.Keys.KeptAge(id, until+1)), limit)
	if err == nil {
		d := keptDrop{m: m, ns: m.state.Namespace(id), wanted: wanted}
		err = d.dropRanges(keys, until, limit)
	}
	if err != nil {
		return err
	}
	if keys, err = m.listKeptKeys(lower, state.CloneKey(m.state.Keys.KeptAge(id, math.MaxInt64)), 1); len(keys) > 0 {
		m.state.OldestKeptMs[id] = keptAt(keys[0])
	} else {
		delete(m.state.OldestKeptMs, id)
	}
	m.queueKept(id)
	return err
}

// keptDrop deletes the packets of kept ranges. Those of one run are deleted together, because each
// deletion may rewrite a run of thousands of packets.
type keptDrop struct {
	dropBatch
	m      *Machine
	ns     *state.Namespace // nil: the namespace's removal deletes the packets
	index  uint64           // of the entry that published the collected packets
	work   int
	wanted uint64 // bytes that remain to be freed
}

// dropRanges deletes the ranges of settled packets that the given keys name, and stops at the work limit. A range that an unfinished seek
// may need stays stored, and is checked again later.
func (d *keptDrop) dropRanges(keys [][]byte, until int64, limit int) error {
	m := d.m
	for i := 0; i < len(keys) && d.work < limit && d.wanted > 0; i++ {
		x, ok := record.DecodeKeptRange(keys[i][state.KeptAgePrefix+8:])
		if !ok {
			return state.Corrupt(keys[i], "index of kept packets")
		}
		switch held, err := d.addRange(&x); {
		case err != nil:
			return err
		case d.wanted == 0: // enough bytes are freed; keep the range, because it may have more packets
		case held:
			m.eff.delete(keys[i])
			m.indexKept(&x, until+state.HeldRecheckMs)
		default:
			m.eff.delete(keys[i])
			m.eff.delete(m.state.Keys.Kept(&x))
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
	r, err := m.state.LoadRepo([]byte(x.Repo))
	if err != nil {
		return false, err
	}
	list, err := m.state.ListStored(r, x.Priority, x.First-1, x.Last, state.MaxKeptPerRange)
	if err != nil || len(list) == 0 {
		return false, err
	}
	d.work += len(list) - 1
	c, err := m.state.ClaimsAbove(r, x.Priority, x.First-1)
	if err != nil {
		return false, err
	}
	heldMs := d.ns.HeldFromMs(r)
	for i := 0; i < len(list) && d.wanted > 0; i++ {
		switch claimed, err := c.Has(list[i].Info.Seq); {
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

func (d *keptDrop) addPacket(r *state.Repo, priority Priority, x *record.Packet) (err error) {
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
	d.work, d.seqs = d.work+(d.m.rewrittenPackets-before)/state.PacketsPerRecord, d.seqs[:0]
	return err
}

// keepMs returns how long a namespace's settled packets stay. That is 0 for a deleted namespace.
func (m *Machine) keepMs(id namespace.ID) int64 {
	_, limits, _ := m.Namespace(id)
	return int64(min(limits.KeepMs, limits.RetentionMs))
}

// queueKept reschedules the deletion of a namespace's settled packets, after its keep time or its oldest settled packet has changed.
func (m *Machine) queueKept(id namespace.ID) {
	m.state.KeptQueue = slices.DeleteFunc(m.state.KeptQueue, func(x state.RetentionDue) bool { return x.ID == id })
	if oldest, ok := m.state.OldestKeptMs[id]; ok {
		x := state.RetentionDue{AtMs: oldest + m.keepMs(id), ID: id}
		at, _ := slices.BinarySearchFunc(m.state.KeptQueue, x, compareDue)
		m.state.KeptQueue = slices.Insert(m.state.KeptQueue, at, x)
	}
}

// rebuildKeptQueue is queueKept for all namespaces.
func (m *Machine) rebuildKeptQueue() {
	m.state.KeptQueue = m.state.KeptQueue[:0]
	for id, oldest := range m.state.OldestKeptMs {
		m.state.KeptQueue = append(m.state.KeptQueue, state.RetentionDue{AtMs: oldest + m.keepMs(id), ID: id})
	}
	slices.SortFunc(m.state.KeptQueue, compareDue)
}

package repository

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// applyHousekeep drops expired dedup buckets, at most limit idle producers, and at most limit old
// fences.
func (m *Machine) applyHousekeep(limit int) error {
	m.dropBuckets()
	list, err := m.listDue(tableIdleProducer, m.logTimeMs-int64(m.cfg.ProducerIdleMs), limit)
	if err != nil {
		return err
	}
	for i := range list {
		name, producer, ok := splitRepo(list[i].suffix)
		if !ok {
			return &CorruptError{list[i].key, "producer index"}
		}
		r, err := m.loadRepo(name)
		if err != nil {
			return err
		}
		p, err := m.findProducer(r, producer)
		if err != nil {
			return err
		}
		m.eff.Results.Worked++
		m.eff.delete(list[i].key)
		if m.idleExpired(p.seenMs, m.logTimeMs) {
			m.dropProducer(r, producer, p)
		} else { // active since then: the index time is only a lower bound
			m.eff.set(m.keyIdleProducer(p.seenMs, r.id, producer), nil)
		}
	}
	m.dropFences(limit)
	return nil
}

// fence refuses every lower epoch of a producer.
type fence struct {
	epoch uint64
	atMs  int64
}

// fenceByAge is an element of Machine.fencesByAge. It is obsolete if the producer has a newer
// fence.
type fenceByAge struct {
	atMs int64
	name string
}

func (m *Machine) applyFence(body []byte) error {
	d := decoder{b: body}
	name, epoch := string(d.bytes()), d.uvarint()
	if d.err != nil {
		return fmt.Errorf("decode fence: %w", d.err)
	}
	if m.fences[name].epoch >= epoch {
		return nil
	}
	m.rememberFence(name, fence{epoch, m.logTimeMs})
	b := binary.AppendUvarint(m.vbuf[:0], epoch)
	m.vbuf = binary.AppendUvarint(b, uint64(m.logTimeMs))
	m.eff.set(m.keyFence(name), m.vbuf)
	return nil
}

// rememberFence caches a fence. fencesByAge is sorted by time and then by name, so that it has the
// same order after a restart.
func (m *Machine) rememberFence(name string, f fence) {
	m.fences[name] = f
	mark := fenceByAge{f.atMs, name}
	at, _ := slices.BinarySearchFunc(m.fencesByAge, mark, func(a, b fenceByAge) int {
		if a.atMs != b.atMs {
			return int(min(max(a.atMs-b.atMs, -1), 1))
		}
		return strings.Compare(a.name, b.name)
	})
	m.fencesByAge = slices.Insert(m.fencesByAge, at, mark)
}

// dropFences deletes at most limit fences that are older than the producer idle time. Any producer
// record that they could fence has expired too.
func (m *Machine) dropFences(limit int) {
	n := 0
	for ; n < len(m.fencesByAge) && limit > 0; n++ {
		mark := m.fencesByAge[n]
		if m.fences[mark.name].atMs != mark.atMs {
			continue
		}
		if !m.idleExpired(mark.atMs, m.logTimeMs) {
			break
		}
		m.eff.delete(m.keyFence(mark.name))
		delete(m.fences, mark.name)
		m.eff.Results.Worked++
		limit--
	}
	m.fencesByAge = slices.Delete(m.fencesByAge, 0, n)
}

// idleExpired reports whether a producer or fence last seen at seenMs has expired by nowMs.
func (m *Machine) idleExpired(seenMs, nowMs int64) bool {
	return seenMs+int64(m.cfg.ProducerIdleMs) <= nowMs
}

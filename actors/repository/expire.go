package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// timeIndexRecord is one entry of a time index: when, and what.
type timeIndexRecord struct {
	atMs   int64
	key    []byte
	suffix []byte // the key behind the time
}

// listDue lists at most limit entries of a time index up to now, in order.
func (m *Machine) listDue(table byte, now int64, limit int) ([]timeIndexRecord, error) {
	if limit == 0 {
		return nil, nil
	}
	var out []timeIndexRecord
	err := m.scanDue(m.scan, table, now, func(k, _ []byte) bool {
		c := bytes.Clone(k)
		out = append(out, timeIndexRecord{atMs: int64(binary.BigEndian.Uint64(c[3:])), key: c, suffix: c[11:]})
		return len(out) < limit
	})
	return out, err
}

// scanDue visits a time index up to now, by scan, and remembers where it begins.
func (m *Machine) scanDue(scan func(lower, upper []byte, visit func(key, value []byte) bool) error, table byte, now int64, visit func(key, value []byte) bool) error {
	from := max(m.timeFloors[table], 0)
	if now < from {
		return nil
	}
	lower := bytes.Clone(appendU64(m.key(table), uint64(from)))
	upper := bytes.Clone(appendU64(m.key(table), uint64(now)+1))
	least := now + 1
	err := scan(lower, upper, func(k, v []byte) bool {
		least = min(least, int64(binary.BigEndian.Uint64(k[3:])))
		return visit(k, v)
	})
	if err == nil {
		m.timeFloors[table] = least
	}
	return err
}

// applyExpire ends packets whose time to live has passed, their own or a group's, at most
// limit of them.
func (m *Machine) applyExpire(limit int) error {
	weight := m.packetWeight()
	list, err := m.listDue(tableDeadline, m.logTimeMs, (limit+weight-1)/weight)
	if err != nil {
		return err
	}
	var drops dropBatch
	for i := range list {
		name, rest, ok := splitRepo(list[i].suffix)
		if !ok || len(rest) != 9 || rest[0] >= Ranks {
			return &CorruptError{list[i].key, "deadline index"}
		}
		r, err := m.loadRepo(name)
		if err != nil {
			return err
		}
		rank, seq := Rank(rest[0]), Seq(binary.BigEndian.Uint64(rest[1:]))
		if err := m.flushDropsUnless(&drops, r, rank); err != nil {
			return err
		}
		keepMs, err := m.expirePacket(r, rank, seq, &drops)
		if err != nil {
			return err
		}
		m.eff.delete(list[i].key)
		if keepMs == 0 {
			m.eff.Results.Worked += weight
		} else { // look again
			m.eff.set(m.keyDeadline(m.logTimeMs+keepMs, r.id, rank, seq), nil)
		}
	}
	if err := m.flushDrops(&drops); err != nil {
		return err
	}
	return m.expireByGroupTTL(limit - len(list)*weight)
}

// expireHead ends the head of a lane that asks for a grant, because its time to
// live has passed.
func (m *Machine) expireHead(r *repo, l *lane, rank Rank, seq Seq) error {
	var drops dropBatch
	if _, err := m.expirePacket(r, rank, seq, &drops); err != nil {
		return err
	}
	if err := m.flushDrops(&drops); err != nil {
		return err
	}
	if l.cursors[rank] < seq {
		return fmt.Errorf("expire packet %d of %q: it stays at the head", seq, r.id)
	}
	return nil
}

// expirePacket turns a packet into a dead letter of every group that has not
// settled it. What exempts it does so for keepMs, when it is to be looked at again:
// then only groups whose head it is have buried it. The packet itself is left to gone.
func (m *Machine) expirePacket(r *repo, rank Rank, seq Seq, drops *dropBatch) (keepMs int64, err error) {
	if seq < r.ranks[rank].first {
		if err := m.flushDrops(drops); err != nil {
			return 0, err
		}
		return m.expireRedriven(r, rank, seq)
	}
	h, err := m.packetAfter(r, nil, rank, seq-1)
	if err != nil {
		return 0, err
	}
	if h.info.seq != seq {
		if err := m.flushDrops(drops); err != nil {
			return 0, err
		}
		return m.expireRedriven(r, rank, seq)
	}
	exempt, err := m.longestExemption(r, rank, seq, (*lane).ttlExemptionMs)
	if err != nil {
		return 0, err
	}
	buried := 0
	for _, g := range m.groups {
		l, err := m.loadLane(g, r)
		if err != nil {
			return 0, err
		}
		if l.cursors[rank] >= seq || l.ttlExemptionMs(rank, seq) != 0 {
			continue
		}
		done, err := m.expireInLane(g, r, l, rank, &h, exempt != 0, drops)
		if err != nil {
			return 0, err
		}
		if done {
			buried++
		}
	}
	if exempt != 0 {
		return exempt, nil
	}
	if buried == 0 {
		m.eff.Results.Dropped++ // nobody ever asked for it
	}
	switch first := r.ranks[rank].first; {
	case seq < first:
		return 0, nil // it went with the last lane that passed it
	case seq > first:
		// This empties no lane: a lane whose next packet it was has passed it already.
		drops.add(r, rank, seq)
		return 0, nil
	}
	if err := m.flushDrops(drops); err != nil {
		return 0, err
	}
	if m.levelCorrected() && buried == 0 {
		// No group has still to settle it. Its run need not be written anew, as for each packet of thousands that end together.
		return 0, m.dropOldest(r, rank)
	}
	drops.add(r, rank, seq)
	return 0, m.flushDrops(drops)
}

// longestExemption says for how long a packet must not end by itself, because of any group's
// lane; of says it of one lane.
func (m *Machine) longestExemption(r *repo, rank Rank, seq Seq, exemption func(*lane, Rank, Seq) int64) (forMs int64, err error) {
	for _, g := range m.groups {
		l, err := m.loadLane(g, r)
		if err != nil {
			return 0, err
		}
		forMs = max(forMs, exemption(l, rank, seq))
	}
	return forMs, nil
}

// expireInLane buries an expired packet in one group: passed, if it is the lane's head,
// else to be removed from the lane's midst. While a grant of another group exempts
// it from that, it is looked at again later.
func (m *Machine) expireInLane(g *group, r *repo, l *lane, rank Rank, h *storedPacket, exempt bool, drops *dropBatch) (done bool, err error) {
	first, err := m.nextWaiting(g, r, l, rank, l.cursors[rank])
	if err != nil {
		return false, err
	}
	if first.info.seq == h.info.seq {
		if err := m.flushDrops(drops); err != nil {
			return false, err
		}
		known := l.heads[rank].forPacket(h.info.seq)
		m.addDeadLetter(g, r, rank, h, ReasonExpired, &known)
		return true, m.advanceCursor(g, r, l, rank, h.info.seq)
	}
	if exempt {
		return false, nil
	}
	m.addDeadLetter(g, r, rank, h, ReasonExpired, &headAttempts{seq: h.info.seq})
	if g.hasCounted(r.id, rank, h.info.seq, h.ref.Index) {
		m.subtractWaiting(g, rank, 1)
	}
	return true, nil
}

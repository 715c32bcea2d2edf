package repository

import (
	"bytes"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// timeIndexRecord is one record of an index by time.
type timeIndexRecord struct {
	key    []byte
	suffix []byte // the part of the key after the time
	value  []byte
}

// listDue returns at most limit records of a time index up to now, in order.
func (m *Machine) listDue(table byte, now int64, limit int) ([]timeIndexRecord, error) {
	if limit == 0 {
		return nil, nil
	}
	var out []timeIndexRecord
	err := m.state.ScanDue(m.state.Scan, table, now, func(k, v []byte) bool {
		c := bytes.Clone(k)
		out = append(out, timeIndexRecord{key: c, suffix: c[11:], value: bytes.Clone(v)})
		return len(out) < limit
	})
	return out, err
}

// applyExpire ends at most limit packets whose own or whose group's time to live has passed.
func (m *Machine) applyExpire(limit int) error {
	least := 1 // the least weight of any packet
	if len(m.state.Namespaces.All) == 0 {
		least = packetWeight(m.state.DefaultNamespace.UnfilteredGroups())
	}
	list, err := m.listDue(record.TableDeadline, m.state.LogTimeMs, (limit+least-1)/least)
	if err != nil {
		return err
	}
	var drops dropBatch
	for i := 0; i < len(list) && limit > 0; i++ {
		name, priority, seq, ok := record.SplitPrioritySeq(list[i].suffix)
		if !ok {
			return state.Corrupt(list[i].key, "deadline index")
		}
		r, err := m.state.LoadRepo(name)
		if err != nil {
			return err
		}
		if err := m.flushDropsUnless(&drops, r, priority); err != nil {
			return err
		}
		weight := packetWeight(m.state.GroupsOf(r))
		keepMs, err := m.expirePacket(r, priority, seq, &drops)
		if err != nil {
			return err
		}
		m.eff.delete(list[i].key)
		if limit -= weight; keepMs == 0 {
			m.eff.Results.WorkDone += weight
		} else { // exempt: check again later
			m.eff.set(m.state.Keys.Deadline(m.state.LogTimeMs+keepMs, r.ID, priority, seq), nil)
		}
	}
	if err := m.flushDrops(&drops); err != nil {
		return err
	}
	return m.expireByGroupTTL(limit)
}

// expireHead ends a lane's head when a grant finds that its time to live has passed.
func (m *Machine) expireHead(r *state.Repo, l *state.Lane, priority Priority, seq Seq) error {
	var drops dropBatch
	if _, err := m.expirePacket(r, priority, seq, &drops); err != nil {
		return err
	}
	if err := m.flushDrops(&drops); err != nil {
		return err
	}
	if l.Cursors[priority] < seq {
		return fmt.Errorf("expire packet %d of %q: the cursor did not advance past it", seq, r.ID)
	}
	return nil
}

// expirePacket turns a packet into a dead letter in every group that has not settled it, and adds
// it to drops for removal. If a lane exempts the packet, keepMs is the time until the next check,
// and the packet ends only in those other lanes where it is the head.
func (m *Machine) expirePacket(r *state.Repo, priority Priority, seq Seq, drops *dropBatch) (keepMs int64, err error) {
	var h record.Packet
	if seq >= r.Priorities[priority].First {
		if h, err = m.state.PacketAfter(r, nil, priority, seq-1); err != nil {
			return 0, err
		}
	}
	if h.Info.Seq != seq {
		if err := m.flushDrops(drops); err != nil {
			return 0, err
		}
		return m.expireRedriven(r, priority, seq)
	}
	if m.state.IsUnordered(r) && (h.Info.ExpireMs == 0 || h.Info.ExpireMs > m.state.LogTimeMs) {
		return 0, nil // the check is for an older packet, which had this sequence before the repository was deleted
	}
	exempt, err := m.longestExemption(r, priority, seq, (*state.Lane).TTLExemptionMs)
	if err != nil {
		return 0, err
	}
	exempt = max(exempt, m.heldExemptionMs(r, &h))
	deadLetters := 0
	for _, g := range m.state.GroupsOf(r) {
		l, waits, err := m.state.LoadLaneAndWaits(g, r, priority, seq)
		if err != nil {
			return 0, err
		}
		if !waits || l.TTLExemptionMs(priority, seq) != 0 {
			continue
		}
		done, err := m.expireInLane(g, r, l, priority, &h, exempt != 0, drops)
		if err != nil {
			return 0, err
		}
		if done {
			deadLetters++
		}
	}
	if exempt != 0 {
		return exempt, nil
	}
	switch first := r.Priorities[priority].First; {
	case seq < first:
		return 0, nil // the last lane that advanced past it has deleted it
	case seq > first:
		// This empties no lane: a lane whose head it was has already advanced past it.
		drops.add(r, priority, seq)
		return 0, nil
	}
	if err := m.flushDrops(drops); err != nil {
		return 0, err
	}
	if deadLetters == 0 && !m.state.Replays(legacy.UnboundedExpiry) {
		// No group needs the packet. Dropping the oldest packet avoids a rewrite of its run, which
		// would otherwise happen for each of thousands of packets that expire together.
		return 0, m.dropOldest(r, priority)
	}
	drops.add(r, priority, seq)
	return 0, m.flushDrops(drops)
}

// longestExemption returns the longest time for which any group's lane exempts a packet from
// ending. exemption computes that time for one lane.
func (m *Machine) longestExemption(r *state.Repo, priority Priority, seq Seq, exemption func(*state.Lane, Priority, Seq) int64) (forMs int64, err error) {
	for _, g := range m.state.GroupsOf(r) {
		l, err := m.state.LoadLane(g, r)
		if err != nil {
			return 0, err
		}
		if ms := exemption(l, priority, seq); ms > forMs {
			switch waits, err := m.state.WaitsFor(g, r, l, priority, seq); { // a lease's range may include packets that are not in this lane
			case err != nil:
				return 0, err
			case waits || !l.IsSparse(priority):
				forMs = ms
			}
		}
	}
	return forMs, nil
}

// expireInLane turns an expired packet into a dead letter of one group. If the packet is the lane's
// head, the cursor advances. Otherwise the caller must remove it from the middle of its run. That
// is not allowed while another lane exempts the packet, so then nothing happens until the next
// check.
func (m *Machine) expireInLane(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, h *record.Packet, exempt bool, drops *dropBatch) (done bool, err error) {
	first, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil {
		return false, err
	}
	if first.Info.Seq == h.Info.Seq {
		if err := m.flushDrops(drops); err != nil {
			return false, err
		}
		return true, m.endHead(g, r, l, priority, h, ReasonExpired)
	}
	if exempt {
		return false, nil
	}
	if err := m.addDeadLetter(g, r, priority, h, ReasonExpired, &record.HeadAttempts{Seq: h.Info.Seq}); err != nil {
		return false, err
	}
	return true, m.leaveLane(g, r, l, priority, h)
}

// packetWeight is how much one expired or swept packet counts towards a command's limit. It grows
// with the number of its repository's groups, because the packet ends in each of them.
func packetWeight(groups []*state.Group) int { return 1 + len(groups)/16 }

// maxExpiredPerGrant limits how many expired packets of a priority one grant ends, because a lane may have any number of them.
const maxExpiredPerGrant = 16

// expireHeadByGroupTTL ends a lane's head if the group's time to live has passed for it. Otherwise
// startMs is the time from which the head's time to live counts.
func (m *Machine) expireHeadByGroupTTL(g *state.Group, r *state.Repo, l *state.Lane, priority Priority) (done bool, startMs int64, err error) {
	h, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
	if err != nil || h.Info.Seq == 0 || h.Info.ExpireMs != 0 || h.RedriveOf != 0 || l.IsRedrivenInPlace(priority, h.Info.Seq) {
		return false, m.state.LogTimeMs, err
	}
	if at := g.ExpiryMs(h.AcceptedMs, &h.Info, false); at == 0 || at > m.state.LogTimeMs {
		return false, g.TTLStartMs(h.AcceptedMs, &h.Info), nil
	}
	return true, 0, m.endHead(g, r, l, priority, &h, ReasonExpired)
}

// expireByGroupTTL ends at most limit packets in lanes that no worker leases. It finds them through
// the ready index: a lane's time there is not earlier than the arrival of its head.
func (m *Machine) expireByGroupTTL(limit int) error {
	for g := range m.state.BusyGroups() {
		if g.Cfg.TimeToLiveMs == 0 || limit <= 0 || m.state.IsEmpty(g) && !m.state.Replays(legacy.VisitsAllGroups) {
			continue
		}
		if err := m.storeTouched(); err != nil { // the index must include this entry's changes so far
			return err
		}
		names, err := m.state.LanesPastGroupTTL(g, m.state.LogTimeMs, limit)
		if err != nil {
			return err
		}
		for _, name := range names {
			if limit <= 0 {
				return nil
			}
			n, err := m.expireLaneByGroupTTL(g, name, limit)
			if err != nil {
				return err
			}
			limit -= max(n, 1)
			m.eff.Results.WorkDone += max(n, 1)
		}
	}
	return nil
}

// expireLaneByGroupTTL ends at most limit expired packets of a lane. It then reindexes the lane
// under the earliest time from which a remaining head's time to live counts.
func (m *Machine) expireLaneByGroupTTL(g *state.Group, name []byte, limit int) (n int, err error) {
	r, l, err := m.state.LoadRepoLane(g, name)
	if err != nil {
		return 0, err
	}
	since := m.state.LogTimeMs
	for priority := range Priority(Priorities) {
		for state.HasWaiting(r, l, priority) {
			if n == limit {
				return n, nil // more may have expired, so the lane keeps its index time
			}
			done, start, err := m.expireHeadByGroupTTL(g, r, l, priority)
			if err != nil {
				return n, err
			}
			if !done {
				since = min(since, start)
				break
			}
			n++
		}
	}
	l.ReindexAtMs = since
	m.touchLane(g, r, l)
	return n, nil
}

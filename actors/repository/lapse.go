package repository

import (
	"bytes"
	"fmt"
)

// maxExpiredPerGrant is how many packets of a priority one grant ends at most because their time to live is over: a lane may
// have any number of them. Below LevelCorrected it bounds only groups that have a time to live of their own.
const maxExpiredPerGrant = 16

// expiryMs is when a packet's time in the group is over, in log time: its own, or else
// the group's, counted from when it may be delivered. 0: never.
func (g *group) expiryMs(acceptedMs int64, it *runPacket, redriven bool) int64 {
	switch {
	case redriven: // that is another life, on purpose
		return 0
	case it.expireMs != 0 || g.cfg.TimeToLiveMs == 0:
		return it.expireMs
	}
	return max(acceptedMs, it.readyMs) + int64(g.cfg.TimeToLiveMs)
}

// expireHeadByGroupTTL ends the head of a lane if the group's time to live has passed for it.
func (m *Machine) expireHeadByGroupTTL(g *group, r *repo, l *lane, rank Rank) (done bool, startMs int64, err error) {
	h, err := m.nextWaiting(g, r, l, rank, l.cursors[rank])
	if err != nil || h.info.seq == 0 || h.info.expireMs != 0 || h.redriveOf != 0 || l.isRedrivenInPlace(rank, h.info.seq) {
		return false, m.logTimeMs, err
	}
	if at := g.expiryMs(h.acceptedMs, &h.info, false); at == 0 || at > m.logTimeMs {
		return false, max(h.acceptedMs, h.info.readyMs), nil
	}
	known := l.heads[rank].forPacket(h.info.seq)
	m.addDeadLetter(g, r, rank, &h, ReasonExpired, &known)
	return true, 0, m.advanceCursor(g, r, l, rank, h.info.seq)
}

// expireByGroupTTL ends at most limit packets in lanes that nobody asks for. What it reads is
// the index of runnable lanes: a lane is in it since its head came, or later.
func (m *Machine) expireByGroupTTL(limit int) error {
	for _, g := range m.groups {
		if g.cfg.TimeToLiveMs == 0 || limit <= 0 {
			continue
		}
		if err := m.storeTouched(); err != nil { // what this entry did so far is in the index, too
			return err
		}
		names, err := m.lanesPastGroupTTL(g, m.logTimeMs, limit)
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
			m.eff.Results.Worked += max(n, 1)
		}
	}
	return nil
}

// expireLaneByGroupTTL ends what is over of a lane, at most limit packets, and puts the lane where
// the next of its heads has its time from.
func (m *Machine) expireLaneByGroupTTL(g *group, name []byte, limit int) (n int, err error) {
	r, err := m.loadRepo(name)
	if err != nil {
		return 0, err
	}
	l, err := m.loadLane(g, r)
	if err != nil {
		return 0, err
	}
	since := m.logTimeMs
	for rank := range Rank(Ranks) {
		for hasWaiting(r, l, rank) {
			if n == limit {
				return n, nil // it keeps its place: there is more
			}
			done, start, err := m.expireHeadByGroupTTL(g, r, l, rank)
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
	l.reindexAtMs = since
	m.touchLane(g, r, l)
	return n, nil
}

// lanesPastGroupTTL lists at most limit lanes that are runnable for longer than the group's time to
// live.
func (m *Machine) lanesPastGroupTTL(g *group, now int64, limit int) (names [][]byte, err error) {
	for rank := range Rank(Ranks) {
		prefix := append(appendU32(bytes.Clone(m.key(tableReady)), uint32(g.cfg.ID)), byte(rank))
		from, until := g.readyFloors[rank], max(now-int64(g.cfg.TimeToLiveMs), 0)
		if until < from {
			continue
		}
		lower, upper := appendU64(bytes.Clone(prefix), uint64(from)), appendU64(bytes.Clone(prefix), uint64(until)+1)
		var failed error
		err := m.scan(lower, upper, func(k, _ []byte) bool {
			if len(names) == limit {
				return false
			}
			name, ok := readyKeyRepo(k[len(prefix)-1:])
			if !ok {
				failed = &CorruptError{bytes.Clone(k), "runnable index"}
				return false
			}
			names = append(names, bytes.Clone(name))
			return true
		})
		if failed != nil {
			err = failed
		}
		if err != nil {
			return nil, fmt.Errorf("list stale lanes: %w", err)
		}
	}
	return names, nil
}

package repository

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// LaneInfo describes a lane.
type LaneInfo struct {
	Cursors  [Priorities]Seq
	Token    Token
	Priority Priority // of the lease
	Last     Seq      // of the lease
	LeaseMs  uint32
	Session  string
	Heads    [Priorities]HeadInfo
	Blocked  Seq  // the dead letter that blocks the lane; 0: none
	Parking  bool // the lane's packets are being turned into dead letters
	// AwaitsWalk is true if a walk has not yet reached the lane. A walk follows a seek, a purge, a comparison, or a new group with a filter.
	AwaitsWalk bool
	// HeadSeq, Attempts and LastError repeat the element of Heads for the packet that is leased,
	// backs off, or will be delivered next.
	HeadSeq         Seq
	Attempts        uint32
	LastError       string
	ReadyMs         int64 // log time; 0: now, or nothing waits
	Waiting         bool
	Matched         bool // one of its packets matched the group's variant
	MixedPriorities bool // packets of several priorities wait
}

// HeadInfo describes the attempts at the first unsettled packet of a priority. Seq is 0 if that
// packet was never granted.
type HeadInfo struct {
	Seq       Seq
	Attempts  uint32
	LastError string
}

// Lease describes an open lease.
type Lease struct {
	Group   GroupID
	Repo    string
	Token   Token
	LeaseMs uint32
	Session string
}

// Lane describes a group's lane of a repository.
func (m *View) Lane(id GroupID, repo []byte) (info LaneInfo, err error) {
	g := m.group(id)
	if g == nil {
		return info, nil
	}
	defer m.repos.trim()
	r, l, err := m.loadRepoLane(g, repo)
	if err != nil {
		return info, err
	}
	info = LaneInfo{Cursors: l.Cursors, Blocked: l.BlockedSeq, Parking: l.ParkThrough != 0}
	info.Matched, info.AwaitsWalk = l.matchesVariant(g), len(g.marksFor(r.id)) > 0
	if info.AwaitsWalk && l.isHalted() {
		kind, err := m.restartedBy(g, r, l, l.BlockedPriority)
		if err != nil {
			return info, err
		}
		if info.Parking = info.Parking && !m.seekEndsParking(g, r); kind != 0 {
			info.Blocked = 0
		}
	}
	_, info.MixedPriorities = l.priorityOrder(r, false)
	at, err := m.readyTimes(g, r, l)
	next := l.LeasePriority
	for k := Priority(Priorities); k > 0; {
		k--
		if h := &l.Heads[k]; h.Seq != 0 {
			info.Heads[k] = HeadInfo{h.Seq, h.Attempts, h.Failures.LastError()}
		}
		// The lowest listed priority is ready first.
		if at[k] != 0 && !info.Waiting {
			info.Waiting, info.ReadyMs = true, at[k]
			if l.Token == 0 {
				next = k
			}
		}
	}
	if info.ReadyMs <= m.logTimeMs {
		info.ReadyMs = 0
	} else if k, held := l.backoffPriority(m.logTimeMs); held {
		next = k
	}
	if l.Token != 0 {
		info.Token, info.Priority, info.Last, info.LeaseMs, info.Session = l.Token, l.LeasePriority, l.LeaseLast, l.LeaseMs, l.Session
	}
	if info.Waiting || l.Token != 0 {
		h := &info.Heads[next]
		info.HeadSeq, info.Attempts, info.LastError = h.Seq, h.Attempts, h.LastError
	}
	return info, err
}

// LeaseEndedDead reports whether one of the lane's last leases had the token, and ended with SettleDead for the packet.
func (m *View) LeaseEndedDead(id GroupID, repo []byte, token Token, seq Seq) (bool, error) {
	g := m.group(id)
	if g == nil {
		return false, nil
	}
	defer m.repos.trim()
	_, l, err := m.loadRepoLane(g, repo)
	return err == nil && slices.ContainsFunc(l.Ended[:], func(x record.EndedLease) bool {
		return x.Token == token && x.Kind == SettleDead && x.Failed == seq
	}), err
}

// ReadyLanes appends one page of a group's ready lanes to dst, ordered by priority and then by ready
// time. after is the cursor from the previous page, or nil; next is nil after the last page. Lanes
// that become ready after now are omitted, and nextReady is the earliest such log time.
func (m *View) ReadyLanes(gid GroupID, after []byte, now int64, limit int, dst []LaneEvent) (lanes []LaneEvent, next []byte, nextReady int64, err error) {
	prefix := m.keys.GroupPrefix(record.TableReady, gid)
	g := m.group(gid)
	if g == nil {
		g = &group{}
	}
	priority := Priority(0)
	if len(after) > 0 {
		priority = Priority(after[0])
	}
	lanes = dst
	for ; priority < Priorities; priority++ {
		lower := record.AppendU64(append(bytes.Clone(prefix), byte(priority)), uint64(g.readyFloors[priority]))
		upper := append(bytes.Clone(prefix), byte(priority)+1)
		first := len(after) <= 1 || Priority(after[0]) != priority // the scan starts at the priority's beginning
		if !first {
			lower = append(append(bytes.Clone(prefix), after...), 0)
		}
		full, least := false, int64(math.MaxInt64)
		var failed error
		err := m.state.Scan(lower, upper, func(k, v []byte) bool {
			id := k[len(prefix):]
			name, ok := record.ReadyKeyRepo(id)
			if !ok {
				failed = corrupt(k, "ready index")
				return false
			}
			at := int64(binary.BigEndian.Uint64(id[1:]))
			least = min(least, at)
			if at > now {
				if nextReady == 0 || at < nextReady {
					nextReady = at
				}
				return false // the priority's other lanes are later still
			}
			if len(lanes)-len(dst) == limit {
				full = true
				return false
			}
			if len(v) != 8 || int64(binary.BigEndian.Uint64(v)) > now { // otherwise it is listed at a higher priority
				lanes = append(lanes, LaneEvent{Group: gid, Repo: string(name), Priority: priority})
			}
			next = append(next[:0], id...)
			return true
		})
		if failed != nil {
			err = failed
		}
		if first && err == nil {
			g.readyFloors[priority] = least
		}
		if err != nil || full {
			return lanes, next, nextReady, err
		}
	}
	return lanes, nil, nextReady, nil
}

// ReadyCursorAt returns the cursor for ReadyLanes at which a priority's lanes start.
func ReadyCursorAt(priority Priority) []byte { return []byte{byte(priority)} }

// Backfilling reports whether the group's ready index is still incomplete.
func (m *View) Backfilling(id GroupID) bool {
	g := m.group(id)
	return g != nil && g.Backfill != nil
}

// Leases visits the open leases. visit must not call m.
func (m *View) Leases(visit func(Lease) bool) error {
	prefix := bytes.Clone(m.keys.Table(record.TableLease))
	var l record.Lane
	return scanChecked(m.state.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		if l.DecodeLease(v) != nil || len(k) < 7 {
			return false, corrupt(k, "lease")
		}
		name, _, ok := record.SplitRepo(k[7:])
		if !ok {
			return false, corrupt(k, "lease key")
		}
		return visit(Lease{GroupID(binary.BigEndian.Uint32(k[3:])), string(name), l.Token, l.LeaseMs, l.Session}), nil
	})
}

// OpenGrant fills res with the unsettled packets of a lane's open lease, for a worker that
// reconnects. res.Code is Empty if there is no lease.
func (m *View) OpenGrant(id GroupID, repo []byte, res *GrantResult) (session string, err error) {
	*res = GrantResult{Code: Empty}
	g := m.group(id)
	if g == nil {
		return "", nil
	}
	defer m.repos.trim()
	r, l, err := m.loadRepoLane(g, repo)
	if err != nil || l.Token == 0 {
		return "", err
	}
	*res = GrantResult{Code: OK, Token: l.Token, Priority: l.LeasePriority, Attempt: 1}
	list, err := m.listWaiting(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority], l.LeaseLast, maxLimit)
	if err != nil {
		return "", err
	}
	for i := range list {
		if list[i].Info.Seq <= l.LeaseLast {
			x := granted(&list[i])
			if x.Replaces, err = m.replacedBy(g, r, l, l.LeasePriority, x.Seq); err != nil {
				return "", err
			}
			res.Packets = append(res.Packets, x)
		}
	}
	if h := &l.Heads[l.LeasePriority]; len(res.Packets) > 0 && res.Packets[0].Seq == h.Seq {
		res.Attempt, res.Suspect = h.Attempts, h.Failures.AllSilent()
	}
	return l.Session, nil
}

// MatchesVariant reports whether a packet of the repository has matched the group's variant.
func (m *View) MatchesVariant(id GroupID, repo []byte) (bool, error) {
	g := m.group(id)
	if g == nil {
		return false, nil
	}
	defer m.repos.trim()
	_, l, err := m.loadRepoLane(g, repo)
	return err == nil && l.matchesVariant(g), err
}

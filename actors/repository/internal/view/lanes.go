package view

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// LaneInfo describes a lane.
type LaneInfo struct {
	Cursors  [record.Priorities]record.Seq
	Token    record.Token
	Priority record.Priority // of the lease
	Last     record.Seq      // of the lease
	LeaseMs  uint32
	Session  string
	Heads    [record.Priorities]HeadInfo
	Blocked  record.Seq // the dead letter that blocks the lane; 0: none
	Parking  bool       // the lane's packets are being turned into dead letters
	// AwaitsWalk is true if a seek, a purge, a change of NewestBy or a new group's filter has not been applied to this lane yet.
	AwaitsWalk bool
	// HeadSeq, Attempts and LastError repeat the element of Heads for the packet that is leased,
	// backs off, or will be delivered next.
	HeadSeq         record.Seq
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
	Seq       record.Seq
	Attempts  uint32
	LastError string
}

// Lease describes an open lease.
type Lease struct {
	Group   record.GroupID
	Repo    string
	Token   record.Token
	LeaseMs uint32
	Session string
}

// Lane describes a group's lane of a repository.
func (m *View) Lane(id record.GroupID, repo []byte) (info LaneInfo, err error) {
	g := m.state.Group(id)
	if g == nil {
		return info, nil
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil {
		return info, err
	}
	info = LaneInfo{Cursors: l.Cursors, Blocked: l.BlockedSeq, Parking: l.ParkThrough != 0}
	info.Matched, info.AwaitsWalk = l.MatchesVariant(g), len(g.MarksFor(r.ID)) > 0
	if info.AwaitsWalk && l.IsHalted() {
		kind, err := m.state.RestartedBy(g, r, l, l.BlockedPriority)
		if err != nil {
			return info, err
		}
		if info.Parking = info.Parking && !m.state.SeekEndsParking(g, r); kind != 0 {
			info.Blocked = 0
		}
	}
	_, info.MixedPriorities = l.PriorityOrder(r, false)
	at, err := m.state.ReadyTimes(g, r, l)
	next := l.LeasePriority
	for k := record.Priority(record.Priorities); k > 0; {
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
	if info.ReadyMs <= m.state.LogTimeMs {
		info.ReadyMs = 0
	} else if k, held := l.BackoffPriority(m.state.LogTimeMs); held {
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
func (m *View) LeaseEndedDead(id record.GroupID, repo []byte, token record.Token, seq record.Seq) (bool, error) {
	g := m.state.Group(id)
	if g == nil {
		return false, nil
	}
	defer m.state.Repos.Trim()
	_, l, err := m.state.LoadRepoLane(g, repo)
	return err == nil && slices.ContainsFunc(l.Ended[:], func(x record.EndedLease) bool {
		return x.Token == token && x.Kind == record.SettleDead && x.Failed == seq
	}), err
}

// ReadyLanes appends one page of a group's ready lanes to dst, ordered by priority and then by ready
// time. after is the cursor from the previous page, or nil; next is nil after the last page. Lanes
// that become ready after now are omitted, and nextReady is the earliest such log time.
func (m *View) ReadyLanes(gid record.GroupID, after []byte, now int64, limit int, dst []LaneEvent) (lanes []LaneEvent, next []byte, nextReady int64, err error) {
	prefix := m.state.Keys.GroupPrefix(record.TableReady, gid)
	g := m.state.Group(gid)
	if g == nil {
		g = &state.Group{}
	}
	priority := record.Priority(0)
	if len(after) > 0 {
		priority = record.Priority(after[0])
	}
	lanes = dst
	for ; priority < record.Priorities; priority++ {
		lower := record.AppendU64(append(bytes.Clone(prefix), byte(priority)), uint64(g.ReadyFloors[priority]))
		upper := append(bytes.Clone(prefix), byte(priority)+1)
		first := len(after) <= 1 || record.Priority(after[0]) != priority // the scan starts at the priority's beginning
		if !first {
			lower = append(append(bytes.Clone(prefix), after...), 0)
		}
		full, least := false, int64(math.MaxInt64)
		var failed error
		err := m.state.Reader.Scan(lower, upper, func(k, v []byte) bool {
			id := k[len(prefix):]
			name, ok := record.ReadyKeyRepo(id)
			if !ok {
				failed = state.Corrupt(k, "ready index")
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
			g.ReadyFloors[priority] = least
		}
		if err != nil || full {
			return lanes, next, nextReady, err
		}
	}
	return lanes, nil, nextReady, nil
}

// ReadyCursorAt returns the cursor for ReadyLanes at which a priority's lanes start.
func ReadyCursorAt(priority record.Priority) []byte { return []byte{byte(priority)} }

// Backfilling reports whether the group's ready index is still incomplete.
func (m *View) Backfilling(id record.GroupID) bool {
	g := m.state.Group(id)
	return g != nil && g.Backfill != nil
}

// Leases visits the open leases. visit must not call m.
func (m *View) Leases(visit func(Lease) bool) error {
	prefix := bytes.Clone(m.state.Keys.Table(record.TableLease))
	var l record.Lane
	return state.ScanChecked(m.state.Reader.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		if l.DecodeLease(v) != nil || len(k) < 7 {
			return false, state.Corrupt(k, "lease")
		}
		name, _, ok := record.SplitRepo(k[7:])
		if !ok {
			return false, state.Corrupt(k, "lease key")
		}
		return visit(Lease{record.GroupID(binary.BigEndian.Uint32(k[3:])), string(name), l.Token, l.LeaseMs, l.Session}), nil
	})
}

// OpenGrant fills res with the unsettled packets of a lane's open lease, for a worker that
// reconnects. res.Code is Empty if there is no lease.
func (m *View) OpenGrant(id record.GroupID, repo []byte, res *GrantResult) (session string, err error) {
	*res = GrantResult{Code: state.Empty}
	g := m.state.Group(id)
	if g == nil {
		return "", nil
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil || l.Token == 0 {
		return "", err
	}
	*res = GrantResult{Code: state.OK, Token: l.Token, Priority: l.LeasePriority, Attempt: 1}
	list, err := m.state.ListWaiting(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority], l.LeaseLast, state.MaxLimit)
	if err != nil {
		return "", err
	}
	for i := range list {
		if list[i].Info.Seq <= l.LeaseLast {
			x := state.Granted(&list[i])
			if x.Replaces, err = m.state.ReplacedBy(g, r, l, l.LeasePriority, x.Seq); err != nil {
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
func (m *View) MatchesVariant(id record.GroupID, repo []byte) (bool, error) {
	g := m.state.Group(id)
	if g == nil {
		return false, nil
	}
	defer m.state.Repos.Trim()
	_, l, err := m.state.LoadRepoLane(g, repo)
	return err == nil && l.MatchesVariant(g), err
}

// GrantResult is the outcome of one grant.
type GrantResult struct {
	Code            state.Code
	Token           record.Token
	Priority        record.Priority
	Attempt         uint32 // of the first packet; the others are at attempt 1
	Packets         []state.GrantedPacket
	ReadyMs         int64 // with NotReady: the log time at which the lane is ready
	More            bool  // the granted priority may have more packets
	OtherPriorities bool  // the lane has packets of other priorities
	Suspect         bool  // all earlier attempts at the first packet ended by lease expiry
}

// LaneEvent notifies the leader that a lane is ready, or will be at ReadyMs.
type LaneEvent struct {
	Group    record.GroupID
	Repo     string
	Priority record.Priority
	ReadyMs  int64 // 0: at once
	Matched  bool  // one of its packets matched the group's variant; ReadyLanes does not set this
}

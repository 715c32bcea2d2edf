package view

import (
	"bytes"
	"encoding/binary"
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
	Matched         bool   // one of its packets matched the group's variant
	Tenant          string // the tenant that its packets named last; pass it to Fairness.TenantOf
	MixedPriorities bool   // packets of several priorities wait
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
	info.Matched, info.AwaitsWalk, info.Tenant = l.MatchesVariant(g), len(g.MarksFor(r, l)) > 0, l.Tenant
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

// StartsExpired reports whether the packet that a grant of the lane would meet first has expired at the given log time.
func (m *View) StartsExpired(id record.GroupID, repo []byte, now int64) (bool, error) {
	g := m.state.Group(id)
	if g == nil {
		return false, nil
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil {
		return false, err
	}
	priorities, _ := l.PriorityOrder(r, false)
	for _, priority := range priorities {
		if state.HasWaiting(r, l, priority) {
			x, err := m.state.NextWaiting(g, r, l, priority, l.Cursors[priority])
			expiryMs := g.ExpiryMs(x.AcceptedMs, &x.Info, x.RedriveOf != 0 || l.IsRedrivenInPlace(priority, x.Info.Seq))
			return x.Info.Seq != 0 && expiryMs != 0 && expiryMs <= now, err
		}
	}
	return false, nil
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

// Leases visits the open leases. visit must not call m.
func (m *View) Leases(visit func(Lease) bool) error {
	return m.leasesIn(m.prefixOf(record.TableLease, 0), visit)
}

func (m *View) leasesIn(prefix []byte, visit func(Lease) bool) error {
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

// RunningLane describes a lane with an open lease.
type RunningLane struct {
	Repo    string
	Seq     record.Seq // the first unsettled packet
	Worker  record.Worker
	SinceMs int64  // 0: unknown
	Tenant  string // as in LaneEvent
}

// RunningLanes describes at most limit of a group's leased lanes, and counts them all.
func (m *View) RunningLanes(id record.GroupID, limit int) (list []RunningLane, count int, err error) {
	g := m.state.Group(id)
	if g == nil {
		return nil, 0, nil
	}
	prefix := bytes.Clone(m.state.Keys.GroupPrefix(record.TableLease, id))
	err = state.ScanChecked(m.state.Reader.Scan, prefix, storage.PrefixEnd(prefix), func(k, _ []byte) (bool, error) {
		name, _, ok := record.SplitRepo(k[len(prefix):])
		if !ok {
			return false, state.Corrupt(k, "lease key")
		}
		if count++; count <= limit {
			list = append(list, RunningLane{Repo: string(name)})
		}
		return true, nil
	})
	defer m.state.Repos.Trim()
	for i := 0; i < len(list) && err == nil; i++ {
		err = m.describeRunning(g, &list[i])
	}
	return list, count, err
}

func (m *View) describeRunning(g *state.Group, x *RunningLane) error {
	r, l, err := m.state.LoadRepoLane(g, []byte(x.Repo))
	if err != nil {
		return err
	}
	head, err := m.state.NextWaiting(g, r, l, l.LeasePriority, l.Cursors[l.LeasePriority])
	x.Seq, x.Worker, x.SinceMs, x.Tenant = head.Info.Seq, l.Leaseholder(), l.LeasedMs, l.Tenant
	return err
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
	*res = GrantResult{
		Code: state.OK, Token: l.Token, Priority: l.LeasePriority, AnyOrder: !g.Cfg.Stateful, Checkpoints: l.Checkpoints != nil,
		EndMs: l.LeaseEndMs, RenewedMs: l.RenewedMs, LeftMs: l.LeaseLeftMs, Expired: l.Expired, ReturnedFrom: l.ReturnedFrom, Tenant: m.state.DeliveredTenant(g, r, l),
	}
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
		res.Attempt, res.Suspect = h.Attempts, h.Failures.Newest().Silent
	} else if len(res.Packets) > 0 {
		res.Attempt = 1 + l.Expired.Count(l.LeasePriority, res.Packets[0].Seq)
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
	Attempt         uint32 // of the first packet; the others are at attempt 1, plus their count in Expired
	Packets         []state.GrantedPacket
	ReadyMs         int64  // with NotReady: the log time at which the lane is ready
	More            bool   // the granted priority may have more packets
	OtherPriorities bool   // the lane has packets of other priorities
	Suspect         bool   // the previous attempt at the first packet ended by lease expiry
	AnyOrder        bool   // the group allows Settle.Ahead
	Checkpoints     bool   // packets of the lane have checkpoints
	EndMs           int64  // the lease's stored end, as log time; 0: none
	RenewedMs       int64  // the log time at which a long lease last started its length; 0: not a long lease
	LeftMs          uint32 // from OpenGrant: what a leader has logged as the rest of the lease; 0: its whole length
	Expired         *record.ExpiredLeases
	ReturnedFrom    record.Seq // from OpenGrant: the worker has given up the packets from here on; 0: none
	Tenant          string     // see Fairness.ShownTenant
	MadeDeadLetters bool       // the grant has met expired packets, which are now dead letters of its group
}

package repository

import (
	"fmt"
	"math"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// Most leases have no end in the state: their renewals are not logged, and a new leader restarts them. A lease gets a
// stored end with its first renewal that states a length. In a group with unlimited attempts it has one from its grant
// on. The leader logs every renewal of such a lease, so the stored end covers all promises. Apply never acts on that
// time: the leader still proposes the expiry.
//
// Restarting a long lease would keep a dead worker's packets for hours after each change of leader. So the lane stores when such a lease
// last started its length, and the leader logs its renewals too.
//
// Frequent changes of leader would do the same to a short lease. So a leader also logs how much is left of an inherited
// lease, until the worker renews it or settles a packet.

const (
	// LongLeaseMs is the length above which a lease is long.
	LongLeaseMs = 2 * 60_000
	// OwnLength as a Renewal's LeaseMs restarts the lease, and stores no end.
	OwnLength = math.MaxUint32
	// timeLeft stands in the log in place of LeaseMs, if the next number is a Renewal's LeftMs.
	timeLeft = OwnLength - 1
)

// Renewal sets the stored end of a lease.
type Renewal struct {
	Group GroupID
	Repo  []byte
	Token Token
	// LeaseMs counts from the entry's log time. With 0 the lease expires in this entry, and its lane is ready without a back-off.
	LeaseMs uint32
	// Received and Unstarted apply if LeaseMs is 0. They are Failed and Unstarted of the expiry's Settle.
	Received  Seq
	Unstarted uint32

	// LeftMs, if not 0, is the time that a new leader gives the lease. The command then changes nothing else.
	LeftMs uint32

	// For these fields, see renew_packet.go.
	Times  []PacketLength // the unsettled packets, if they return one by one
	Hidden Seq            // if not 0, the lease has ended, and LeaseMs is the new time of this hidden packet
}

// AddRenewal adds a renewal. Its outcome is in Results.Renewals.
func (e *EntryBuilder) AddRenewal(x *Renewal) {
	e.beginCommand(cmdRenew)
	e.b = record.AppendUvarints(e.b, uint64(x.Group), uint64(x.Token))
	if x.LeftMs != 0 {
		e.b = record.AppendUvarints(e.b, timeLeft, uint64(x.LeftMs), uint64(x.Unstarted))
	} else {
		e.b = record.AppendUvarints(e.b, uint64(x.LeaseMs), uint64(x.Received), uint64(x.Unstarted))
	}
	e.b = record.AppendBytes(e.b, x.Repo)
	if x.Hidden != 0 || len(x.Times) > 0 {
		e.b = record.AppendUvarints(e.b, x.Hidden)
	}
	for _, t := range x.Times {
		e.b = record.AppendUvarints(e.b, uint64(t.Seq), uint64(t.Ms))
	}
	e.endCommand()
}

func (m *Machine) applyRenewal(body []byte) error {
	d := decode.New(body)
	x := Renewal{Group: GroupID(d.Uvarint()), Token: Token(d.Uvarint()), LeaseMs: uint32(d.Uvarint())}
	if x.LeaseMs == timeLeft {
		x.LeftMs = uint32(d.Uvarint())
	} else {
		x.Received = Seq(d.Uvarint())
	}
	x.Unstarted, x.Repo = uint32(d.Uvarint()), d.Bytes()
	if d.More() {
		for x.Hidden = Seq(d.Uvarint()); d.More() && d.Err() == nil; {
			x.Times = append(x.Times, PacketLength{Seq(d.Uvarint()), uint32(d.Uvarint())})
		}
	}
	if d.Err() != nil {
		return fmt.Errorf("decode renewal: %w", d.Err())
	}
	m.replayRenewal(&x)
	out, err := m.renewLease(&x)
	m.eff.Results.Renewals = append(m.eff.Results.Renewals, out)
	return err
}

func (m *Machine) renewLease(x *Renewal) (SettleOutcome, error) {
	g := m.state.Group(x.Group)
	if g == nil {
		return SettleOutcome{Code: UnknownGroup}, nil
	}
	if x.Hidden != 0 {
		code, err := m.renewHidden(g, x)
		return SettleOutcome{Code: code}, err
	}
	r, l, err := m.loadLeasedLane(g, x.Repo, x.Token)
	if l == nil {
		return SettleOutcome{Code: Stale, Ended: true}, err
	}
	if x.LeftMs != 0 {
		l.LeaseLeftMs, l.Dirty = x.LeftMs, true
		m.touchLane(g, r, l)
		return SettleOutcome{Code: OK}, nil
	}
	if x.LeaseMs == OwnLength {
		m.restartLease(g, r, l)
		return SettleOutcome{Code: OK}, nil
	}
	if !g.Cfg.Stateful { // its packets must not be settled out of order
		m.storeTimes(l, x.Times)
	}
	if x.LeaseMs > 0 {
		l.LeaseEndMs, l.Dirty = m.state.LogTimeMs+int64(x.LeaseMs), true
		m.touchLane(g, r, l)
		return SettleOutcome{Code: OK}, nil
	}
	h := &l.Heads[l.LeasePriority]
	out, err := m.settleLane(&Settle{Group: x.Group, Repo: x.Repo, Token: x.Token, Kind: SettleExpire, Failed: x.Received, Unstarted: x.Unstarted})
	if out.Ended {
		h.NotBeforeMs = min(h.NotBeforeMs, m.state.LogTimeMs)
	}
	return out, err
}

// restartLease stores that the lease has its whole length again, if the lane says anything about its time.
func (m *Machine) restartLease(g *state.Group, r *state.Repo, l *state.Lane) {
	if l.RenewedMs == 0 && l.LeaseLeftMs == 0 {
		return
	}
	if l.RenewedMs != 0 {
		l.RenewedMs = m.state.LogTimeMs
	}
	l.LeaseLeftMs, l.Dirty = 0, true
	m.touchLane(g, r, l)
}

// retriesForEver reports whether the group's attempts are unlimited. Such a group need not find out which packet of a
// lease is at fault. So it delivers a failed packet together with the following ones, and an expiry counts for them all.
func (m *Machine) retriesForEver(g *state.Group) bool {
	return g.Cfg.MaxAttempts == 0 && !m.state.Replays(legacy.LimitedAttempts)
}

package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// A tenant's limits are not lent, because there may be a million tenants. Each partition only keeps a tally of the
// leases that it has granted to the tenant. Before a grant, the leader adds up the tallies of all partitions (ADR 0061).

const (
	// tallyCheck is the sequence in the key of an expiry check that covers a tally.
	tallyCheck = Seq(math.MaxUint64)
	// tallyCheckMs is the shortest time between two such checks.
	tallyCheckMs = minute
)

// Expiry is an element of Use.Expiries.
type Expiry = record.Expiry

// tally is a loaded record.Tally. Its name is empty if no tally counts the lease.
type tally struct {
	record.Tally
	group  GroupID
	name   string
	stored bool
}

func (m *Machine) loadTally(group GroupID, name string) (t tally, err error) {
	t.group, t.name = group, name
	t.stored, err = m.state.GetRecord(m.state.Keys.Tally(group, name), t.Decode)
	return t, err
}

// tenantTally loads a tenant's tally. The tenant may be empty.
func (m *Machine) tenantTally(g *state.Group, tenant string) (tally, error) {
	if tenant == "" {
		return tally{}, nil
	}
	return m.loadTally(g.Cfg.ID, g.TallyName(tenant))
}

// tallyToCharge returns the tally that counts a new lease, and the limits that apply to it. Only a tenant with a limit, a hold or a pause is counted.
func (m *Machine) tallyToCharge(g *state.Group, tenant string) (t tally, limits LimitSet, err error) {
	if limits = g.Cfg.LimitsOf(tenant); limits == (LimitSet{}) && !m.hasTenantHolds(g) {
		return tally{}, limits, nil
	}
	if t, err = m.tenantTally(g, tenant); limits == (LimitSet{}) && !t.Applies(m.state.LogTimeMs) {
		return tally{}, limits, err
	}
	return t, t.Narrow(limits, m.state.LogTimeMs), err
}

func (m *Machine) storeTally(t *tally) {
	if t.name == "" {
		return
	}
	if !t.stored {
		m.eff.set(m.state.Keys.Expiry(m.nextTallyCheckMs(t), t.group, t.name, tallyCheck), nil)
	}
	m.vbuf, t.stored = t.Append(m.vbuf[:0]), true
	m.eff.set(m.state.Keys.Tally(t.group, t.name), m.vbuf)
}

func (m *Machine) nextTallyCheckMs(t *tally) int64 {
	if t.Paused {
		return m.state.LogTimeMs + record.Day
	}
	return max(t.EmptyAtMs(), m.state.LogTimeMs+tallyCheckMs)
}

// expireTally deletes a tally that counts nothing. Otherwise it returns the time of the next check.
func (m *Machine) expireTally(group GroupID, name string) (againMs int64, err error) {
	t, err := m.loadTally(group, name)
	if err != nil || !t.stored {
		return 0, err
	}
	deleted := group != 0 && m.state.Group(group) == nil
	if !deleted && (t.Leases > 0 || t.Paused || t.EmptyAtMs() > m.state.LogTimeMs) {
		return m.nextTallyCheckMs(&t), nil
	}
	m.eff.delete(m.state.Keys.Tally(group, name))
	return 0, nil
}

// admitsPacket reports whether this partition's tally alone leaves room for one more packet.
func (t *tally) admitsPacket(limits *LimitSet, cost uint64, nowMs int64) bool {
	for r, used := range t.Use(limits, nowMs).Used {
		if most := limits[r].Most; most != 0 && used+Resource(r).Need(cost) > most {
			return false
		}
	}
	return !t.Stops(nowMs)
}

package repository

import (
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// A charge belongs to its lease, because only the lease's partition can refund, correct or renew it. So the upper child gets what a
// refund of all its open leases would take from the parent's windows. The lower child keeps the rest, which includes the charges of all
// ended leases.

// leaseCharges says how many of the upper child's open leases have each charge.
type leaseCharges map[record.Charge]uint64

// add counts a lease with the factor `added` or `removed`. It returns the map, which is nil if no lease is left.
func (list leaseCharges) add(c *record.Charge, factor uint64) leaseCharges {
	if list == nil {
		list = leaseCharges{}
	}
	if list[*c] += factor; list[*c] == 0 {
		delete(list, *c)
	}
	if len(list) == 0 {
		return nil
	}
	return list
}

func (h *Halves) countLease(id GroupID, repo []byte, l *record.Lane, factor uint64) {
	g := h.upper.group(id)
	if l.Token != 0 {
		g.leases += factor
	}
	if l.Charge == nil {
		return
	}
	if g.charges = g.charges.add(l.Charge, factor); l.Charge.Tenant == "" {
		return
	}
	key := string(h.keys.Tally(id, namespace.Of(repo).Qualify(l.Charge.Tenant)))
	if h.upper.tallies[key] = h.upper.tallies[key].add(l.Charge, factor); h.upper.tallies[key] == nil {
		delete(h.upper.tallies, key)
	}
	h.staleTallies[key] = true // the parent's tally is unchanged if a lease has ended in one child and another has begun in the other
}

// readConfig follows the parent's settings, because its feature level may rise between two rounds.
func (h *Halves) readConfig(parent Reader) error {
	had := h.splitsEvenly()
	_, err := lookUp(parent, h.keys.Meta(record.MetaConfig), h.cfg.Decode)
	if h.splitsEvenly() != had {
		for key := range h.upper.tallies {
			h.staleTallies[key] = true
		}
	}
	return err
}

// refundLeases refunds n leases with the same charge. The order of such refunds does not affect the result.
func refundLeases(meters record.Meters, c *record.Charge, n uint64) {
	if invariant.Broken(invariant.ChargeStays) {
		return
	}
	meters.Refund(ResourcePackets, c.AtMs, n*c.Packets)
	meters.Refund(ResourceCost, c.AtMs, n*c.Cost)
}

// divideAccount turns two copies of a group's account into those of the children.
func (h *Halves) divideAccount(cfg *GroupConfig, lower, upper *record.Account) {
	for r := range lower.Windows {
		lower.Windows[r] = slices.Clone(lower.Windows[r])
	}
	counted, trials := h.upper.group(cfg.ID), uint64(0)
	for c, n := range counted.charges {
		if c.HoldEpoch != 0 && c.HoldEpoch == lower.Loan.Hold.Epoch {
			trials += n
		}
		if h.splitsEvenly() {
			refundLeases(lower.AppendMeters(nil, cfg, c.Windows), &c, n)
		}
	}
	upper.Leases, upper.Trials = takeUpTo(&lower.Leases, counted.leases), takeUpTo(&lower.Trials, trials)
	for r := range upper.Windows {
		upper.Windows[r] = upper.Windows[r].Minus(lower.Windows[r])
	}
}

func (h *Halves) divideTally(key, value []byte) (halfValues, error) {
	var lower, upper record.Tally
	if err := lower.Decode(value); err != nil {
		return halfValues{}, state.CorruptIf(key, err)
	}
	upper.Restraint = lower.Restraint
	charges, leases := h.upper.tallies[string(key)], uint64(0)
	if h.splitsEvenly() && charges != nil {
		for _, m := range lower.Meters {
			upper.Meters = append(upper.Meters, record.Meter{Kind: m.Kind, Period: m.Period, Window: new(slices.Clone(*m.Window))})
		}
	}
	for c, n := range charges {
		leases += n
		if h.splitsEvenly() {
			refundLeases(lower.Meters, &c, n)
		}
	}
	upper.Leases = takeUpTo(&lower.Leases, leases)
	for i, m := range upper.Meters {
		*m.Window = m.Minus(*lower.Meters[i].Window)
	}
	return halfValues{lower.Append(nil), upper.Append(nil)}, nil
}

package repository

import (
	"math"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// A shared limit has no record in the partitions. Each of its groups has a copy in its settings, and borrows it
// together with its own limits. All these groups have the same home, which adds up their loans (ADR 0061).

// leavePool ends the loans that this partition has made to a group, before the group is deleted or moves to another
// home. What the group had borrowed of a shared limit still counts for one period, because it may have been used.
func (m *Machine) leavePool(g *state.Group) error {
	home, err := m.Home(g.Cfg.ID, m.state.LogTimeMs)
	if err != nil {
		return err
	}
	if shared := g.Cfg.Shared; shared != nil && home.Lent != (Amount{}) {
		t, err := m.loadTally(0, state.FormerTallyName(shared.ID))
		if err != nil {
			return err
		}
		t.Follow(&shared.Limits)
		meters := t.Meters // in the order of their positions
		for r, limit := range shared.Limits {
			if Resource(r).HasPeriod() && limit.Most != 0 {
				meters[0].Charge(limit.Period, m.state.LogTimeMs, home.Lent[SetResources+r])
				meters = meters[1:]
			}
		}
		m.storeTally(&t)
	}
	prefix := m.state.Keys.GroupPrefix(record.TableBorrower, g.Cfg.ID)
	keys, err := m.state.ListKeys(prefix, storage.PrefixEnd(prefix), math.MaxInt)
	for _, key := range keys {
		m.eff.delete(key)
	}
	return err
}

// followLimits adapts a group's account to its new settings.
func (m *Machine) followLimits(g *state.Group) error {
	// Open the account now. Its loan must record Joins, and another group's settlement may put this group on hold.
	if g.Cfg.Joins != 0 || g.Cfg.Shared != nil {
		if err := m.openAccount(g); err != nil {
			return err
		}
	}
	if g.Account != nil {
		g.Account.Follow(&g.Cfg)
	}
	return nil
}

package repository

import (
	"fmt"
	"strings"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// This file has the commands of TestMixedEntries for limits, superseding, output and unordered packets.

func (x *mixedRun) isCostly() bool { return !x.plain }

func (x *mixedRun) addCostlySettings(c *GroupConfig) {
	c.NewestBy = []string{"", "repo", "kind", "kind", "meta:v", "meta:v"}[x.rng.IntN(6)]
	if c.NewestBy != "" {
		c.DebounceMs, c.DebounceMaxMs, c.StopSuperseded = x.oneOf(0, 0, second, hour), x.oneOf(0, minute), x.rng.IntN(3) == 0
	}
	c.RateLimit, c.RatePeriodMs, c.Budget, c.MaxInFlight = x.oneOf(0, 0, 0, 5), x.oneOf(0, minute), x.oneOf(0, 0, 0, 10), x.oneOf(0, 0, 0, 2)
	if x.rng.IntN(2) == 0 {
		deletingAfter(x.oneOf(0, 20*minute, 3*hour))(c)
		c.MaxAttempts = x.oneOf(0, 1)
	}
	c.FairBy = []string{"", "owner", "meta:v"}[x.rng.IntN(3)]
	known, _ := x.first().GroupByID(c.ID)
	c.Shared, c.Joins = known.Shared, known.Joins
	addLevelTenantsLimits(c, x.rng)
}

const mixedUnorderedIDs = 3

// workOffUnordered publishes an unordered packet, which all groups then settle if they can. Random commands alone
// would hardly ever finish a repository.
func (x *mixedRun) workOffUnordered() {
	id, packetID := namespace.ID(x.rng.IntN(mixedNamespaces)), fmt.Sprint(x.rng.IntN(mixedUnorderedIDs))
	repo := id.Qualify(wire.UnorderedRepo(fmt.Sprint("r", x.rng.IntN(2)), packetID))
	x.do(publishOf(repo, x.packet()))
	for _, g := range x.groups[int(id)*mixedGroups:][:mixedGroups] {
		x.take(g, repo)
	}
}

// anyRepo returns a random repository of a namespace. It rarely picks unordered repositories, so that they have time to expire.
func (x *mixedRun) anyRepo(id namespace.ID) string {
	name := fmt.Sprint("r", x.rng.IntN(2+x.moreRepos))
	if x.isCostly() && x.rng.IntN(5) == 0 {
		name = wire.UnorderedRepo(name, fmt.Sprint(x.rng.IntN(mixedUnorderedIDs)))
	}
	return id.Qualify(name)
}

// costlyCommand returns one of this file's commands, or nil.
func (x *mixedRun) costlyCommand(g GroupID, repo string) func(*EntryBuilder) {
	k := x.rng.IntN(100)
	if k < 6 {
		info, _, _ := x.first().Repo([]byte(repo))
		return cancelInOf(g, repo, info.Head-min(info.Head, Seq(x.rng.IntN(8))))
	}
	if k < 14 {
		a, _ := x.first().Allowance(g, x.now)
		lender, _ := x.first().Lender(g, 0, x.now)
		keep := []Amount{{}, KeepAll, KeepAll}[x.rng.IntN(3)]
		return together(lendOf(Lend{Group: g, Loan: a.Loan, Used: a.Used, Want: amountOf(9, 99)}), borrowOf(Borrow{g, lender.Loan, keep}))
	}
	if k >= 92 {
		expedite := Expedite{Group: g, Repo: []byte(repo), Action: ExpediteAction(x.oneOf(1, 1, 2, 3))}
		return func(e *EntryBuilder) { e.AddExpedite(&expedite) }
	}
	if k >= 22 || len(x.leases) == 0 {
		return nil
	}
	s := x.leases[x.rng.IntN(len(x.leases))]
	if k < 16 {
		return func(e *EntryBuilder) { e.AddRecharge(s.Group, s.Repo, s.Token) }
	}
	return outputOf(OutputWrite{
		Group: s.Group, Repo: s.Repo, Token: s.Token, Seq: max(s.Through, s.Failed), Offset: x.oneOf(0, 0, 1), Data: []byte(strings.Repeat("o", int(x.oneOf(1, 5000)))),
	})
}

// addCostlySettlement sometimes adds a cost, a hold or next packets.
func (x *mixedRun) addCostlySettlement(s *Settle) {
	if x.rng.IntN(3) == 0 {
		s.Cost = new(uint32(x.oneOf(0, 2, 20)))
	}
	s.HoldGroup = s.Kind == SettleRetry && x.rng.IntN(8) == 0
	if len(s.Results) > 0 && x.rng.IntN(3) == 0 {
		s.Results[0].Next = []PublishPacket{*x.packet(), *x.packet()}
	}
}

// addProvenance sometimes turns p into a next packet, a mirror's copy, or a packet with a content-derived id.
func (x *mixedRun) addProvenance(p *PublishPacket) {
	place := wire.FormatPlace([]string{"", "eu"}[x.rng.IntN(2)], 1+x.rng.Uint64N(20))
	f := []wire.PacketFields{{}, {}, {Root: place}, {Origin: place}, {IDByContent: true}}[x.rng.IntN(5)]
	p.Raw = wire.AppendPacket(p.Raw, &f)
	p.RawCRC = wire.ContentCRC(p.Raw)
}

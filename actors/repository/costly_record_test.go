package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// costlyRecords returns the golden records that require level 11. g must have no level 11 fields set.
func costlyRecords(g record.Group) []goldenRecord {
	const at = 1_700_000_000_123
	keys := record.Keys{Partition: 0x0102}
	loan := Loan{Lent: Amount{50, 40_000, 4, 2}, Returned: Amount{1, 2, 3, 1}, Hold: Hold{Epoch: at, UntilMs: at + minute, Answers: 5}}
	g.Cfg.Newest = Newest{NewestBy: "meta:branch", DebounceMs: 30 * second, DebounceMaxMs: 5 * minute, StopSuperseded: true}
	g.Cfg.Quota = Quota{RatePeriodMs: minute, Budget: 40_000, BudgetPeriodMs: hour, MaxInFlight: 4}
	g.Account = &record.Account{Loan: loan, Leases: 3, Trials: 1}
	g.Account.Windows[ResourcePackets].Charge(minute, at, 1)
	g.Account.Windows[ResourcePackets].Charge(minute, at+5*second, 2)
	g.Account.Windows[ResourceCost].Charge(hour, at, 1200)
	g.Walk = &record.Walk{Pending: []Mark{{Kind: record.MarkCompare, Index: 77}}, At: "acme/api", Priority: PriorityNormal, SkippedUntilMs: at, Compared: 300}
	l := record.Lane{Cursors: [Priorities]Seq{4, 5, 6}, LaneExtras: record.LaneExtras{
		Gaps: [Priorities]uint32{PriorityNormal: 2}, GapFloors: [Priorities]Seq{PriorityNormal: 9}, Valued: 3, OutputThrough: 6, Charge: &record.Charge{AtMs: at, Packets: 1, Cost: 1200, HoldEpoch: 7},
	}}
	span := state.KindSpan{Repo: "acme/api", Priority: PriorityNormal, Low: 5, High: 9}
	span.AddValue(7, state.Comparison{By: "meta:branch"}, wire.AppendPacket(nil, &wire.PacketFields{RepoID: "acme/api", Metadata: map[string]string{"branch": "main"}}))
	v := record.Valued{Priority: PriorityLow, Seq: 300, Hash: span.Values[0].Hash, Replaces: 4, Oldest: 7, SinceMs: at}
	repo, keep := []byte("acme/api"), KeepAll
	copy(keep[:], []uint64{1, 2, 3, 4})
	return []goldenRecord{
		{"value/group-costly", g.Append(nil)},
		{"value/lane-extras", l.Append(nil)},
		{"value/gap", (&record.Gap{First: 300, Last: 400}).Append(nil)},
		{"value/valued", v.Append(nil)},
		{"value/newest", v.AppendPlace(nil)},
		{"value/oldest-metadata", span.Values[0].Metadata},
		{"value/superseded", (&record.Outcome{Flags: record.ResultSkipped, UntilMs: at, Skipped: byte(state.SkippedBySuccessor), Successor: 300}).Append(nil)},
		{"value/borrower", (&record.Borrower{Loan: loan, Used: Amount{ResourceCost: 50_000}, UsedMs: at}).Append(nil)},
		{"value/output", (&record.Output{Run: 500, Attempt: 2, Size: MaxOutputBytes, Truncated: true, TTLMs: hour, UntilMs: at}).Append(nil)},
		{"key/gap", state.CloneKey(keys.Gap(3, "acme/api", PriorityNormal, 400))},
		{"key/valued", state.CloneKey(keys.Valued(3, "acme/api", PriorityLow, 300))},
		{"key/newest", state.CloneKey(keys.Newest(3, "acme/api", v.Hash))},
		{"key/oldest-metadata", state.CloneKey(keys.OldestMetadata(3, "acme/api", 7))},
		{"key/borrower", state.CloneKey(keys.Borrower(3, 5))},
		{"key/output", state.CloneKey(keys.Output(3, "acme/api", 7))},
		{"key/output-page", state.CloneKey(keys.OutputPage(3, "acme/api", 7, 2))},
		{"key/expiry", state.CloneKey(keys.Expiry(at, 3, "acme/api", 7))},
		{"entry/grant-costed", entry(1, func(e *EntryBuilder) {
			e.AddGrant(&Grant{Group: 3, Repo: repo, Session: []byte("ci-7"), MaxPackets: 32, MaxBytes: 1 << 20, LeaseMs: 30000, InTurn: true, Cost: 1200, CostOf: 7})
		})},
		{"entry/settle-costed", entry(1, settleOf(Settle{
			Group: 3, Repo: repo, Token: 500, Through: 5, Kind: SettleRetry, Failed: 7, RetryAfterMs: minute, Cost: new(uint32(900)), HoldGroup: true, Results: []SettleResult{nextOf(5, "x")},
		}))},
		{"entry/loans", entry(1, together(
			lendOf(Lend{Group: 3, Partition: 5, Loan: loan, Used: Amount{1, 2, 3, 4}, Want: Amount{5, 6, 7, 8}}),
			borrowOf(Borrow{3, loan, keep}),
			func(e *EntryBuilder) { e.AddRecharge(3, repo, 500) }))},
		{"entry/output", entry(1, outputOf(OutputWrite{Group: 3, Repo: repo, Token: 500, Seq: 7, Offset: 300, Data: []byte("text"), Kind: []byte("review"), Tag: 9}))},
		{"entry/cancel-in-group", entry(1, cancelInOf(3, "acme/api", 7))},
		{"entry/compare", entry(1, walkOf(&WalkStep{Group: 3, Limit: 100, Comparison: state.Comparison{Index: 77, By: "meta:branch"}, Kinds: state.KindFindings{span}}))},
	}
}

func TestCostlyGroupAndLaneRoundTrip(t *testing.T) {
	list := costlyRecords(record.Group{Cfg: DefaultGroupConfig("ci")})
	var g record.Group
	var l record.Lane
	testkit.Equal(t, "errors", answer(g.Decode(list[0].bytes), l.Decode(list[1].bytes)), answer(nil, nil))
	testkit.Equal(t, "bytes", answer(g.Append(nil), l.Append(nil)), answer(list[0].bytes, list[1].bytes))
}

// costlyLog builds a log that uses every command and table that level 11 added.
func costlyLog(t testing.TB) *testCluster {
	c, unordered := newCluster(t), wire.UnorderedRepo("r", "id")
	c.do(together(settings(nil, nil, nil), keepFor(1, hour)))
	c.push("", "a", "b", "a")
	c.changeGroup(1, func(g *GroupConfig) { g.NewestBy, g.DebounceMs, g.Budget = "kind", 1, 100 })
	c.walkAll(2)
	c.do(publishOf(unordered, packetOfKind("id", "a")))
	c.now++
	c.borrowAll(1)
	for _, repo := range []string{unordered, "r"} {
		c.grantAtCost(repo, 5)
		c.write(repo, 0, "some ")
		c.write(repo, 5, "output")
		c.do(func(e *EntryBuilder) { e.AddRecharge(1, []byte(repo), c.lane(1, repo).Token) })
		c.settleLease(repo, Settle{Cost: new(uint32(3)), Results: []SettleResult{{Seq: 1, Result: leftWith(1, "result").Result}}})
		c.take(2, repo)
	}
	c.grantAtCost("r", 5)
	c.write("r", 0, "failing")
	c.push("b", "c", "a", "c")
	c.settleLease("r", Settle{Kind: SettleRetry, HoldGroup: true})
	c.do(cancelInOf(1, "r", 7))
	c.erase("r", 5, "")
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	c.now += minute
	c.borrowAll(1)
	c.grantAtCost("r", 101)
	c.grantAtCost(unordered, 1)
	c.settleLease(unordered, Settle{})
	c.grantAtCost("r", 1)
	c.write("r", 0, "last")
	c.settleLease("r", Settle{Results: []SettleResult{nextOf(c.lane(1, "r").Last, "next")}})
	c.maintainFor(4*hour, hour)
	testkit.Equal(t, "forgotten", c.first().Forgotten(), 1)
	c.do(together(dropOf(1), removeOf(99)))
	return c
}

func TestFailedReadsAndDamageAreReportedWithExactLimits(t *testing.T) {
	checkFaultsAreReported(t, costlyLog(t).log)
}

// checkFaultsAreReported fails each read and damages each record, for each entry of a log and for some queries after it.
func checkFaultsAreReported(t *testing.T, log [][]byte) {
	rep, repo := newReplica(t, Options{}), []byte("r")
	last := func(results ...any) error { err, _ := results[len(results)-1].(error); return err }
	for i, data := range log {
		index := uint64(i + 1)
		for name, call := range map[string]func(*Machine, *Effects) error{
			"Apply":       func(m *Machine, eff *Effects) error { return m.Apply(index, 1, data, eff) },
			"Lender":      func(m *Machine, _ *Effects) error { return last(m.Lender(1, 0, 0)) },
			"TenantUse":   func(m *Machine, _ *Effects) error { return last(m.TenantUse(1, "r", 0)) },
			"NextToGrant": func(m *Machine, _ *Effects) error { return last(m.NextToGrant(1, repo, false, 0)) },
			"OpenGrant":   func(m *Machine, _ *Effects) error { return last(m.OpenGrant(1, repo, &GrantResult{})) },
			"Output":      func(m *Machine, _ *Effects) error { return last(m.Output(1, repo, 1, 0, 0, 99, 0)) },
			"Count":       func(m *Machine, _ *Effects) error { return last(counted(m, 1, repo)) },
			"PlanWalk":    func(m *Machine, _ *Effects) error { return last(m.PlanWalk(0, 9)) },
		} {
			what := fmt.Sprint(name, " at entry ", index)
			failEachRead(t, what, rep, func(m *Machine) error { return call(m, &Effects{}) })
			var unused []byte // tables in which damage may go unnoticed, because the entry may only list or overwrite their records
			if name == "Apply" || name == "PlanWalk" {
				unused = []byte{
					record.TableRepo, record.TableRun, record.TableLane, record.TableDead, record.TableResult, record.TableLease, record.TableGap, record.TableNewest, record.TableBorrower,
				}
			}
			damageEachRecord(t, what, rep, unused, call)
		}
		rep.apply(index, data)
	}
}

// FuzzCostlyCommands applies arbitrary commands after a prefix of costlyLog. The Machine must not panic.
func FuzzCostlyCommands(f *testing.F) { fuzzAfterLog(f, costlyLog(f).log) }

func fuzzAfterLog(f *testing.F, log [][]byte) {
	for i, data := range log {
		f.Add(uint8(i), data[envelope.Size:])
	}
	f.Fuzz(func(t *testing.T, entries uint8, body []byte) {
		r := newReplica(t, Options{})
		for i, data := range log[:min(int(entries), len(log))] {
			r.apply(uint64(i+1), data)
		}
		r.eff.Reset()
		if r.m.Apply(r.m.Applied()+1, 1, entry(r.m.LogTime()+1, func(e *EntryBuilder) { e.b = append(e.b, body...) }), &r.eff) == nil {
			r.state.write(&r.eff)
			r.restart()
		}
	})
}

package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

func TestOnlyTheNewestIsDelivered(t *testing.T) {
	values := []string{"a", "b", "", "a", "", "c", "a", "b"}
	byValue := []string{"3", "5", "6", "7 for 2 from 1", "8 for 1 from 2"}
	for by, want := range map[string][]string{"repo": {"8 for 7 from 1"}, "kind": byValue, "meta:v": byValue, "meta:other": {"1", "2", "3", "4", "5", "6", "7", "8"}} {
		for _, each := range []int{1, 2, 8} {
			c := newCostlyCluster(t, newestBy(by), nil)
			superseded := 0
			for i := 0; i < len(values); i += each {
				for _, x := range c.push(values[i : i+each]...).Superseded {
					superseded += x.Count
				}
			}
			what := fmt.Sprint(by, " in entries of ", each)
			testkit.Equal(t, what+": counts", answer(c.unsettled(1), superseded), answer(uint64(len(want)), 8-len(want)))
			testkit.Equal(t, what, c.deliver(1), want)
			testkit.Equal(t, what+": the other group, dead letters", answer(len(c.deliver(2)), c.first().DeadLetterTotal()), answer(8, uint64(0)))
			testkit.Equal(t, what+": records", c.records(record.TableRun, record.TableGap, record.TableNewest), []int{0, 0, 0})
		}
	}
}

func TestSupersededPacketNamesItsSuccessorAndWakesCallers(t *testing.T) {
	c := newCostlyCluster(t, newestBy("kind"), nil)
	c.push("", "a")
	c.push("a")
	woken := false
	c.replicas[0].eff.EachLaneChange(func(key []byte, _ [Priorities]Seq, dead bool) {
		woken = woken || dead && string(key) == string(c.first().DeadKey(1, []byte("r"), 2))
	})
	c.push("a")
	testkit.Equal(t, "successors, woken", answer(c.successorOf(1, 2), c.successorOf(1, 3), c.successorOf(1, 4), c.successorOf(2, 2), woken), answer(Seq(3), Seq(4), Seq(0), Seq(0), true))
}

func TestSupersededPacketIsDeletedOnceNoGroupNeedsIt(t *testing.T) {
	c := newCostlyCluster(t, newestBy("kind"), nil)
	c.push("", "a", "a", "a")
	testkit.Equal(t, "with a group that lags", c.retainedSeqs("r"), []Seq{1, 2, 3, 4})
	c.deliver(2)
	testkit.Equal(t, "after that group", c.retainedSeqs("r"), []Seq{1, 4})
	c.do(dropOf(2))
	c.removeAll(9)
	c.push("a")
	testkit.Equal(t, "alone, and gaps", answer(c.retainedSeqs("r"), c.records(record.TableGap)), answer([]Seq{1, 5}, []int{1}))
}

func TestPacketInFlightIsSupersededOnlyIfItFails(t *testing.T) {
	for kind, want := range map[SettleKind]string{SettleDone: "3 for 1 from 2", SettleRetry: "3 for 2 from 1", SettleExpire: "3 for 2 from 1", SettleRelease: "3 for 2 from 1"} {
		c := newCostlyCluster(t, newestBy("repo"))
		c.push("a")
		s := Settle{Group: 1, Repo: []byte("r"), Token: c.mustGrant(1, "r", 1).Token, Kind: kind}
		testkit.Equal(t, "revoked", len(c.push("a", "a").Revoked), 0)
		if kind == SettleDone {
			s.Through = 1
		} else if kind.IsFailure() {
			s.Failed = 1
		}
		testkit.Equal(t, fmt.Sprint(kind), answer(c.settle(s).Code, c.unsettled(1), c.deliver(1)), answer(OK, uint64(1), []string{want}))
	}
}

// A lease can grow once NewestBy is turned off, and a successor may still wait then.
func TestSuccessorThatJoinsALeaseReportsWhatItSuperseded(t *testing.T) {
	c := newClusterAt(t, feature.Newest, newestBy("kind"))
	c.push("a", "b", "b")
	c.changeGroup(1, newestBy(""))
	grow := Grant{Group: 1, Repo: []byte("r"), MaxPackets: 9, MaxBytes: 1 << 20, Grows: c.mustGrant(1, "r", 1).Token, After: 1}
	x := c.do(func(e *EntryBuilder) { e.AddGrant(&grow) }).Grants[0]
	testkit.Equal(t, "token, packet", answer(x.Token, describeGranted(&x.Packets[0])), answer(grow.Grows, "3 for 1 from 2"))
}

func TestStopSupersededRevokesTheLease(t *testing.T) {
	c := newCostlyCluster(t, func(g *GroupConfig) { g.NewestBy, g.StopSuperseded = "kind", true })
	c.push("a", "b")
	token := c.mustGrant(1, "r", 2).Token
	testkit.Equal(t, "revoked", c.push("b").Revoked, []Revocation{{1, "r", token, "w", RevokedBySuccessor, 2}})
	testkit.Equal(t, "a late settlement", c.settle(Settle{Group: 1, Repo: []byte("r"), Token: token, Through: 2}).Code, Stale)
	x := c.mustGrant(1, "r", 9)
	var open GrantResult
	testkit.Must(c.first().OpenGrant(1, []byte("r"), &open))
	testkit.Equal(t, "attempt, packets", answer(x.Attempt, len(x.Packets), describeGranted(&open.Packets[1])), answer(uint32(1), 2, "3 for 1 from 2"))
}

// Packet 1 is leased when a high-priority packet with its value arrives. A cancel then revokes the lease. Packet 1 must be superseded now,
// or it would be delivered after the newer packet.
func TestOutdatedPacketOfARevokedLeaseIsSuperseded(t *testing.T) {
	c := newCostlyCluster(t, newestBy("kind"))
	c.push("a", "b")
	c.mustGrant(1, "r", 2)
	urgent := valued("a", "", "")
	urgent.Priority = PriorityHigh
	c.do(publishOf("r", urgent))
	c.cancel("r", 2, "")
	testkit.Equal(t, "delivered", c.deliver(1), []string{"3 for 1 from 1"})
}

func TestPacketWhoseSuccessorWasCancelledIsComparedAgain(t *testing.T) {
	c := newCostlyCluster(t, newestBy("repo"))
	c.push("a")
	c.mustGrant(1, "r", 1)
	c.push("a")
	c.cancel("r", 2, "")
	c.release(1, "r")
	c.push("a")
	testkit.Equal(t, "delivered", c.deliver(1), []string{"3 for 1 from 1"})
}

func debounced(g *GroupConfig) {
	g.NewestBy, g.DebounceMs, g.DebounceMaxMs = "kind", 30*second, 70*second
}

func TestDebounce(t *testing.T) {
	c := newCostlyCluster(t, debounced)
	start := c.now
	for _, want := range []int64{30, 55, 70} {
		c.push("a")
		x, detail := c.grant(1, "r", 1), testkit.Must(c.first().LaneDetail(1, []byte("r"), c.now))
		at := start + want*second
		testkit.Equal(t, "ready", answer(x.Code, x.ReadyMs, detail.ReadyMs, detail.Next.DebounceMs, len(c.runnable(1))), answer(NotReady, at, at, at, 0))
		c.now += 25 * second
	}
	c.push("", "b", "")
	testkit.Equal(t, "up to the next debounced packet", c.deliver(1), []string{"3 for 2 from 1", "4"})
	c.now += 30 * second
	testkit.Equal(t, "the others", c.deliver(1), []string{"5", "6"})
}

func TestChangedDebounceMovesLanes(t *testing.T) {
	c := newCostlyCluster(t, debounced)
	c.push("a")
	for _, ms := range []uint64{0, hour} {
		c.changeGroup(1, func(g *GroupConfig) { g.DebounceMs = ms })
		testkit.Equal(t, "backfills", c.first().PendingBackfills(), []GroupID{1})
		c.do(backfillOf(1, 9))
		testkit.Equal(t, "the lane is ready", len(c.runnable(1)) == 1, ms == 0)
	}
}

func TestEraseRemovesTheOldestMetadata(t *testing.T) {
	c := newCostlyCluster(t, newestBy("repo"))
	c.do(publishOf("r", valued("", "secret", "1")))
	c.push("a")
	c.erase("r", 1, "")
	testkit.Equal(t, "tables, delivered", answer(c.tablesWith("secret"), c.deliver(1)), answer([]byte(nil), []string{"2 for 1 from "}))
}

func TestCancelInOneGroup(t *testing.T) {
	for _, filter := range []Filter{{}, ofKinds("a")} {
		c := newCostlyCluster(t, func(g *GroupConfig) { g.Filter = filter }, nil)
		c.push("a", "a", "a", "a", "a")
		c.mustGrant(1, "r", 2)
		for _, x := range []struct {
			seq    Seq
			leased int
		}{{4, 0}, {2, 1}, {1, 0}, {4, 0}} {
			out := c.do(cancelInOf(1, "r", x.seq)).Withdrawn[0]
			testkit.Equal(t, "outcome", answer(out.Cancelled, out.Groups, len(out.Leased)), answer(true, []string{"g1"}, x.leased))
			testkit.Equal(t, "states", answer(c.outcome(1, x.seq), c.outcome(2, x.seq)), answer("cancelled cancelled", "waiting"))
		}
		testkit.Equal(t, "delivered", answer(c.take(2, "r"), c.retainedSeqs("r"), c.take(1, "r")), answer([]Seq{1, 2, 3, 4, 5}, []Seq{3, 5}, []Seq{3, 5}))
		testkit.Equal(t, "too late", c.do(cancelInOf(1, "r", 3)).Withdrawn[0].Cancelled, false)
	}
}

func TestCancelInOneGroupEndsABlockAndARedrivenPacket(t *testing.T) {
	for _, policy := range []OrderPolicy{OrderBlock, OrderSkip} {
		c := newCostlyCluster(t, withPolicy(policy))
		c.push("a", "a")
		if c.fail(1, "r"); policy == OrderSkip {
			c.redriveAll(1)
		}
		c.do(cancelInOf(1, "r", 1))
		testkit.Equal(t, "state, dead letters, delivered", answer(c.outcome(1, 1), c.deadSeqs(1), c.take(1, "r")), answer("cancelled cancelled", []Seq(nil), []Seq{2}))
	}
}

func TestSupersedingBehindAStuckHeadDoesNotGrow(t *testing.T) {
	for name, x := range map[string]struct {
		others []func(*GroupConfig)
		values int
	}{"alone": {nil, 1}, "many values": {nil, 20}, "beside a group that lags": {[]func(*GroupConfig){nil}, 20}} {
		t.Run(name, func(t *testing.T) {
			m := newMeter(t, entryShape{}, settings(nil, append([]func(*GroupConfig){debounced}, x.others...)...))
			m.do(publishOf("r", valued("", "", ""), valued("", "", "")))
			m.take(1, "r", SettleDone)
			m.do(publishOf("r", valued("", "", ""), valued("", "", "")))
			stuck := m.do(grantOf(1, "r", 1)).Grants[0]
			m.do(settleOf(Settle{Group: 1, Repo: []byte("r"), Token: stuck.Token, Kind: SettleRetry, Failed: 3, RetryAfterMs: day}))
			n := 0
			push := func(entries, each int) applyCost {
				m.reset()
				for i := range entries {
					list := make([]*PublishPacket, each)
					for k := range list {
						n++
						list[k] = valued(fmt.Sprint(n%x.values), "", "")
					}
					if m.do(publishOf("r", list...)); len(x.others) > 0 && each == 1 && i%2 == 0 {
						m.take(2, "r", SettleDone)
					}
				}
				return m.total
			}
			push(100, 1)
			first := push(100, 1)
			push(2000, 50)
			last := push(100, 1)
			if last.reads > 2*first.reads || last.ops > 2*first.ops {
				t.Errorf("100 packets cost %+v at first, and %+v after 100,000", first, last)
			}
			waiting, _ := m.depthOf(1)
			testkit.Equal(t, "waiting", waiting[PriorityNormal], uint64(2+x.values))
		})
	}
}

package repository

import (
	"fmt"
	"slices"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// pushFrom publishes a packet with the value "a" for each argument. An argument that starts with @ sets the packet's origin; others set its root.
func (c *testCluster) pushFrom(places ...string) {
	for _, place := range places {
		f := wire.PacketFields{RepoID: "r", Kind: "a", Root: place}
		if place != "" && place[0] == '@' {
			f.Origin, f.Root = place[1:], ""
		}
		c.do(publishOf("r", packet(string(wire.AppendPacket(nil, &f)))))
	}
}

func TestPacketIsAsOldAsItsRoot(t *testing.T) {
	for name, x := range map[string]struct {
		places []string
		want   []Seq
	}{
		"the step of an old push":          {[]string{"", "", "/1"}, []Seq{2}},
		"steps of the newest push":         {[]string{"", "/1", "/1"}, []Seq{1, 2, 3}},
		"a push after several steps":       {[]string{"", "/1", "/1", ""}, []Seq{4}},
		"steps out of order":               {[]string{"eu/7", "eu/9", "eu/9", "eu/8"}, []Seq{2, 3}},
		"an import":                        {[]string{"", wire.UnknownRoot}, []Seq{1, 2}},
		"an old step behind an import":     {[]string{"", "", wire.UnknownRoot, "/1"}, []Seq{2, 3}},
		"copies that overtook each other":  {[]string{"@eu/1", "@eu/3", "@eu/2"}, []Seq{2}},
		"a late copy from another cluster": {[]string{"", "@eu/9"}, []Seq{1, 2}},
		"a root in the future":             {[]string{"/99", ""}, []Seq{2}},
	} {
		c := newCombinedCluster(t, newestBy("kind"), nil)
		c.pushFrom(x.places...)
		c.changeGroup(2, newestBy("kind"))
		c.walkAll(2)
		testkit.Equal(t, name+": on arrival, and in a comparison", answer(c.take(1, "r"), c.take(2, "r")), answer(x.want, x.want))
		testkit.Equal(t, name+": records", c.records(record.TableNewest), []int{0})
	}
}

func TestComparisonSupersedesAStepThatArrivedDuringASeek(t *testing.T) {
	c := newCombinedCluster(t, newestBy("kind"))
	c.do(keepFor(1, day))
	c.pushFrom("", "")
	c.take(1, "r")
	c.do(markOf(Mark{Group: 1, Request: 1, Kind: MarkSeek}))
	c.pushFrom("/1")
	c.walkAll(9)
	testkit.Equal(t, "count, delivered", answer(c.unsettled(1), c.deliver(1)), answer(uint64(1), []string{"2 for 2 from "}))
}

func TestOldStepDoesNotStopTheNewestPush(t *testing.T) {
	c := newCombinedCluster(t, func(g *GroupConfig) { g.NewestBy, g.StopSuperseded = "kind", true })
	c.pushFrom("", "")
	token := c.mustGrant(1, "r", 1).Token
	c.pushFrom("/1")
	testkit.Equal(t, "token, successor", answer(c.lane(1, "r").Token, c.successorOf(1, 3)), answer(token, Seq(2)))
}

func TestPushSupersedesTheStepsAroundACancelledOne(t *testing.T) {
	for seq := range Seq(3) {
		c := newCombinedCluster(t, newestBy("kind"))
		c.pushFrom("", "/1", "/1")
		c.cancel("r", seq+1, "")
		c.pushFrom("")
		testkit.Equal(t, "delivered", c.take(1, "r"), []Seq{4})
	}
}

func TestOutdatedPacketMakesNoDeadLetter(t *testing.T) {
	for _, policy := range []OrderPolicy{OrderSkip, OrderBlock, OrderPark} {
		for kind, failed := range map[SettleKind]Seq{SettleRetry: 1, SettleDead: 1, SettleExpire: 0} {
			c := newCombinedCluster(t, func(g *GroupConfig) { g.NewestBy, g.OrderPolicy, g.MaxAttempts = "kind", policy, 1 })
			c.push("a")
			token := c.mustGrant(1, "r", 1).Token
			c.push("a")
			out := c.settle(Settle{Group: 1, Repo: []byte("r"), Token: token, Kind: kind, Failed: failed})
			testkit.Equal(t, fmt.Sprint(policy, kind), answer(out.Dead, c.deadSeqs(1), c.deliver(1)), answer(false, []Seq(nil), []string{"2 for 1 from 1"}))
		}
	}
}

func blockingNewest(g *GroupConfig) { g.NewestBy, g.OrderPolicy = "kind", OrderBlock }

func TestNewerPushEndsABlock(t *testing.T) {
	c := newCombinedCluster(t, blockingNewest)
	c.push("a")
	c.fail(1, "r")
	c.push("b")
	testkit.Equal(t, "after another value", c.grant(1, "r", 1).Code, Halted)
	c.push("a")
	testkit.Equal(t, "delivered, dead letters", answer(c.deliver(1), c.deadSeqs(1)), answer([]string{"2", "3 for 1 from 1"}, []Seq{1}))
}

func TestUpgradeEndsTheBlockOfAnOutdatedPacket(t *testing.T) {
	c := newClusterAt(t, under(legacy.FailedStay), blockingNewest)
	c.push("a")
	c.fail(1, "r")
	c.push("a")
	c.setLevel(feature.Newest)
	c.walkAll(9)
	testkit.Equal(t, "delivered", c.deliver(1), []string{"2 for 1 from 1"})
}

func TestRedrivenPushThatFailsAgainStopsNoNewerOne(t *testing.T) {
	for _, policy := range []OrderPolicy{OrderBlock, OrderPark} {
		c := newCombinedCluster(t, newestBy("kind"))
		c.push("a")
		c.fail(1, "r")
		c.changeGroup(1, withPolicy(policy))
		c.redriveAll(1)
		c.push("a")
		c.fail(1, "r")
		testkit.Equal(t, fmt.Sprint(policy), answer(c.deadSeqs(1), c.deliver(1)), answer([]Seq{2}, []string{"3"}))
	}
}

func TestSteadyPushesRunBesideOtherBranches(t *testing.T) {
	c := newCombinedCluster(t, func(g *GroupConfig) { g.NewestBy, g.DebounceMs, g.DebounceMaxMs = "kind", 2*second, 4*second })
	var mainRan []int
	for at := range 15 {
		seq := c.push(fmt.Sprint("branch ", at), "main").Publish[1].Seq
		if slices.Contains(c.take(1, "r"), seq) {
			mainRan = append(mainRan, at)
		}
		c.now += second
	}
	testkit.Equal(t, "the seconds at which main ran", mainRan, []int{4, 9, 14})
}

func TestDebounceEndsBeforeTheTimeToLive(t *testing.T) {
	for _, x := range []struct{ group, packet uint64 }{{20 * second, 0}, {0, 20 * second}} {
		c := newCombinedCluster(t, func(g *GroupConfig) { debounced(g); g.TimeToLiveMs = x.group })
		p := valued("a", "", "")
		p.TTLMs = x.packet
		c.do(publishOf("r", p))
		testkit.Equal(t, "ready after", c.grant(1, "r", 1).ReadyMs-c.now, 10*second)
	}
}

func TestMetadataNameMatchesInAnyCase(t *testing.T) {
	c := newCombinedCluster(t, newestBy("meta:Branch"))
	for _, metadata := range []map[string]string{{"branch": "a"}, {"Branch": "b", "branch": "a"}, {"BRANCH": "a"}, {"branch": "A"}} {
		c.do(publishOf("r", packet(string(wire.AppendPacket(nil, &wire.PacketFields{RepoID: "r", Metadata: metadata})))))
	}
	testkit.Equal(t, "delivered", c.take(1, "r"), []Seq{2, 3, 4})
}

func TestChangedSettingKeepsTheCount(t *testing.T) {
	for _, settings := range [][]string{{""}, {"meta:v"}, {"meta:missing"}, {"meta:missing", "kind"}} {
		c := newCombinedCluster(t, newestBy("kind"))
		c.push("a", "a", "b", "b")
		for _, by := range settings {
			c.changeGroup(1, newestBy(by))
			c.walkAll(9)
		}
		testkit.Equal(t, fmt.Sprint(settings), c.deliver(1), []string{"2 for 1 from 1", "4 for 1 from 3"})
	}
}

func TestTurningOnStopEndsAnOutdatedLease(t *testing.T) {
	c := newCombinedCluster(t, newestBy("kind"))
	c.push("a")
	c.mustGrant(1, "r", 1)
	c.push("a")
	c.changeGroup(1, func(g *GroupConfig) { g.StopSuperseded = true })
	c.walkAll(9)
	testkit.Equal(t, "delivered", c.take(1, "r"), []Seq{2})
}

func TestSeekBackRestoresPacketsBehindAWaitingOne(t *testing.T) {
	for _, filter := range []Filter{{}, ofKinds("a", "b", "c")} {
		for _, limit := range []uint32{1, 2, 100} {
			c := newCombinedCluster(t, func(g *GroupConfig) { g.NewestBy, g.Filter = "kind", filter })
			c.do(keepFor(1, day))
			c.push("a", "b", "b", "b", "c")
			c.do(cancelInOf(1, "r", 5))
			c.changeGroup(1, newestBy(""))
			c.do(markOf(Mark{Group: 1, Request: 1, Kind: MarkSeek}))
			testkit.Equal(t, "before the walk", c.outcome(1, 5), "waiting")
			step := c.planWalk(limit)
			c.push("a")
			c.do(walkOf(step))
			c.walkAll(limit)
			testkit.Equal(t, "count, delivered", answer(c.unsettled(1), c.take(1, "r")), answer(uint64(6), []Seq{1, 2, 3, 4, 5, 6}))
		}
	}
}

// One entry grants a lane and then ends that lease. The leader took the lane off its ready list for the grant, so Apply must report it ready.
func TestLaneThatIsReadyAgainInTheEntryOfItsGrantHasAnEvent(t *testing.T) {
	for name, then := range map[string]func(*testCluster) func(*EntryBuilder){
		"stopped": func(*testCluster) func(*EntryBuilder) { return publishOf("r", valued("a", "", "")) },
		"expired": func(c *testCluster) func(*EntryBuilder) {
			c.now += day
			return publishOf("r", valued("b", "", ""))
		},
	} {
		c := newCombinedCluster(t, func(g *GroupConfig) { g.NewestBy, g.StopSuperseded, g.TimeToLiveMs = "kind", true, hour })
		c.push("a")
		add := then(c)
		res := c.do(func(e *EntryBuilder) {
			grantOf(1, "r", 1)(e)
			add(e)
		})
		indexed, _, _, err := c.first().ReadyLanes(1, nil, c.now, 9, nil)
		testkit.Equal(t, name, answer(res.Lanes, len(indexed), err), answer(indexed, 1, nil))
	}
}

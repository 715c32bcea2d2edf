package sim

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/waystation/waystation/cluster/mover"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// zoneSeeds is the number of seeds that TestZones runs. `make sim ZONES=1` runs other seeds.
const zoneSeeds = 4

func TestZones(t *testing.T) {
	for seed := uint64(1); seed <= zoneSeeds; seed++ {
		report(t, run(t, newSettings(seed).zoned(), *eventFlag))
	}
}

// drill is a cluster that has the zones "a", "b" and "c". Its first choice for leaders is zone "a", and its
// second choice is zone "b". It has no random faults, so tests can assert how much simulated time a step takes.
type drill struct {
	*world
	t *testing.T
}

func newDrill(t *testing.T, seed uint64, nodes, replication, replaceMs int) drill {
	cryptotest.SetGlobalRandom(t, seed)
	s := settings{
		Seed: seed, Nodes: nodes, Members: nodes, Replication: replication, ReplaceMs: replaceMs, Zones: 3, NearMs: 20, FarMs: 80,
		Groups: 2, Repos: 2, Producers: 2, Window: 4, Entry: 4, Cache: 1 << 20, WindowMs: 3_600_000, Consumers: 1, Workers: 2, LeaseMs: 3000,
	}
	d := drill{newWorld(s), t}
	testkit.NoError(t, d.boot())
	d.run(op{kind: opSetZones, a: 1, b: 12})
	d.await("a", 10*time.Second)
	d.pass(2 * time.Second)
	return d
}

func (d drill) run(o op) {
	d.t.Helper()
	testkit.NoError(d.t, d.tryOp(o))
}

func (d drill) tryOp(o op) error {
	_, err := d.do(o)
	return err
}

// round runs the cluster for 50 ms of simulated time. The clients act only in every tenth round.
func (d drill) round() {
	d.t.Helper()
	if n := int(d.now / (50 * time.Millisecond)); n%10 == 0 {
		testkit.NoError(d.t, d.healRound(n, d.tryOp))
	} else {
		testkit.NoError(d.t, d.tickAll(d.tryOp))
	}
}

// The pass method runs the cluster for the given time, and returns how many new leaders were elected meanwhile.
func (d drill) pass(span time.Duration) (leaders int) {
	d.t.Helper()
	count := func() (n int) {
		for g := range storage.RaftGroupID(d.settings.Groups + 1) {
			n += len(d.oracle.groups[g].leaders)
		}
		return n
	}
	before := count()
	for end := d.now + span; d.now < end; {
		d.round()
	}
	return count() - before
}

func (d drill) allLedIn(zone string) bool {
	for g := range storage.RaftGroupID(d.settings.Groups + 1) {
		if at := d.leaderOf(g); at == 0 || zoneName(d.zoneOf(at)) != zone {
			return false
		}
	}
	return true
}

// await runs the cluster until the leaders of all raft groups are in the given zone, and returns the elapsed time.
func (d drill) await(zone string, limit time.Duration) time.Duration {
	d.t.Helper()
	began := d.now
	for !d.allLedIn(zone) {
		if d.round(); d.now-began > limit {
			d.t.Fatalf("zone %s does not lead all groups after %v", zone, limit)
		}
	}
	d.t.Logf("zone %s leads after %v", zone, (d.now - began).Round(10*time.Millisecond))
	return d.now - began
}

func TestLeadersLeaveALostZoneAndReturnOnceItIsSteady(t *testing.T) {
	for i, c := range []struct{ nodes, replication, fault int }{{3, 3, zoneKilled}, {6, 3, zoneCutOff}, {5, 5, zoneCutOff}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			d := newDrill(t, uint64(i), c.nodes, c.replication, 600_000)
			d.run(op{kind: opZoneFault, a: 1, c: c.fault})
			d.await("b", 4*time.Second) // the leaders must move without waiting for a new placement map
			d.run(op{kind: opZoneFault, a: 1, c: zoneMended})
			d.pass(5 * time.Second)
			d.run(op{kind: opZoneFault, a: 1, c: c.fault})
			d.pass(2 * time.Second)
			d.run(op{kind: opZoneFault, a: 1, c: zoneMended})
			d.run(op{kind: opTransfer, a: d.leaderOf(0), c: 3}) // move meta's leadership to zone c
			d.pass(mover.SteadyAfter - time.Second)
			testkit.Equal(t, "b still leads", d.allLedIn("b"), true)
			d.await("a", 4*time.Second)
			testkit.NoError(t, d.heal())
		})
	}
}

// The simulated network has no detours through a third node, so zones a and c cannot communicate at all.
func TestLeadersRestWhileALinkIsCut(t *testing.T) {
	d := newDrill(t, 1, 3, 3, 600_000)
	d.run(op{kind: opZoneFault, a: 1, b: 3, c: zoneLinkCut})
	testkit.Equal(t, "new leaders", d.pass(8*time.Second), 0)
	d.run(op{kind: opSetZones, a: 2, b: 312})
	testkit.Equal(t, "new leaders for a zone that they do not reach", d.pass(8*time.Second), 0)
	d.run(op{kind: opSetZones, a: 2, b: 12, c: 1})
	d.await("b", 3*time.Second)
	testkit.Equal(t, "new leaders after the drain", d.pass(8*time.Second), 0)
	testkit.NoError(t, d.heal())
}

func TestReplacedZoneGetsItsVotersAndLeadersBack(t *testing.T) {
	d := newDrill(t, 1, 6, 3, 4000)
	d.run(op{kind: opZoneFault, a: 1, c: zoneKilled})
	d.pass(15 * time.Second)
	testkit.Equal(t, "a replaced partition survives any zone", d.survivesZones(d.oracle.groups[1].conf), false)
	testkit.NoError(t, d.heal())
	testkit.Equal(t, "a leads", d.allLedIn("a"), true)
}

package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
)

// inZones returns a settled cluster with one node per letter of the string. The letter is the name of the node's zone.
func inZones(t *testing.T, zones string, replication int) *testCluster {
	w := newWorld(t, 12, zones[:1])
	w.in.Replication = replication
	for i := 1; i < len(zones); i++ {
		w.join(i+1, zones[i:i+1])
	}
	w.run()
	return w
}

func (w *testCluster) setZones(preferred, drained string) {
	p := w.view.PutZones(meta.ZoneSettings{Preferred: strings.Fields(preferred), Drained: strings.Fields(drained)})
	w.apply(&p)
}

func (w *testCluster) zoneOf(id identity.NodeID) string {
	n, _ := w.view.Node(id)
	return n.Zone
}

// layouts lists the zones of each group's voters as a string such as "aab", without duplicates. The first string is for meta.
func (w *testCluster) layouts() (all []string) {
	for _, g := range w.groups() {
		var zones []string
		for _, r := range votersOf(w.view, g) {
			zones = append(zones, w.zoneOf(r.Node))
		}
		slices.Sort(zones)
		all = append(all, strings.Join(zones, ""))
	}
	slices.Sort(all[1:])
	return append(all[:1], slices.Compact(all[1:])...)
}

// leadersByZone returns how many groups each zone leads, and on how many nodes.
func (w *testCluster) leadersByZone() string {
	w.run()
	groups := map[string]int{}
	for n, count := range w.led() {
		groups[w.zoneOf(id(int(n)))] += count
	}
	return fmt.Sprint(groups, " on ", len(w.led()))
}

func TestLeadersStandInTheFirstZoneThatCanLead(t *testing.T) {
	w := inZones(t, "abcabc", 3)
	w.setZones("a b", "")
	w.run()
	before := places(w.view)
	w.setZones("b a", "")
	testkit.Prints(t, "log", `leaders to be changed: 13, preferring the zones ["b" "a"]`, w.next().Why)
	testkit.Prints(t, "preferred", "map[b:13] on 2", w.leadersByZone())
	w.unfit = []identity.NodeID{id(2), id(5)}
	testkit.Prints(t, "b is down", "map[a:13] on 2", w.leadersByZone())
	w.setZones("b a", "a")
	testkit.Prints(t, "a is drained", "map[c:13] on 2", w.leadersByZone())
	w.unfit = append(w.unfit, id(3), id(6))
	testkit.Prints(t, "nothing else can lead", "map[a:13] on 2", w.leadersByZone())
	w.unfit = nil
	testkit.Prints(t, "b is back", "map[b:13] on 2", w.leadersByZone())
	testkit.Equal(t, "replicas", places(w.view), before)
	w.setZones("typo", "c")
	w.run()
	testkit.Prints(t, "a zone without nodes", "4 0 0", len(w.led()), w.led()[3], w.led()[6])
}

func TestLeadersAreSpreadEvenlyOverThePreferredZone(t *testing.T) {
	for _, zones := range []string{"aabc", "abcabc", "bcaaa", "abcaaa", "aabbccdd"} {
		w := inZones(t, zones, 3)
		w.setZones("a", "")
		w.run()
		for n, led := range w.led() {
			if share := 12 / strings.Count(zones, "a"); led != share && led != share+1 { // one node also leads meta
				t.Errorf("%s: node %d leads %d groups, want %d", zones, n, led, share)
			}
		}
	}
}

func TestSingleLeaderStaysInThePreferredZone(t *testing.T) {
	w := inZones(t, "aabbc", 5)
	w.setZones("b", "")
	w.in.Self, w.in.SingleLeader = id(1), true
	testkit.Prints(t, "light load", "map[b:13] on 1", w.leadersByZone())
	w.in.SingleLeader = false
	testkit.Prints(t, "busy", "map[b:13] on 2", w.leadersByZone())
}

func TestLeaderLeavesADrainedZoneDuringAMove(t *testing.T) {
	w := inZones(t, "abc", 3)
	w.join(4, "c")
	w.step() // start the moves, but do not complete them
	w.setZones("", "a")
	w.step()
	testkit.Prints(t, "groups led in a", "0", w.led()[1])
}

func TestVotersByZone(t *testing.T) {
	for _, c := range []struct {
		zones       string
		replication int
		preferred   string
		want        string
	}{
		{"aaabc", 3, "", "[abc abc]"},
		{"aaabc", 5, "", "[aaabc aaabc]"},
		{"aaaabbc", 5, "c", "[aabbc aabbc]"},
		{"abcd", 3, "d c", "[acd acd bcd]"},
		{"abcdefg", 3, "g f e", "[abefg efg]"},
		{"ab", 3, "b", "[b b]"},
	} {
		w := inZones(t, c.zones, c.replication)
		w.setZones(c.preferred, "")
		w.run()
		testkit.Prints(t, fmt.Sprint(c), c.want, w.layouts())
	}
}

func TestLostZoneIsReplacedAndGetsItsVotersBack(t *testing.T) {
	w := inZones(t, "abcabc", 3)
	before := places(w.view)
	w.lost = []identity.NodeID{id(3), id(6)}
	testkit.Prints(t, "the log warns", "true", strings.Contains(w.next().Why, `(no longer survives the loss of zone "`))
	w.run()
	testkit.Prints(t, "replaced", "[aab abb]", w.layouts()[1:])
	w.lost = nil
	w.run()
	testkit.Equal(t, "replicas", places(w.view), before)
}

func TestMovesThatRestoreSurvivalComeFirst(t *testing.T) {
	w := inZones(t, "aabb", 3)
	w.join(5, "c")
	w.in.MaxMoves = 7
	w.settle()
	w.step()
	w.settle()
	w.join(6, "a") // this node changes the target of groups that have already moved
	w.settle()
	w.step()
	testkit.Prints(t, "partitions", "[abc]", w.layouts()[1:])
}

func TestVotersAreThoseAfterAllMoves(t *testing.T) {
	w := inZones(t, "abcabc", 3)
	w.set(1, meta.NodeDraining)
	foretold := Voters(Input{View: w.view, Replication: 3})
	w.run()
	for _, g := range w.groups() {
		testkit.Prints(t, "voters", fmt.Sprint(len(foretold[g])), len(votersOf(w.view, g)))
		for _, r := range votersOf(w.view, g) {
			testkit.Prints(t, "voter", "true", slices.Contains(foretold[g], r.Node))
		}
	}
}

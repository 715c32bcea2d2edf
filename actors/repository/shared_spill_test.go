package repository

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// The packet is spilled, and becomes a dead letter in the first of two groups. Its bytes must be stored once, for as long as a group needs them.
func TestDeadLetterOfALargeSpilledPacketCopiesNothing(t *testing.T) {
	content := "secret" + strings.Repeat("x", 64<<10)
	settleOther := func(c *testCluster) { c.got(2, "a") }
	discard := func(g GroupID) func(*testCluster) {
		return func(c *testCluster) { c.endDead(DeadDiscard, DeadFilter{Group: g}, 9) }
	}
	redrive := func(c *testCluster) { c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9) }
	fail := func(g GroupID) func(*testCluster) { return func(c *testCluster) { c.fail(g, "a") } }
	restart := func(c *testCluster) { c.replicas[0].restart() }
	for name, steps := range map[string][]func(*testCluster){
		"the run ends first":         {settleOther, restart, discard(1)},
		"the dead letter ends first": {discard(1), settleOther},
		"dead in both groups":        {fail(2), discard(1), discard(2)},
		"dead again":                 {settleOther, redrive, fail(1), discard(1)},
		"redriven and done":          {settleOther, redrive, func(c *testCluster) { c.got(1, "a") }},
		"erased with its run":        {func(c *testCluster) { c.erase("a", 1, "") }},
		"erased after its run":       {settleOther, func(c *testCluster) { c.erase("a", 1, "") }},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterAt(t, feature.Newest, nil, nil)
			c.do(publishOf("a", packet(content)))
			ref := testkit.Must(c.first().Packets([]byte("a"), 0, 1, nil))[0].Ref
			c.spillAll(c.replicas[0])
			c.fail(1, "a")
			for _, step := range steps {
				testkit.Equal(t, "the payload is intact", c.payload(c.replicas[0], ref) == content, true)
				testkit.Equal(t, "copies", c.tablesWith("secret"), []byte{record.TableSpill})
				step(c)
				checkState(t, c.replicas[0])
			}
			testkit.Equal(t, "spill records at the end", c.records(record.TableSpill), []int{0})
		})
	}
}

func TestSplitCopiesASharedPayload(t *testing.T) {
	content, repo := strings.Repeat("x", 64<<10), repoIn(upperHalf, "acme/")
	c := newClusterAt(t, feature.Newest, nil)
	c.do(publishOf(repo, packet(content)))
	ref := testkit.Must(c.first().Packets([]byte(repo), 0, 1, nil))[0].Ref
	c.spillAll(c.replicas[0])
	c.fail(1, repo)
	child := prepareSplit(c, 0).check()[upperHalf]
	testkit.Equal(t, "the child has the payload", c.payload(child, ref) == content, true)
}

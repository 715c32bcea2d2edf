package repository

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

// largePacket returns a packet of 100 bytes.
func largePacket(kind string) *PublishPacket { return kinded(kind, strings.Repeat("x", 95)) }

func (c *testCluster) setLimits(version uint64, l Limits) {
	c.do(func(e *EntryBuilder) { e.AddSetNamespace(&NamespaceConfig{Version: version, Limits: l}) })
}

func (c *testCluster) limitDisk(version, bytes, keepMs uint64) {
	c.setLimits(version, Limits{DiskBytes: bytes, KeepMs: keepMs})
}

// reclaim evicts packets with several small commands, and returns the number of freed bytes.
func (c *testCluster) reclaim(bytes uint64) (freed uint64) {
	for steps := 0; freed < bytes && c.first().NamespaceUsage(namespace.Default).Spare > 0; steps++ {
		if freed += uint64(c.do(func(e *EntryBuilder) { e.AddReclaim(namespace.Default, bytes-freed, 2) }).Reclaimed); steps > 100 {
			c.t.Fatal("the search does not end")
		}
		c.replicas[0].restart()
	}
	checkState(c.t, c.replicas[0])
	return freed
}

func (c *testCluster) offer(repo, kind string) Code {
	return c.do(publishOf(repo, largePacket(kind))).Publish[0].Code
}

func TestKeptPacketsMakeRoomOnDisk(t *testing.T) {
	c := newClusterAt10(t, nil)
	c.limitDisk(2, 400, day)
	for _, repo := range []string{"z", "a"} {
		c.do(publishOf(repo, largePacket("a"), largePacket("a")))
		c.take(1, repo)
		c.now += second
	}
	testkit.Equal(t, "accepted beside kept packets", answer(c.offer("new", "a"), c.offer("new", "a"), c.offer("new", "a")), answer(OK, OK, OK))
	testkit.Equal(t, "freed, stored", answer(c.reclaim(300), c.backlogs("z", "a", "new")), answer(uint64(300), []uint64{0, 1, 3}))
	testkit.Equal(t, "full of waiting packets", answer(c.offer("new", "a"), c.offer("new", "a")), answer(OK, NamespaceFull))
}

func TestPacketsThatNoGroupTakesMakeRoomOnDisk(t *testing.T) {
	for name, groupFirst := range map[string]bool{"sent after the group was created": true, "sent before": false} {
		c := newClusterAt10(t)
		if c.setLimits(2, Limits{DiskBytes: 600, AllowUntaken: true}); groupFirst {
			c.do(filteredGroup(1, ofKinds("a")))
		}
		for i := range 3 {
			c.do(publishOf(fmt.Sprint("r", i), largePacket("a"), largePacket("b")))
		}
		if !groupFirst {
			testkit.Equal(t, "without a group", c.offer("new", "a"), NamespaceFull)
			c.do(filteredGroup(1, ofKinds("a")))
			c.walkAll(10)
		}
		testkit.Equal(t, name, answer(c.offer("new", "a"), c.reclaim(1000)), answer(OK, uint64(300)))
		testkit.Equal(t, name+": full", answer(c.offer("new", "a"), c.offer("new", "a"), c.offer("new", "a")), answer(OK, OK, NamespaceFull))
		testkit.Equal(t, name+": delivered", answer(c.take(1, "r0"), c.take(1, "r1"), c.take(1, "r2")), answer([]Seq{1}, []Seq{1}, []Seq{1}))
	}
}

func TestPacketsThatASeekNeedsAreNotEvicted(t *testing.T) {
	c := newClusterAt10(t, nil)
	c.limitDisk(2, 200, day)
	c.do(publishOf("r", largePacket("a"), largePacket("a")))
	c.take(1, "r")
	c.do(markOf(Mark{Group: 1, Request: 1, Kind: MarkSeek}))
	testkit.Equal(t, "before the walk", c.do(func(e *EntryBuilder) { e.AddReclaim(namespace.Default, 200, 10) }).Reclaimed, 0)
	c.walkAll(10)
	testkit.Equal(t, "after it", answer(c.reclaim(200), c.offer("r", "a"), c.take(1, "r")), answer(uint64(0), NamespaceFull, []Seq{1, 2}))
}

func TestKeptPacketsFromBeforeLevel10MakeRoom(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(func(c *Config) { c.FeatureLevel = under(legacy.NoSpareBytes) }, Filter{}))
	c.limitDisk(1, 100, day)
	c.offer("r", "a")
	c.take(1, "r")
	testkit.Equal(t, "before", c.offer("s", "a"), NamespaceFull)
	c.setLevel(feature.Newest)
	testkit.Equal(t, "after", answer(c.offer("s", "a"), c.reclaim(100), c.backlogs("r", "s")), answer(OK, uint64(100), []uint64{0, 1}))
}

func TestBacklogAndDiskLimitsHoldTogether(t *testing.T) {
	c := newClusterAt10(t, nil)
	c.setLimits(2, Limits{DiskBytes: 1 << 30, KeepMs: day, BacklogPackets: 3})
	c.do(publishOf("other", packet("x")))
	for _, size := range []int{1000, 1000, 1000, 5, 5, 5, 5} {
		testkit.Equal(t, "code", c.do(publishOf("r", packet(strings.Repeat("x", size)))).Publish[0].Code, OK)
		c.take(1, "r")
	}
	testkit.Equal(t, "stored after small packets have evicted large ones", c.backlogs("r"), []uint64{3})

	c = newClusterAt10(t, nil)
	c.setLimits(2, Limits{DiskBytes: 200, KeepMs: day, BacklogPackets: 1})
	c.offer("r", "a")
	c.take(1, "r")
	testkit.Equal(t, "a kept packet makes room once", answer(c.offer("s", "a"), c.offer("t", "a"), c.offer("r", "a")), answer(OK, OK, NamespaceFull))
}

func TestPacketsBehindAnUnfinishedSearchMakeRoom(t *testing.T) {
	c := newClusterAt10(t)
	c.setLimits(2, Limits{DiskBytes: 400, AllowUntaken: true})
	c.do(filteredGroup(1, ofKinds("a")))
	for _, repo := range []string{"m", "z", "z", "z", "z", "z", "z"} {
		c.offer(repo, "t")
	}
	testkit.Equal(t, "freed", c.reclaim(300), uint64(300)) // the search stops after the repository "m", and later continues there
	c.do(filteredGroup(2, ofKinds("t")))
	c.walkAll(10)
	c.take(2, "z")
	for range 5 {
		testkit.Equal(t, "accepted", c.offer("b", "o"), OK)
	}
	testkit.Equal(t, "freed again, a packet that a group takes", answer(c.reclaim(100), c.offer("b", "a")), answer(uint64(100), OK))
}

func TestPacketsThatAWalkHidFromTheSearchMakeRoom(t *testing.T) {
	c := newClusterAt10(t)
	c.setLimits(2, Limits{DiskBytes: 400, AllowUntaken: true})
	c.do(filteredGroup(1, ofKinds("a")))
	c.offer("y", "a")
	c.offer("z", "a")
	for range 4 {
		c.offer("b", "t")
	}
	c.do(filteredGroup(2, ofKinds("c"))) // no packet can be evicted until the new group's first walk has reached it
	c.do(func(e *EntryBuilder) { e.AddReclaim(namespace.Default, 200, 2) })
	c.walkAll(10)
	testkit.Equal(t, "freed", c.reclaim(200), uint64(200))
}

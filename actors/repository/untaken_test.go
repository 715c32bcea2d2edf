package repository

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// allowUntaken replaces the default namespace's settings.
func allowUntaken(version uint64) func(*EntryBuilder) {
	return setNamespaceOf(namespace.Default, version, Limits{AllowUntaken: true})
}

// sweepAfter lets time pass, and then runs small sweeps while MaintenanceDue asks for them.
func (c *testCluster) sweepAfter(ms int64) {
	c.t.Helper()
	c.now += ms
	for steps := 0; c.dueIn(0).Sweep; steps++ {
		if c.do(sweepOf(3)); steps > 1000 {
			c.t.Fatal("the sweeps do not end")
		}
		c.replicas[0].restart()
	}
	checkState(c.t, c.replicas[0])
}

func (c *testCluster) untakenIn(repo string) (x Untaken) {
	testkit.NoError(c.t, c.first().CountUntaken(&x, repo, c.now, func() bool { return true }))
	return x
}

func TestUntakenPacketStaysAsLongAsADeadLetter(t *testing.T) {
	for name, filter := range map[string]Filter{"another kind": ofKinds("a"), "another repository": {Repos: []string{"s"}}} {
		c := newCluster(t)
		c.do(selectionSettings(nil, filter))
		c.publishKinds("r", "b")
		testkit.Equal(t, name+": announced", c.untakenIn("r").UntilMs, c.now+37*day)
		c.sweepAfter(37*day - 1)
		testkit.Equal(t, name+": stored", c.retainedSeqs("r"), []Seq{1})
		c.sweepAfter(1)
		testkit.Equal(t, name+": at the end", c.backlogs("r"), []uint64{0})
	}
}

func TestRetentionEndsThePacketsBehindUntakenOnes(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(nil, ofKinds("a")))
	c.publishKinds("r", "b", "b", "b", "b", "a", "b")
	c.do(publishOf("r", mirrorsCopy("b")))
	c.now += day
	c.publishKinds("r", "a")
	c.sweepAfter(6 * day)
	testkit.Equal(t, "stored, dead", answer(c.retainedSeqs("r"), c.deadSeqs(1)), answer([]Seq{1, 2, 3, 4, 6, 8}, []Seq{5}))
	c.sweepAfter(day)
	testkit.Equal(t, "a day later", answer(c.retainedSeqs("r"), c.deadSeqs(1)), answer([]Seq{1, 2, 3, 4, 6}, []Seq{5, 8}))
}

func TestUntakenPacketOutlastsTheReplacementOfTheOnlyGroup(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(nil, ofKinds("a")))
	c.publishKinds("r", "b")
	c.do(dropOf(1))
	c.removeAll(10)
	c.now += second
	c.publishKinds("r", "b") // for a namespace without groups
	c.sweepAfter(20 * day)
	c.do(filteredGroup(2, ofKinds("a", "b")))
	c.walkAll(10)
	testkit.Equal(t, "untaken, delivered", answer(c.untakenIn("r").Packets, c.take(2, "r")), answer(uint64(0), []Seq{1}))
}

func mirrorsCopy(kind string) *PublishPacket {
	p := packet(string(record.AppendBytes(append(kinded(kind, "x").Raw, 0xa2, 0x01), wire.FormatPlace("source", 1)))) // the field origin
	p.ID = []byte("copy")
	return p
}

func TestOnlyIntendedPacketsAreEvictedUntaken(t *testing.T) {
	delayed, mortal := kinded("b", "x"), kinded("b", "x")
	delayed.DeliverAfterMs, mortal.TTLMs = hour, hour
	for _, x := range []struct {
		name, repo string
		packet     *PublishPacket
		level      uint64
		want       Code
	}{
		{"a forgotten kind", "r", kinded("b", "x"), feature.Newest, BacklogFull},
		{"a delayed packet", "r", delayed, feature.Newest, BacklogFull},
		{"a task of Celery", "celery/queue/q/repo/r", delayed, feature.Newest, BacklogFull},
		{"a project named like Celery", "celery/kombu", kinded("b", "x"), feature.Newest, BacklogFull},
		{"a log of Celery", "celery/bindings", delayed, feature.Newest, OK},
		{"a time to live", "r", mortal, feature.Newest, OK},
		{"a mirror's copy", "r", mirrorsCopy("b"), feature.Newest, OK},
		{"an earlier level", "r", kinded("b", "x"), feature.UntakenStays - 1, OK},
	} {
		c := newCluster(t)
		c.do(selectionSettings(func(c *Config) { c.BacklogPackets, c.FeatureLevel = 1, x.level }, ofKinds("a")))
		c.do(publishOf(x.repo, x.packet))
		testkit.Equal(t, x.name+": counted", c.untakenIn(x.repo).Packets == 1, x.want == BacklogFull)
		testkit.Equal(t, x.name, codesOf(c.publishKinds(x.repo, "a")), []Code{x.want})
	}
}

func TestKeptPacketsBehindManyUntakenOnesAreEvicted(t *testing.T) {
	const untaken = state.EvictionsPerEntry + 100
	c := newCluster(t)
	c.do(together(selectionSettings(backlogOf(untaken+1, 1<<30), ofKinds("a")), keepFor(1, hour)))
	c.publishKinds("r", append(slices.Repeat([]string{"b"}, untaken), "a")...)
	c.take(1, "r")
	testkit.Equal(t, "first attempt", codesOf(c.publishKinds("r", "a")), []Code{BacklogFull})
	c.replicas[0].restart()
	testkit.Equal(t, "second attempt", codesOf(c.publishKinds("r", "a", "a")), []Code{OK, BacklogFull})
	c.take(1, "r")
	testkit.Equal(t, "after a settlement", answer(codesOf(c.publishKinds("r", "a")), c.untakenIn("r").Packets), answer([]Code{OK}, uint64(untaken)))
	c.do(allowUntaken(2))
	testkit.Equal(t, "once they are allowed", answer(codesOf(c.publishKinds("r", "a")), c.retainedSeqs("r")[0]), answer([]Code{OK}, Seq(2)))
}

func TestDiskLimitRefusesSendersInsteadOfEvictingUntakenPackets(t *testing.T) {
	c := newCluster(t)
	c.do(selectionSettings(nil))
	c.limitDisk(1, 600, 0)
	for range 5 {
		c.offer("r", "b")
	}
	c.do(filteredGroup(1, ofKinds("a"))) // all stored bytes now count as spare, until a search has found none
	c.walkAll(10)
	testkit.Equal(t, "freed, codes", answer(c.reclaim(600), c.offer("s", "b"), c.offer("s", "a")), answer(uint64(0), OK, NamespaceFull))
	c.setLimits(2, Limits{DiskBytes: 600, AllowUntaken: true})
	testkit.Equal(t, "once they are allowed", answer(c.offer("s", "a"), c.reclaim(100), c.backlogs("r")), answer(OK, uint64(100), []uint64{4}))
	c.sweepAfter(7 * day)
	testkit.Equal(t, "at the retention", c.backlogs("r"), []uint64{0})
}

func TestSweepByBytesPassesUntakenPackets(t *testing.T) {
	c := newCluster(t)
	c.do(together(selectionSettings(func(c *Config) { c.RetentionBytes = 250 }, ofKinds("a")), keepFor(1, day)))
	c.do(publishOf("r", largePacket("b"), largePacket("a")))
	c.take(1, "r")
	c.offer("r", "a")
	c.sweepAfter(second)
	testkit.Equal(t, "stored, dead", answer(c.retainedSeqs("r"), len(c.deadSeqs(1))), answer([]Seq{1, 3}, 0))
	c.take(1, "r")
	c.do(publishOf("r", largePacket("b"), largePacket("b")))
	c.do(sweepOf(100))
	c.first().NoteUntaken(map[namespace.ID]Untaken{namespace.Default: c.untakenIn("r")})
	testkit.Equal(t, "above the limit: stored, sweep due", answer(c.retainedSeqs("r"), c.dueIn(0).Sweep), answer([]Seq{1, 4, 5}, false))
}

func TestGoldenBytesOfUntakenPackets(t *testing.T) {
	allowed := NamespaceConfig{Limits: Limits{AllowUntaken: true}}
	c := newCluster(t)
	c.do(selectionSettings(nil, ofKinds("a")))
	c.do(publishOf("r", mirrorsCopy("b")))
	for i, x := range []struct {
		got  []byte
		want string
	}{
		{allowed.Append(nil), "000000000000000000 05"},
		{(&record.Namespace{Cfg: allowed, LastGroupMs: 300}).Append(nil), "01 000000000000000000 0000 000000 05 06ac02"},
		{(&record.Repo{LastSeq: 9, PastUntaken: &[Priorities]Seq{0, 7, 0}}).Append(nil), "03 00 08 0000 000700 09 00 00"},
		{[]byte{testkit.Must(c.first().state.LoadRepo([]byte("r"))).Inline.Encoded[0] &^ record.PacketPriorityMask}, "88"},
	} {
		testkit.Equal(t, fmt.Sprint("record ", i), hex.EncodeToString(x.got), strings.ReplaceAll(x.want, " ", ""))
	}
}

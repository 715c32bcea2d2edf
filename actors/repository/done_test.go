package repository

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
)

// knownDone returns the sequences of the repository r that a group reports as done.
func (c *testCluster) knownDone(g GroupID) (seqs []Seq) {
	info, _, err := c.first().Repo([]byte("r"))
	testkit.NoError(c.t, err)
	for seq := Seq(1); seq <= info.Head; seq++ {
		if testkit.Must(c.first().KnownStatus(g, []byte("r"), seq, c.now)).State == StateDone {
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

func takingKind(kind string) func(*GroupConfig) {
	return func(g *GroupConfig) { g.Filter = ofKinds(kind) }
}

func TestGroupsKnowTheirPacketsAmongOtherKinds(t *testing.T) {
	c := newClusterAt(t, feature.Newest, takingKind("a"), takingKind("b"))
	c.finishWalks()
	c.publishKinds("r", slices.Repeat([]string{"a"}, 600)...)
	c.publishKinds("r", slices.Repeat([]string{"a", "b", "b"}, 300)...)
	a, b := c.take(1, "r"), c.take(2, "r")
	c.replicas[0].restart()
	testkit.Equal(t, "packets", answer(len(a), len(b)), answer(900, 600))
	testkit.Equal(t, "done", answer(c.knownDone(1), c.knownDone(2)), answer(a, b))
}

func TestDoneIsKnownForAsLongAsTheID(t *testing.T) {
	c := newClusterAt(t, feature.Newest, takingKind("a"), func(g *GroupConfig) { g.ResultTTLMs = day })
	c.finishWalks()
	for i := range 100 {
		c.publishOne("r", packetOfKind(fmt.Sprint("job-", i+1), []string{"a", "b"}[i%2]))
	}
	finished := c.take(1, "r")
	known := func(when string) {
		t.Helper()
		testkit.Equal(t, when, answer(c.seqOfID("r", "job-1"), c.knownDone(1)), answer(Seq(1), finished))
	}
	c.maintainFor(5*day, hour)
	known("while the packets wait in the other group")

	result := (&WorkerResult{ID: []byte("job-1"), Data: []byte("ok")}).Append(nil)
	c.settle(Settle{Group: 2, Repo: []byte("r"), Token: c.mustGrant(2, "r", 1).Token, Through: 1, Results: []SettleResult{{Seq: 1, Result: result}}})
	c.take(2, "r")
	c.maintainFor(23*hour, hour)
	known("while the other group's result keeps the id")

	c.maintainFor(5*day, hour)
	testkit.Equal(t, "afterwards", answer(c.seqOfID("r", "job-1"), c.records(record.TableDone, record.TableExpiry)), answer(Seq(0), []int{0, 0}))
}

func TestUnfinishedPacketIsNeverDone(t *testing.T) {
	second := &Withdraw{Repo: []byte("r"), Seq: 2}
	for name, lose := range map[string]func(c *testCluster){
		"cancelled": func(c *testCluster) { c.do(func(e *EntryBuilder) { e.AddCancel(second) }) },
		"cancelled in the group": func(c *testCluster) {
			c.do(func(e *EntryBuilder) { e.AddCancel(&Withdraw{Repo: second.Repo, Seq: 2, Group: 1}) })
		},
		"erased":             func(c *testCluster) { c.do(func(e *EntryBuilder) { e.AddErase(second) }) },
		"purged":             func(c *testCluster) { c.markAndWalk(c.purgeOfCount(1, 1)) },
		"skipped":            func(c *testCluster) { c.now++; c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek, AtMs: c.now}) },
		"discarded":          func(c *testCluster) { c.rejectFirst(1); c.endDead(DeadDiscard, DeadFilter{Group: 1}, 1) },
		"superseded":         func(c *testCluster) { c.changeGroup(1, newestBy("repo")); c.finishWalks() },
		"past the retention": func(c *testCluster) { c.maintainFor(8*day, day) },
	} {
		c := newClusterAt(t, feature.Newest, withPolicy(OrderSkip))
		c.publishRun("r", 2)
		c.complete(1, "r", 1)
		lose(c)
		c.now++
		c.publishRun("r", 1)
		c.take(1, "r")
		testkit.Equal(t, name, c.knownDone(1), []Seq{1, 3})
		c.maintainFor(60*day, day)
		testkit.Equal(t, name+", after its records have expired", c.knownDone(1), []Seq{1, 3})
	}
}

func TestRedrivenPacketIsDoneUnderEachSequence(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withPolicy(OrderSkip), nil)
	c.publishRun("r", 2)
	c.rejectFirst(1)
	c.redriveAll(1)
	c.take(1, "r")
	c.take(2, "r")
	testkit.Equal(t, "done", answer(c.knownDone(1), c.knownDone(2)), answer([]Seq{1, 2, 3}, []Seq{1, 2}))
}

func TestLatestDeliveryDecidesAfterASeek(t *testing.T) {
	c := newClusterAt(t, feature.Newest, withPolicy(OrderSkip), nil)
	c.publishRun("r", 2)
	c.rejectFirst(1)
	c.take(1, "r")
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	c.complete(1, "r", 1)
	c.rejectFirst(1)
	_, hasResult, err := c.first().ResultOf(1, []byte("r"), 1, c.now)
	testkit.Equal(t, "done, dead letters, result", answer(c.knownDone(1), c.deadSeqs(1), hasResult, err), answer([]Seq{1}, []Seq{1, 2}, false, nil))
}

func TestDoneGoldenBytes(t *testing.T) {
	keys, done := record.Keys{Partition: 3}, record.SeqRanges{{First: 1, Last: 300}, {First: 302, Last: 302}}
	for i, x := range []struct {
		got  []byte
		want string
	}{
		{(&record.Lane{Done: done}).Append(nil), "01 80 000000 00 20 02 01ab02 0200"},
		{(&record.DonePage{IdleMs: 1000, Done: done}).Append(nil), "01 e807 02 01ab02 0200"},
		{slices.Clone(keys.Done(4, "r", 1)), "0003 38 00000004 720001 0000000000000001"},
		{slices.Clone(keys.Expiry(5, 4, "r", donePageCheck+1)), "0003 2c 0000000000000005 00000004 720001 8000000000000001"},
	} {
		testkit.Equal(t, fmt.Sprint("record ", i), hex.EncodeToString(x.got), strings.ReplaceAll(x.want, " ", ""))
	}
}

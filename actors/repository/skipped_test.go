package repository

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

func (c *testCluster) withdrawn(seq Seq) string {
	how, _, err := c.first().Withdrawn([]byte("r"), seq, c.now)
	return testkit.Must(how, err)
}

func TestDuplicateOfAWithdrawnPacketSaysSo(t *testing.T) {
	first := &Withdraw{Repo: []byte("r"), Seq: 1, ID: []byte("job-7")}
	for want, withdraw := range map[string]func(c *testCluster){
		"":          func(c *testCluster) { c.take(1, "r") },
		"cancelled": func(c *testCluster) { c.do(func(e *EntryBuilder) { e.AddCancel(first) }) },
		"erased":    func(c *testCluster) { c.take(1, "r"); c.do(func(e *EntryBuilder) { e.AddErase(first) }) },
		"purged":    func(c *testCluster) { c.markAndWalk(c.purgeOfCount(1, 1)) },
		"skipped":   func(c *testCluster) { c.now++; c.do(markOf(Mark{Group: 1, Request: 1, Kind: MarkSeek, AtMs: c.now})) },
		"discarded": func(c *testCluster) { c.rejectFirst(1); c.endDead(DeadDiscard, DeadFilter{Group: 1}, 1) },
	} {
		c, p := newClusterAt10(t, nil), packet("x")
		p.ID = first.ID
		c.do(publishOf("r", p))
		withdraw(c)
		c.replicas[0].restart()
		c.now += hour - 2
		res := c.do(publishOf("r", p)).Publish[0]
		testkit.Equal(t, "resend", answer(res.Code, c.withdrawn(res.Seq)), answer(Duplicate, want))
		c.now += 2
		testkit.Equal(t, "after the dedup window", c.do(publishOf("r", p)).Publish[0].Code, OK)
	}
}

func TestPurgeIsKnownForAsLongAsThePacketsID(t *testing.T) {
	plain := packet("x")
	plain.ID = []byte("job")
	for name, p := range map[string]*PublishPacket{"a webhook": webhookPacket("job"), "another group's result": plain} {
		c := newClusterAt10(t, nil, func(g *GroupConfig) { g.ResultTTLMs = day })
		c.do(publishOf("r", p))
		result, passedMs := (&WorkerResult{ID: p.ID, ContentCRC: p.ContentCRC, Data: []byte("ok")}).Append(nil), int64(3*day)
		if p == plain {
			passedMs = day - 1
		}
		c.settle(Settle{Group: 2, Repo: []byte("r"), Token: c.mustGrant(2, "r", 1).Token, Through: 1, Results: []SettleResult{{Seq: 1, Result: result}}})
		c.markAndWalk(c.purgeOfCount(1, 1))
		c.now += passedMs
		c.do(housekeepOf(100))
		testkit.Equal(t, name, answer(c.do(publishOf("r", p)).Publish[0].Code, c.withdrawn(1), c.outcome(1, 1)), answer(Duplicate, "purged", "cancelled purged"))
	}
}

func TestDiscardAfterAPurgeAndARedriveIsNotDone(t *testing.T) {
	c := newClusterAt10(t, withPolicy(OrderBlock))
	c.publishRun("r", 1)
	c.rejectFirst(1)
	c.do(markOf(c.purgeOfCount(1, 1)))
	c.now++
	c.redriveAll(1)
	c.walkAll(1)
	c.rejectFirst(1)
	c.endDead(DeadDiscard, DeadFilter{Group: 1}, 1)
	testkit.Equal(t, "under both sequences", anyCause.Replace(c.outcome(1, 1)+", "+c.outcome(1, 2)), "cancelled lost, cancelled lost")
}

func TestSeekVoidsTheResultOfARedrivenPacket(t *testing.T) {
	c := newClusterAt10(t, nil)
	c.publishRun("r", 1)
	c.rejectFirst(1)
	c.redriveAll(1)
	c.finishFirst(1, "SECRET") // the redriven packet has sequence 2
	c.markAndWalk(Mark{Group: 1, Request: 1, Kind: MarkSeek})
	c.do(func(e *EntryBuilder) { e.AddErase(&Withdraw{Repo: []byte("r"), Seq: 1}) })
	if got := c.outcome(1, 2); strings.Contains(got, "SECRET") {
		t.Errorf("after the erase, sequence 2 says: %s", got)
	}
}

func TestLevel10GoldenBytes(t *testing.T) {
	c := newClusterAt10(t, nil)
	c.now = 1_700_000_000_000
	c.publishRun("r", 1)
	c.markAndWalk(c.purgeOfCount(1, 1))
	skipped, _, _ := c.replicas[0].state.Get(c.first().state.Keys.Result(0, 1, "r", 1))
	reclaim := entry(0, func(e *EntryBuilder) { e.AddReclaim(5, 300, 128) })
	for i, x := range []struct {
		got  []byte
		want string
	}{
		{skipped, "01 08 80adf180bd31 02"},
		{(&record.Walk{Sought: true, SoughtMs: 1000, SkippedUntilMs: 300}).Append(nil), "00 03 e807 ac02 00 00 00"},
		{(&record.Namespace{Usage: record.DiskUsage{Spare: record.SpareBytes{Count: 300, Unfound: 2, Searched: "r\x00\x01"}}}).Append(nil), "01 000000000000000000 0000 ac02 02 03720001"},
		{reclaim[len(entry(0, func(*EntryBuilder) {})):], "200105000000 05 ac02 8001"},
	} {
		testkit.Equal(t, fmt.Sprint("record ", i), hex.EncodeToString(x.got), strings.ReplaceAll(x.want, " ", ""))
	}
}

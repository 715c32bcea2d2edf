package repository

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func packetWith(f *wire.PacketFields) *PublishPacket {
	p := packet(string(wire.AppendPacket(nil, f)))
	p.ID, p.ContentCRC = []byte(f.PacketID), wire.ContentCRC(f.Content)
	return p
}

// question returns a packet with a content-derived id. Its kind is the first letter of the text.
func question(text string) *PublishPacket {
	return packetWith(&wire.PacketFields{Kind: text[:1], Content: []byte(text), IDByContent: true, PacketID: wire.ContentID(0, text[:1], []byte(text), nil)})
}

// ask publishes a question packet for each text to the repository "r", in one entry. It returns the packets' sequences.
func (c *testCluster) ask(texts ...string) (seqs []Seq) {
	var list []*PublishPacket
	for _, text := range texts {
		list = append(list, question(text))
	}
	for _, x := range c.do(publishOf("r", list...)).Publish {
		seqs = append(seqs, x.Seq)
	}
	return seqs
}

// answerQuestion settles the lane's first packet, which must be question("q"), with a result.
func (c *testCluster) answerQuestion(g GroupID) {
	x, q := c.mustGrant(g, "r", 1), question("q")
	result := SettleResult{Seq: x.Packets[0].Seq, Result: (&WorkerResult{ID: q.ID, ContentCRC: q.ContentCRC, Data: []byte("42")}).Append(nil)}
	c.settle(Settle{Group: g, Repo: []byte("r"), Token: x.Token, Through: result.Seq, Results: []SettleResult{result}})
}

func TestIDByContentReusesOnlyAResult(t *testing.T) {
	discard := func(e *EntryBuilder) { e.AddDeadLetters(DeadDiscard, &DeadFilter{Group: 1}, 9) }
	for name, x := range map[string]struct {
		then func(*testCluster)
		want Seq
	}{
		"waiting":               {func(*testCluster) {}, 1},
		"answered":              {func(c *testCluster) { c.answerQuestion(1) }, 1},
		"done without a result": {func(c *testCluster) { c.take(1, "r"); c.now += 2 * minute }, 1},
		"redriven":              {func(c *testCluster) { c.fail(1, "r"); c.redriveAll(1) }, 1},
		"blocking":              {func(c *testCluster) { c.changeGroup(1, withPolicy(OrderBlock)); c.fail(1, "r") }, 1},
		"erased":                {func(c *testCluster) { c.erase("r", 1, string(question("q").ID)) }, 1},
		"an expired result":     {func(c *testCluster) { c.answerQuestion(1); c.now += 2 * minute }, 2},
		"a deleted result":      {func(c *testCluster) { c.answerQuestion(1); c.do(dropOf(1)) }, 2},
		"deleted with a group":  {func(c *testCluster) { c.take(2, "r"); c.do(dropOf(1)); c.removeAll(9) }, 2},
		"dead":                  {func(c *testCluster) { c.fail(1, "r") }, 2},
		"dead beside a result":  {func(c *testCluster) { c.answerQuestion(2); c.fail(1, "r") }, 2},
		"dead again":            {func(c *testCluster) { c.fail(1, "r"); c.redriveAll(1); c.fail(1, "r") }, 3},
		"discarded":             {func(c *testCluster) { c.fail(1, "r"); c.do(discard) }, 2},
		"cancelled":             {func(c *testCluster) { c.cancel("r", 1, "") }, 2},
		"cancelled in a group":  {func(c *testCluster) { c.do(cancelInOf(1, "r", 1)) }, 2},
		"being purged":          {func(c *testCluster) { c.do(markOf(Mark{Group: 1, Request: 1, Kind: MarkPurge, Index: 99})) }, 2},
	} {
		c := newCombinedCluster(t, func(g *GroupConfig) { g.ResultTTLMs = minute }, func(g *GroupConfig) { g.ResultTTLMs = day })
		c.ask("q")
		x.then(c)
		var p wire.Packet
		testkit.NoError(t, p.Parse(question("q").Raw))
		testkit.Equal(t, name+": the leader's check", testkit.Must(c.first().IsRenewed([]byte("r"), &p, c.now)), x.want != 1)
		testkit.Equal(t, name, append(c.ask("q", "q"), c.ask("q")...), []Seq{x.want, x.want, x.want})
	}
}

func TestContentThatReturnsIsTheNewest(t *testing.T) {
	texts, want := strings.Fields("a1 a2 a1 b1 a1"), []Seq{1, 2, 3, 4, 3}
	testkit.Equal(t, "in one entry", newCombinedCluster(t, newestBy("kind")).ask(texts...), want)
	testkit.Equal(t, "without the setting", newCombinedCluster(t, nil).ask(texts...), []Seq{1, 2, 1, 3, 1})
	for _, settled := range []bool{false, true} {
		c := newCombinedCluster(t, newestBy("kind"))
		for i, text := range texts {
			if testkit.Equal(t, fmt.Sprint("settled: ", settled), c.ask(text)[0], want[i]); settled {
				c.take(1, "r")
			}
		}
		c.push("a")
		c.take(1, "r")
		testkit.Equal(t, "after a push without an id", c.ask("a1"), []Seq{6})
	}
}

func TestIDByContentAsksGroupsByKindInWhichNothingWaits(t *testing.T) {
	for name, then := range map[string]func(*testCluster){
		"dead":      func(c *testCluster) { c.fail(1, "r") },
		"cancelled": func(c *testCluster) { c.do(cancelInOf(1, "r", 1)) },
		"followed":  func(c *testCluster) { c.ask("a2"); c.take(1, "r") },
	} {
		c := newCombinedCluster(t, func(g *GroupConfig) { g.Filter, g.NewestBy = ofKinds("a"), "kind" })
		c.ask("a1")
		then(c)
		testkit.Equal(t, name+": a new packet", c.ask("a1")[0] > 1, true)
	}
}

func TestContentReturnsAfterTheSettingWasOff(t *testing.T) {
	for text, want := range map[string]Seq{"a1": 3, "a2": 2} {
		c := newCombinedCluster(t, newestBy("kind"))
		c.ask("a1")
		c.take(1, "r")
		c.changeGroup(1, newestBy(""))
		c.ask("a2")
		c.changeGroup(1, newestBy("kind"))
		testkit.Equal(t, text, c.ask(text)[0], want)
	}
}

func TestCopyIsADuplicateOnlyOfTheSamePacket(t *testing.T) {
	c := newCombinedCluster(t, nil)
	for _, x := range []struct {
		what, origin, content string
		want                  PublishResult
	}{
		{"a sender's packet", "", "x", PublishResult{Seq: 1}},
		{"its copy from the cluster that failed", "eu/4", "x", PublishResult{Seq: 1, Code: Duplicate}},
		{"a later packet with the id", "eu/7", "x", PublishResult{Seq: 2}},
		{"its resend", "eu/7", "x", PublishResult{Seq: 2, Code: Duplicate}},
		{"other content", "eu/8", "y", PublishResult{Seq: 3}},
		{"a resend of the earlier one", "eu/7", "x", PublishResult{Seq: 2, Code: Duplicate}},
		{"other content from another cluster", "us/1", "z", PublishResult{Seq: 4}},
		{"a sender's resend", "", "z", PublishResult{Seq: 4, Code: Duplicate}},
	} {
		p := packetWith(&wire.PacketFields{PacketID: "id", Content: []byte(x.content), Origin: x.origin})
		testkit.Equal(t, x.what, c.do(publishOf("r", p)).Publish[0], x.want)
	}
}

// A mirror forwards by priority, so the copies with one id arrive in any order.
func TestCopiesWithOneIDAreStoredOnceInAnyOrder(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	send := func(origins ...string) (got []string) {
		for _, origin := range origins {
			p := packetWith(&wire.PacketFields{PacketID: "id", Content: []byte(origin[:2]), Origin: origin})
			c.first().StripResend([]byte("r"), p, c.now)
			x := c.do(publishOf("r", p)).Publish[0]
			testkit.Equal(t, origin+": a conflict", x.ContentDiffers, false)
			got = append(got, fmt.Sprintf("%d new=%v logged=%v", x.Seq, x.Code == OK, len(p.Raw) > 0))
		}
		return got
	}
	testkit.Equal(t, "first sends", send("eu/7", "eu/4", "eu/5", "us/1"),
		[]string{"1 new=true logged=true", "2 new=true logged=true", "3 new=true logged=true", "4 new=true logged=true"})
	c.now += 50 * minute
	testkit.Equal(t, "resends", send("eu/5", "us/1", "eu/7", "eu/4"),
		[]string{"3 new=false logged=true", "4 new=false logged=true", "1 new=false logged=true", "2 new=false logged=true"})
	send("eu/9")
	c.erase("r", 5, "id")
	testkit.Equal(t, "after an erase", send("eu/8", "eu/9"), []string{"6 new=true logged=true", "6 new=false logged=false"})
}

func TestErasedIDStopsOnlyTheSameCopy(t *testing.T) {
	c := newCombinedCluster(t, nil)
	send := func(origin string) []any {
		p := packetWith(&wire.PacketFields{PacketID: "id", Content: []byte("x"), Origin: origin})
		c.first().StripResend([]byte("r"), p, c.now)
		return answer(len(p.Raw) > 0, c.do(publishOf("r", p)).Publish[0].Code)
	}
	send("eu/1")
	c.erase("r", 1, "id")
	testkit.Equal(t, "its resend: logged, code", send("eu/1"), answer(false, Duplicate))
	testkit.Equal(t, "a later packet", send("eu/2"), answer(true, OK))
}

func TestForgottenRepositoryRepeatsNoSequence(t *testing.T) {
	for name, c := range map[string]*testCluster{"a new cluster": newCombinedCluster(t, nil), "an upgraded one": newClusterAt(t, under(legacy.ReusedSeqs), nil)} {
		repo, last := wire.UnorderedRepo("r", "id"), Seq(0)
		for range 3 {
			x := c.do(publishOf(repo, packetWith(&wire.PacketFields{PacketID: "id"}))).Publish[0]
			c.fail(1, repo)
			c.redriveAll(1)
			testkit.Equal(t, name+": accepted, a new sequence", answer(x.Code, x.Seq > last), answer(OK, true))
			last = c.take(1, repo)[0]
			for range 3 {
				c.now += 40 * day
				c.housekeepAll(9)
			}
			_, known, _ := c.first().Repo([]byte(repo))
			testkit.Equal(t, name+": still known", known, false)
			c.setLevel(feature.Newest)
		}
	}
}

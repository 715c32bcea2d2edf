package repository

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func (c *testCluster) endDead(action DeadAction, f DeadFilter, limit uint32) DeadOutcome {
	c.t.Helper()
	return c.do(func(e *EntryBuilder) { e.AddDeadLetters(action, &f, limit) }).Dead[0]
}

// fail makes a group's worker reject the first packet of a repository.
func (c *testCluster) fail(g GroupID, repo string) Seq {
	c.t.Helper()
	x := c.mustGrant(g, repo, 1)
	seq := x.Packets[0].Seq
	if out := c.settle(Settle{Group: g, Repo: []byte(repo), Token: x.Token, Kind: SettleDead, Failed: seq}); !out.Dead {
		c.t.Fatalf("reject %d: %+v", seq, out)
	}
	return seq
}

// runMaintenance does all maintenance that is due.
func (c *testCluster) runMaintenance() {
	c.t.Helper()
	for range 100 {
		due, err := c.first().MaintenanceDue(c.now)
		if err != nil {
			c.t.Fatal(err)
		}
		if !due.Any() {
			return
		}
		c.do(func(e *EntryBuilder) {
			e.AddPark(3)
			e.AddExpire(3)
			e.AddSweep(3)
			e.AddHousekeep(3)
		})
	}
	c.t.Fatal("the upkeep does not end")
}

// finish makes a group's worker settle the next packet, which has an id, with a result.
func (c *testCluster) finish(g GroupID, id, result string) Seq {
	c.t.Helper()
	x := c.mustGrant(g, "a", 1)
	seq := x.Packets[0].Seq
	left := WorkerResult{ID: []byte(id), ContentCRC: withID(id).ContentCRC, Data: []byte(result)}
	c.settle(Settle{Group: g, Repo: []byte("a"), Token: x.Token, Through: seq, Results: []SettleResult{{Seq: seq, Result: left.Append(nil)}}})
	return seq
}

// One group's result for a redriven packet does not affect other groups. The id maps to the
// original sequence for as long as the longest result is kept.
func TestRedriveLeavesOtherGroupsAlone(t *testing.T) {
	c := newCluster(t)
	long := func(g *GroupConfig) { g.ResultTTLMs = 5 * hour }
	c.do(settings(nil, long, nil, nil))
	c.publishOne("a", withID("x"))
	answers := func(g GroupID, want PacketState, result string) {
		t.Helper()
		seq, _, found, err := c.first().FindID([]byte("a"), []byte("x"), c.now)
		if err != nil || !found || seq != 1 {
			t.Fatalf("the id stands for %d, %v, %v", seq, found, err)
		}
		kept, _, err := c.first().ResultOf(g, []byte("a"), seq, c.now)
		if err != nil || string(kept.Data) != result {
			t.Errorf("result of group %d: %q, %v", g, kept.Data, err)
		}
		if at, err := c.first().PacketStatus(g, []byte("a"), seq, 0); err != nil || at.State != want {
			t.Errorf("in group %d it stands at %+v, %v", g, at, err)
		}
	}
	c.finish(1, "x", "of 1")
	c.fail(2, "a")
	if out := c.endDead(DeadRedrive, DeadFilter{Group: 2}, 10); out.Count != 1 {
		t.Fatalf("redrive: %+v", out)
	}
	if seq := c.finish(2, "x", "of 2"); seq != 2 {
		t.Fatalf("redriven as %d", seq)
	}
	answers(1, StateDone, "of 1")
	answers(2, StateDone, "of 2")
	answers(3, StateWaiting, "")
	c.now += 4 * hour
	c.runMaintenance()
	answers(1, StateDone, "of 1")
	c.compare()
}

// An id that is reused after its window belongs to the newer packet. A late result of the older
// packet does not take it back.
func TestLateResultLeavesTheIDAlone(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.ResultTTLMs = 2 * hour }))
	c.setLevel(under(legacy.NoWaitingIDs)) // at later levels, a waiting packet keeps its id
	c.publishOne("a", withID("x"))
	c.now += hour
	if res := c.publishOne("a", withID("x")); res.Code != OK || res.Seq != 2 {
		t.Fatalf("after the window: %+v", res)
	}
	c.finish(1, "x", "late")
	if res := c.publishOne("a", withID("x")); res.Code != Duplicate || res.Seq != 2 {
		t.Fatalf("resend: %+v", res)
	}
	c.compare()
}

// A packet that blocks its lane and is redriven in place is not ended at once by its own time to
// live, its group's, or its retention.
func TestRedrivenInItsPlaceItLives(t *testing.T) {
	for name, x := range map[string]struct {
		group func(*GroupConfig)
		item  func(*PublishPacket)
		wait  int64
		first bool // it was redriven to the end of the lane before
	}{
		"its time to live":                {item: func(it *PublishPacket) { it.TTLMs = minute }, wait: 2 * minute},
		"its group's time to live":        {group: func(g *GroupConfig) { g.TimeToLiveMs = minute }, wait: 2 * minute},
		"its retention":                   {wait: 8 * day},
		"the retention of a redriven one": {first: true, wait: 8 * day},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			policy := OrderSkip
			group := func(g *GroupConfig) {
				g.OrderPolicy = policy
				if x.group != nil {
					x.group(g)
				}
			}
			if !x.first {
				policy = OrderBlock
			}
			c.do(settings(nil, group))
			it := packet("content")
			if x.item != nil {
				x.item(it)
			}
			c.publishOne("a", it)
			seq := c.fail(1, "a")
			if x.first {
				c.endDead(DeadRedrive, DeadFilter{Group: 1}, 10)
				c.do(func(e *EntryBuilder) {
					g := DefaultGroupConfig("g1")
					g.ID, g.Version, g.OrderPolicy = 1, 2, OrderBlock
					e.AddSetGroup(&g)
				})
				seq = c.fail(1, "a")
			}
			for range 2 {
				c.now += x.wait
				c.publishOne("a", packet("behind")) // published later, or it would be the one to expire
				c.runMaintenance()
				if out := c.endDead(DeadRedrive, DeadFilter{Group: 1, Repo: []byte("a"), Seq: seq}, 10); out.Count != 1 {
					t.Fatalf("redrive: %+v", out)
				}
				c.now += 2 * minute
				c.runMaintenance()
				c.replicas[0].restart()
				if at := c.fail(1, "a"); at != seq {
					t.Fatalf("granted %d, want %d in its place", at, seq)
				}
			}
			c.endDead(DeadRedrive, DeadFilter{Group: 1, Repo: []byte("a"), Seq: seq}, 10)
			c.now += 7*day + 2*minute
			c.runMaintenance()
			if d, ok, err := c.first().DeadLetter(1, []byte("a"), seq); err != nil || !ok || d.Reason != ReasonRetention {
				t.Errorf("after another retention: %+v, %v, %v", d, ok, err)
			}
			c.compare()
			checkState(t, c.replicas[0])
		})
	}
}

// A packet that became a dead letter before its delivery time keeps that time when it is redriven.
func TestRedriveKeepsTheDeliveryTime(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.OrderPolicy = OrderPark }))
	due := c.now + hour
	later := prioritized(PriorityNormal, func(it *PublishPacket) { it.DeliverAfterMs = hour })
	c.do(publishOf("a", packet("first"), later, packet("last")))
	c.fail(1, "a")
	for round := range 2 { // parked, redriven, and parked once more
		if _, n := c.depth(1); n != 3 {
			t.Fatalf("round %d: %d dead letters", round, n)
		}
		c.endDead(DeadRedrive, DeadFilter{Group: 1}, 10)
		if round == 0 {
			c.fail(1, "a")
		}
	}
	c.finish(1, "", "ok")
	c.replicas[1].restart()
	if x := c.grant(1, "a", 10); x.Code != NotReady || x.ReadyMs != due {
		t.Fatalf("granted %+v, want it at %d", x, due)
	}
	if lanes := c.runnable(1); len(lanes) != 0 {
		t.Errorf("it can run: %+v", lanes)
	}
	if c.now = due; len(c.runnable(1)) != 1 {
		t.Error("it cannot run when it is due")
	}
	if x := c.mustGrant(1, "a", 10); len(x.Packets) != 2 {
		t.Errorf("granted %+v", x)
	}
	c.compare()
	checkState(t, c.replicas[0])
}

// A command for a single dead letter has no next page, whether or not the reason matches.
func TestOneDeadLetterIsOnePage(t *testing.T) {
	for _, limit := range []uint32{1, 2} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			c := newCluster(t)
			c.do(settings(nil, nil))
			c.publish("a", 2)
			c.fail(1, "a")
			f := DeadFilter{Group: 1, Repo: []byte("a"), Seq: 1, Reason: ReasonAttempts}
			if out := c.endDead(DeadRedrive, f, limit); out.Next != nil || out.Examined != 1 || out.Count != 0 {
				t.Errorf("of another reason: %+v", out)
			}
			f.Reason = ReasonRejected
			if out := c.endDead(DeadDiscard, f, limit); out.Next != nil || out.Examined != 1 || out.Count != 1 {
				t.Errorf("of this reason: %+v", out)
			}
		})
	}
}

// A resent position whose packet was a duplicate with different content gets the same answer each
// time.
func TestContentDiffersEachTime(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil))
	c.publishOne("a", withID("x"))
	again := packetWith(&wire.PacketFields{PacketID: "x", FirstWins: true})
	again.Producer, again.Epoch, again.Sequence = []byte("p"), 1, 1
	for range 3 {
		if res := c.publishOne("a", again); res != (PublishResult{Seq: 1, Code: Duplicate, ContentDiffers: true}) {
			t.Errorf("%+v", res)
		}
	}
	c.compare()
}

func TestFirstNumberOutlivesRedrives(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	for round := range Seq(40) {
		g := c.mustGrant(1, "a", 1)
		item := g.Packets[0]
		c.do(settleOf(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: SettleDead, Failed: item.Seq}))
		x, _, err := c.first().DeadLetter(1, []byte("a"), round+1)
		if want := min(round, 1); err != nil || item.FirstSeq != want || x.FirstSeq != want {
			t.Fatalf("after %d redrives: delivery %+v, dead letter %+v, %v", round, item, x, err)
		}
		c.do(func(e *EntryBuilder) { e.AddDeadLetters(DeadRedrive, &DeadFilter{Group: 1}, 1) })
	}
}

// A reader checks the payload against its reference, so no field may be lost on the way.
func TestReferenceSurvivesDeadLettersAndRedrives(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	p := packet("second")
	c.do(publishOf("a", packet("first"), p))
	at := func(s string) uint32 { return uint32(bytes.Index(c.log[1], []byte(s))) }
	ref := Ref{Index: 2, Base: at("first"), Offset: at("second"), Length: 6, CRC: p.RawCRC}
	c.finish(1, "", "")
	want := GrantedPacket{Seq: 2, Ref: ref, AcceptedMs: c.now}
	for range 3 {
		c.now += second
		x := c.mustGrant(1, "a", 9)
		testkit.Equal(t, "granted", x.Packets, []GrantedPacket{want})
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Kind: SettleDead, Failed: want.Seq, Error: []byte("no")})
		testkit.Equal(t, "dead letter", answer(c.first().DeadLetter(1, []byte("a"), want.Seq)), answer(DeadLetter{
			Repo: "a", Seq: want.Seq, Reason: ReasonRejected, Attempts: 1, Failures: []Failure{{AtMs: c.now, Error: "no", Worker: Worker{Name: "w"}}},
			AtMs: c.now, RedriveOf: want.RedriveOf, FirstSeq: want.FirstSeq, Ref: ref, AcceptedMs: want.AcceptedMs,
		}, true, nil))
		for seq := Seq(2); seq <= want.Seq; seq++ {
			testkit.Equal(t, "found by an earlier sequence", answer(c.first().FindDeadLetter([]byte("a"), seq)), answer("g1", want.Seq, nil))
		}
		testkit.Equal(t, "a page of none", answer(c.first().DeadLetters(1, nil, nil, 0)), answer([]DeadLetter(nil), []byte(nil), nil))
		testkit.Equal(t, "redrive", c.endDead(DeadRedrive, DeadFilter{Group: 1, Tag: 7}, 9), DeadOutcome{Tag: 7, Examined: 1, Count: 1})
		want = GrantedPacket{Seq: want.Seq + 1, Ref: ref, AcceptedMs: c.now, RedriveOf: want.Seq, FirstSeq: 2}
	}
}

func TestOriginalSequenceSurvivesManyRedrives(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publishOne("a", withID("x"))
	for range maxEarlierSeqs + 2 {
		c.fail(1, "a")
		c.endDead(DeadRedrive, DeadFilter{Group: 1}, 9)
	}
	x := c.mustGrant(1, "a", 1)
	first := x.Packets[0].FirstSeq
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Kind: SettleRelease})
	c.finish(1, "x", "ok")
	testkit.Equal(t, "first sequence, and that of the id", []Seq{first, c.publishOne("a", withID("x")).Seq}, []Seq{1, 1})
}

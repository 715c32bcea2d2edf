package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

// resultOf checks a packet's result, or that it has none.
func (c *testCluster) resultOf(seq Seq, want string) {
	c.t.Helper()
	x, ok, err := c.first().ResultOf(1, []byte("a"), seq, c.now)
	if err != nil || ok != (want != "") || ok && string(x.Data) != want {
		c.t.Fatalf("result of %d at %d: %+v, %v, %v, want %q", seq, c.now, x, ok, err, want)
	}
}

func (c *testCluster) settleWith(left *WorkerResult) Seq {
	c.t.Helper()
	g := c.mustGrant(1, "a", 1)
	seq := g.Packets[0].Seq
	out := c.settle(Settle{
		Group: 1, Repo: []byte("a"), Token: g.Token, Through: seq, Results: []SettleResult{{Seq: seq, Result: left.Append(nil)}},
	})
	if out.Code != OK {
		c.t.Fatalf("settle %d: %+v", seq, out)
	}
	return seq
}

// A result expires at the exact millisecond of its group's or its kind's time to live, with or
// without housekeeping. Later changes to the group's settings do not affect it.
func TestResultTimeToLive(t *testing.T) {
	for _, x := range []struct {
		name   string
		kind   string
		change func(g *GroupConfig)
		want   int64
	}{
		{"the cluster's", "", nil, hour},
		{"the group's", "", func(g *GroupConfig) { g.ResultTTLMs = 2 * minute }, 2 * minute},
		{"the kind's", "review", func(g *GroupConfig) { g.ResultTTLMs = 2 * minute; g.SetKindTTL("review", 7*hour) }, 7 * hour},
		{"another kind's", "index", func(g *GroupConfig) { g.ResultTTLMs = 2 * minute; g.SetKindTTL("review", 7*hour) }, 2 * minute},
		{"taken back", "review", func(g *GroupConfig) { g.SetKindTTL("review", 7*hour); g.SetKindTTL("review", 0) }, hour},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newCluster(t)
			c.do(settings(nil, x.change))
			c.publish("a", 1)
			seq := c.settleWith(&WorkerResult{Kind: []byte(x.kind), Compressed: true, Data: []byte("ok")})
			c.do(func(e *EntryBuilder) {
				g := DefaultGroupConfig("g1")
				g.ID, g.Version, g.ResultTTLMs = 1, 2, second
				e.AddSetGroup(&g)
			})
			for _, after := range []int64{0, x.want - 1} {
				c.now += after
				c.do(func(e *EntryBuilder) { e.AddHousekeep(100) })
				c.resultOf(seq, "ok")
			}
			if got, _, _ := c.first().ResultOf(1, []byte("a"), seq, c.now); !got.Compressed || got.UntilMs != c.now+1 {
				t.Fatalf("result: %+v, now %d", got, c.now)
			}
			c.now++ // without an entry, so the log time stands still
			c.resultOf(seq, "")
			c.now += 10 * hour
			if due, err := c.first().MaintenanceDue(c.now); err != nil || !due.Housekeep {
				t.Fatalf("due: %+v, %v", due, err)
			}
			c.do(func(e *EntryBuilder) { e.AddHousekeep(100) })
			for k := range c.replicas[0].state.all() {
				if k[2] == record.TableResult {
					t.Fatalf("not swept: %x", k)
				}
			}
			c.compare()
		})
	}
}

// A resend under the id of a packet whose result is kept is a duplicate, long after the
// dedup window that began when it was accepted.
func TestResultKeepsItsID(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.ResultTTLMs = 5 * hour; g.SetKindTTL("short", minute) }))
	resend := func(id string, code Code, seq Seq) {
		t.Helper()
		if res := c.publishOne("a", withID(id)); res.Code != code || res.Seq != seq || res.ContentDiffers {
			t.Fatalf("resend of %s at %d: %+v", id, c.now, res)
		}
	}
	resend("long", OK, 1)
	resend("short", OK, 2)
	c.now += 50 * minute
	crc := withID("x").ContentCRC
	c.settleWith(&WorkerResult{ID: []byte("long"), ContentCRC: crc, Data: []byte("1")})
	c.settleWith(&WorkerResult{Kind: []byte("short"), ID: []byte("short"), ContentCRC: crc, Data: []byte("2")})
	c.now += 10*minute - 1
	resend("short", Duplicate, 2) // its window is not cut short by its result's end
	c.now++
	resend("short", OK, 3)
	for range 9 { // housekeeping keeps the id while it is valid
		resend("long", Duplicate, 1)
		c.do(func(e *EntryBuilder) { e.AddHousekeep(100) })
		c.now += 30 * minute
		c.replicas[0].restart()
	}
	c.now += 20*minute - 1
	resend("long", Duplicate, 1)
	c.resultOf(1, "1")
	c.now++
	resend("long", OK, 4)
	c.compare()
}

// A redriven packet's result is also found by its earlier sequence and by its id.
func TestResultOfARedrivenPacket(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	if res := c.publishOne("a", withID("x")); res.Code != OK {
		t.Fatalf("publish: %+v", res)
	}
	stands := func(want PacketState, at Seq) {
		t.Helper()
		x, err := c.first().PacketStatus(1, []byte("a"), 1, 0)
		if err != nil || x.State != want || x.Seq != at {
			t.Fatalf("stands at %+v, %v, want %d at %d", x, err, want, at)
		}
	}
	stands(StateWaiting, 1)
	g := c.mustGrant(1, "a", 1)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: SettleDead, Failed: 1, Error: []byte("no")})
	stands(StateDead, 1)
	c.do(func(e *EntryBuilder) { e.AddDeadLetters(DeadRedrive, &DeadFilter{Group: 1}, 10) })
	stands(StateWaiting, 2)
	seq := c.settleWith(&WorkerResult{ID: []byte("x"), ContentCRC: withID("x").ContentCRC, Data: []byte("ok")})
	stands(StateDone, 1)
	c.resultOf(1, "ok")
	c.resultOf(seq, "ok")
	if res := c.publishOne("a", withID("x")); res.Code != Duplicate || res.Seq != 1 {
		t.Fatalf("resend: %+v", res)
	}
	if x, err := c.first().PacketStatus(1, []byte("a"), 99, 0); err != nil || x.State != StateUnknown {
		t.Fatalf("a number that was never given out: %+v, %v", x, err)
	}
	c.compare()
}

func TestLeftDecodesWhatItEncoded(t *testing.T) {
	for i, x := range []WorkerResult{
		{},
		{Data: []byte("plain")},
		{Compressed: true, Kind: []byte("review"), Data: []byte{0, 1}},
		{ID: []byte("id"), ContentCRC: 7, Kind: []byte("k"), Data: []byte("d")},
	} {
		var got WorkerResult
		b := x.Append(nil)
		if err := got.Decode(b); err != nil || fmt.Sprint(got) != fmt.Sprint(x) {
			t.Errorf("%d: %+v became %+v: %v", i, x, got, err)
		}
		if err := got.Decode(append([]byte{record.ResultRedirect}, b[1:]...)); err == nil {
			t.Errorf("%d: unknown flags decode", i)
		}
	}
	if err := (&WorkerResult{}).Decode(nil); err == nil {
		t.Error("nothing decodes")
	}
}

// However often a packet was redriven, its original sequence and its latest ones find its state.
func TestResultOfAPacketRedrivenAgainAndAgain(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	stands := func(seq Seq, want PacketState, at Seq) {
		t.Helper()
		x, err := c.first().PacketStatus(1, []byte("a"), seq, 0)
		if err != nil || x.State != want || want != StateDone && x.Seq != at {
			t.Fatalf("%d stands at %+v, %v, want %d at %d", seq, x, err, want, at)
		}
	}
	numbers := []Seq{1}
	for range maxEarlierSeqs + 3 {
		g := c.mustGrant(1, "a", 1)
		last := g.Packets[0].Seq
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Kind: SettleDead, Failed: last})
		known := append(numbers[max(1, len(numbers)-maxEarlierSeqs+1):], numbers[0])
		for _, seq := range known {
			stands(seq, StateDead, last)
		}
		c.replicas[1].restart()
		c.do(func(e *EntryBuilder) { e.AddDeadLetters(DeadRedrive, &DeadFilter{Group: 1}, 10) })
		info, _, _ := c.first().Repo([]byte("a"))
		for _, seq := range known {
			stands(seq, StateWaiting, info.Head)
		}
		numbers = append(numbers, info.Head)
	}
	c.settleWith(&WorkerResult{Data: []byte("ok")})
	for i := len(numbers) - 1; i >= len(numbers)-1-maxEarlierSeqs; i-- {
		c.resultOf(numbers[i], "ok")
		stands(numbers[i], StateDone, 0)
	}
	c.resultOf(numbers[0], "ok")
	c.resultOf(numbers[1], "")
	c.compare()
	checkState(t, c.replicas[0])
}

// Two packets have the same id. The newer one takes the id over, for as long as the older one's result is kept.
func TestNewerPacketKeepsTheIDAsLongAsAnyResult(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, func(g *GroupConfig) { g.ResultTTLMs = minute; g.SetKindTTL("long", 6*hour) }))
	c.setLevel(under(legacy.NoWaitingIDs)) // at later levels, a waiting packet keeps its id
	for range 2 {
		c.publishOne("a", withID("x"))
		c.now += hour
	}
	until := c.now + 6*hour
	c.settleWith(&WorkerResult{Kind: []byte("long"), ID: []byte("x")})
	c.now += hour // another bucket
	c.settleWith(&WorkerResult{ID: []byte("x")})
	c.replicas[0].restart()
	c.now = until - 1
	testkit.Equal(t, "before the end", c.publishOne("a", withID("x")).Seq, 2)
	c.now++
	testkit.Equal(t, "at the end", c.publishOne("a", withID("x")).Seq, 3)
}

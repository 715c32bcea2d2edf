package repository

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/testkit"
)

// newCancelCluster returns a partition with the given groups.
func newCancelCluster(t *testing.T, groups ...func(*GroupConfig)) *testCluster {
	c := newCluster(t)
	c.do(settings(nil, groups...))
	return c
}

func packetWithID(id string) *PublishPacket {
	p := packet("content of " + id)
	p.ID = []byte(id)
	return p
}

func (c *testCluster) cancel(repo string, seq Seq, id string) WithdrawOutcome {
	w := &Withdraw{Repo: []byte(repo), Seq: seq, ID: []byte(id), ContentCRC: packetWithID(id).ContentCRC}
	return c.do(func(e *EntryBuilder) { e.AddCancel(w) }).Withdrawn[0]
}

func (c *testCluster) erase(repo string, seq Seq, id string) WithdrawOutcome {
	return c.do(func(e *EntryBuilder) { e.AddErase(&Withdraw{Repo: []byte(repo), Seq: seq, ID: []byte(id)}) }).Withdrawn[0]
}

func (c *testCluster) stateOf(g GroupID, repo string, seq Seq) PacketState {
	return testkit.Must(c.first().PacketStatus(g, []byte(repo), seq, 0)).State
}

// housekeepAll runs housekeeping until none is due, and returns the number of entries.
func (c *testCluster) housekeepAll(limit uint32) (entries int) {
	for ; c.dueIn(0).Housekeep; entries++ {
		if c.do(housekeepOf(limit)); entries > 1000 {
			c.t.Fatal("housekeeping does not end")
		}
		c.replicas[1].restart()
	}
	return entries
}

// tablesWith lists the table of each record whose value contains text, in either replica.
func (c *testCluster) tablesWith(text string) (tables []byte) {
	for _, rep := range c.replicas {
		for k, v := range rep.state.all() {
			if bytes.Contains(v, []byte(text)) {
				tables = append(tables, k[2])
			}
		}
	}
	return tables
}

func TestCancelIsRememberedForADedupWindow(t *testing.T) {
	c := newCancelCluster(t, nil, nil)
	c.publishOne("a", packetWithID("x"))
	c.complete(1, "a", 1)
	c.mustGrant(2, "a", 1)
	c.now += 50 * minute
	want := WithdrawOutcome{Seq: 1, Cancelled: true, Groups: []string{"g2"}, Leased: []string{"g2"}}
	testkit.Equal(t, "outcome", c.cancel("a", 1, "x"), want)
	c.now += hour - 1
	c.housekeepAll(10)
	testkit.Equal(t, "repeated", c.cancel("a", 1, "x"), want)
	testkit.Equal(t, "counted again", c.replicas[0].eff.Results.Cancelled, 0)
	testkit.Equal(t, "states", answer(c.stateOf(1, "a", 1), c.stateOf(2, "a", 1)), answer(StateDone, StateCancelled))
	testkit.Equal(t, "resend", c.publishOne("a", packetWithID("x")).Code, Duplicate)
	c.now++
	c.housekeepAll(10)
	testkit.Equal(t, "resend after the window", c.publishOne("a", packetWithID("x")).Code, OK)
	testkit.Equal(t, "records", c.records(record.TableCancelled, record.TableRecheck), []int{0, 0})
	testkit.Equal(t, "never assigned", c.cancel("a", 3, ""), WithdrawOutcome{})
}

func TestCancelByTheSequenceOfARedrive(t *testing.T) {
	c := newCancelCluster(t, nil, nil)
	c.publish("a", 1)
	c.fail(1, "a")
	c.redriveAll(1)
	want := WithdrawOutcome{Seq: 1, Cancelled: true, Groups: []string{"g1", "g2"}}
	testkit.Equal(t, "outcomes", answer(c.cancel("a", 2, ""), c.cancel("a", 2, ""), c.cancel("a", 1, "")), answer(want, want, want))
	testkit.Equal(t, "state", c.stateOf(1, "a", 2), StateCancelled)
	checkState(t, c.replicas[0])
}

func TestEraseBlanksTheSpillOfNeighbouringRuns(t *testing.T) {
	for name, priorities := range map[string][]Priority{
		"first of its run":         {PriorityNormal, PriorityNormal},
		"between another priority": {PriorityLow, PriorityNormal, PriorityLow},
	} {
		c := newCancelCluster(t, nil)
		var list []*PublishPacket
		for _, priority := range priorities {
			list = append(list, packet("public"))
			list[len(list)-1].Priority = priority
		}
		at := len(list) - 2
		list[at] = packet("secret")
		c.do(publishOf("a", list...))
		ref := testkit.Must(c.first().Packets([]byte("a"), Seq(at+1), 1, nil))[0].Ref
		c.spillAll(c.replicas[0])
		c.complete(1, "a", 1)
		x := c.erase("a", Seq(at+1), "")
		c.spillAll(c.replicas[1])
		testkit.Equal(t, name, answer(x.Cancelled, c.tablesWith("secret")), answer(false, []byte(nil)))
		testkit.Equal(t, "an old reference", answer(c.first().ReadSpill(ref)), answer([]byte(nil), false, nil))
		testkit.Equal(t, "the next packet", c.payload(c.replicas[0], c.mustGrant(1, "a", 1).Packets[0].Ref), "public")
		testkit.Equal(t, "a repetition", answer(c.erase("a", Seq(at+1), "").Index, c.first().LastErase()), answer(x.Index, x.Index))
		c.replicas[0].restart()
		testkit.Equal(t, "after a restart", c.first().LastErase(), x.Index)
	}
}

func TestEraseBlanksAPacketThatLeftTheEndOfItsRun(t *testing.T) {
	c := newCancelCluster(t, nil)
	c.publishRun("a", 2)
	c.do(publishOf("a", packet("public"), packet("secret")))
	c.publishRun("a", 2)
	c.spillAll(c.replicas[0])
	c.cancel("a", 4, "")
	testkit.Equal(t, "after the cancel", c.tablesWith("secret"), []byte{record.TableSpill})
	c.erase("a", 4, "")
	testkit.Equal(t, "after the erase", c.tablesWith("secret"), nil)
}

func TestEraseReachesDeletedGroups(t *testing.T) {
	c := newCancelCluster(t, nil, nil, nil, nil)
	c.do(publishOf("a", packet("secret")))
	for g, s := range []Settle{
		{Through: 1, Results: []SettleResult{leftWith(1, "secret")}},
		{Kind: SettleRetry, Failed: 1, Error: []byte("secret")},
		{Kind: SettleDead, Failed: 1, Error: []byte("secret")},
		{Kind: SettleDead, Failed: 1},
	} {
		s.Group, s.Repo = GroupID(g+1), []byte("a")
		s.Token = c.mustGrant(s.Group, "a", 1).Token
		c.settle(s)
	}
	c.redriveAll(4)
	c.spillAll(c.replicas[0])
	for g := range GroupID(4) {
		c.do(func(e *EntryBuilder) { e.AddDropGroup(g + 1) })
	}
	c.erase("a", 1, "")
	testkit.Equal(t, "left", c.tablesWith("secret"), nil)
	c.removeAll(10)
	checkState(t, c.replicas[0])
}

func TestIDIsKnownWhileItsPacketWaits(t *testing.T) {
	for _, ns := range []namespace.ID{namespace.Default, 7} {
		c := newCancelCluster(t)
		repo, g := ns.Qualify("a"), DefaultGroupConfig(ns.Qualify("g"))
		g.ID = 1
		c.do(func(e *EntryBuilder) { e.AddSetNamespace(&NamespaceConfig{ID: ns, Version: 1}); e.AddSetGroup(&g) })
		for i := range 20 {
			c.publishOne(repo, packetWithID(fmt.Sprint(i+1)))
		}
		c.complete(1, repo, 5)
		known := func() (n int) {
			for i := range 20 {
				if _, _, found, _ := c.first().FindID([]byte(repo), fmt.Append(nil, i+1), c.now); found {
					n++
				}
			}
			return n
		}
		c.now += 2 * hour
		testkit.Equal(t, "known before housekeeping", known(), 15)
		testkit.Equal(t, "entries of three ids", c.housekeepAll(3), 7)
		testkit.Equal(t, "known after it", answer(known(), c.records(record.TableID, record.TableWaitingID)), answer(15, []int{0, 15}))
		testkit.Equal(t, "resend", c.publishOne(repo, packetWithID("20")), PublishResult{Seq: 20, Code: Duplicate})

		c.complete(1, repo, 5)
		testkit.Equal(t, "known after more were settled", known(), 10)
		c.now += hour
		c.do(housekeepOf(100))
		c.replicas[0].eff.Each(func(kind OpKind, key, _ []byte) {
			testkit.Equal(t, "an id is written again", key[2] == record.TableWaitingID && kind != OpDelete, false)
		})
		testkit.Equal(t, "stored", c.records(record.TableWaitingID), []int{10})
		c.cancel(repo, 11, "11")
		if ns == namespace.Default {
			c.complete(1, repo, 9)
		} else {
			c.do(func(e *EntryBuilder) { e.AddDropNamespace(ns) })
			c.do(removeOf(1000))
		}
		c.now += hour
		c.housekeepAll(3)
		testkit.Equal(t, "left", answer(c.records(record.TableWaitingID, record.TableCancelled, record.TableRecheck), c.first().state.Carry.Repos), answer([]int{0, 0, 0}, uint64(0)))
	}
}

func TestYoungBacklogsAreSkippedWhenABucketExpires(t *testing.T) {
	c := newCancelCluster(t, nil)
	for i := range 200 {
		c.publishOne("a", packetWithID(fmt.Sprint(i)))
		c.complete(1, "a", 1)
	}
	c.now += 2 * hour
	c.publishOne("a", packetWithID("young"))
	testkit.Equal(t, "work", c.do(housekeepOf(1000)).WorkDone, 1)
	testkit.Equal(t, "records", c.records(record.TableID, record.TableWaitingID), []int{1, 0})
}

// An expired bucket that waits for housekeeping must not make the others longer.
func TestBucketsKeepTheirLengthBesideExpiredOnes(t *testing.T) {
	c := newCancelCluster(t, nil)
	for i := range 20 {
		c.publishOne("a", packetWithID(fmt.Sprint(i)))
		b := c.first().state.Buckets[len(c.first().state.Buckets)-1]
		testkit.Equal(t, "length", b.EndMs-b.StartMs, 10*minute)
		c.housekeepAll(10)
		c.now += 10 * minute
	}
}

func TestGoldenBytesOfCancel(t *testing.T) {
	m := &Machine{state: state.Partition{Keys: record.Keys{Partition: 0x0102}}}
	w := &Withdraw{Repo: []byte("a"), Seq: 300, ID: []byte("x"), ContentCRC: 5, Ref: Ref{Index: 77, Base: 40, Offset: 41, Length: 9, CRC: 6}, Tag: 2}
	cancelled := record.Cancellation{Seq: 300, AtMs: 1000, ErasedAt: 77, Cancelled: true, LastGroup: 9, Groups: []GroupID{1, 2}, Leased: []GroupID{2}}
	command := func(add func(*EntryBuilder, *Withdraw)) []byte {
		return entry(0, func(e *EntryBuilder) { add(e, w) })[len(entry(0, func(*EntryBuilder) {})):]
	}
	for want, got := range map[string][]byte{
		"1e01100000000161ac02020501784d28290900000000": command((*EntryBuilder).AddCancel),
		"1f01100000000161ac02020001784d28290900000000": command((*EntryBuilder).AddErase),
		"0101ac02e8074d090201020102":                   cancelled.Append(nil),
		"010308e8070178":                               (&record.IDCarry{Repos: 3, Bucket: 8, EndMs: 1000, Next: []byte("x")}).Append(nil),
		"010220610001000000000000012c":                 state.CloneKey(m.state.Keys.Cancelled("a", 300)),
		"01022161000178":                               state.CloneKey(m.state.Keys.WaitingID("a", []byte("x"))),
		"01022200000000000003e8610001000000000000012c": state.CloneKey(m.state.Keys.Recheck(1000, "a", 300)),
		"0180000000":                                   (&record.Repo{HasWaitingIDs: true}).Append(nil),
	} {
		testkit.Equal(t, "bytes", hex.EncodeToString(got), want)
	}
}

func FuzzCancelRecords(f *testing.F) {
	f.Add((&record.Cancellation{Seq: 3, Cancelled: true, Groups: []GroupID{1}}).Append(nil))
	f.Add((&record.IDCarry{Repos: 3, Bucket: 8, EndMs: 1000, Next: []byte("x")}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var cancelled, again record.Cancellation
		if cancelled.Decode(b) == nil {
			testkit.Equal(t, "record", answer(again.Decode(cancelled.Append(nil)), &again), answer(nil, &cancelled))
		}
		var carry, next record.IDCarry
		if carry.Decode(b) == nil {
			testkit.Equal(t, "carry", answer(next.Decode(carry.Append(nil)), &next), answer(nil, &carry))
		}
	})
}

// returnSecond leases two packets of the repository "a" in group 1, and gives up the second one.
func (c *testCluster) returnSecond() Settle {
	x := c.mustGrant(1, "a", 2)
	c.settle(Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Failed: x.Packets[1].Seq})
	return Settle{Group: 1, Repo: []byte("a"), Token: x.Token, Through: x.Packets[0].Seq}
}

func TestCancelOfAReturnedPacketKeepsTheLease(t *testing.T) {
	c := newClusterAt(t, feature.Newest, func(g *GroupConfig) { g.Filter.Kinds = []string{"push"} })
	c.finishWalks()
	c.do(publishOf("a", packetOfKind("1", "push"), packetOfKind("2", "push")))
	first := c.returnSecond()
	c.cancel("a", 2, "2")
	testkit.Equal(t, "outcome", c.settle(first), SettleOutcome{Code: OK, Ended: true})
}

func TestLateDoneOfAReturnedPacketKeepsTheLease(t *testing.T) {
	c := newCancelCluster(t, func(g *GroupConfig) { g.LateDone = true })
	c.publishRun("a", 2)
	late := Settle{Group: 1, Repo: []byte("a"), Token: c.mustGrant(1, "a", 2).Token, Ahead: []Seq{2}, Late: true}
	c.release(1, "a")
	first := c.returnSecond()
	testkit.Equal(t, "codes", answer(c.settle(late).Code, c.settle(first).Code), answer(OK, OK))
	testkit.Equal(t, "delivered afterwards", c.got(1, "a"), nil)
}

// The leader may still have the error text of a returned packet, and logs it with the end of the lease.
func TestErasedPacketIsLostToTheLeaseThatReturnedIt(t *testing.T) {
	c := newCancelCluster(t, nil)
	c.publishRun("a", 2)
	token := c.returnSecond().Token
	c.erase("a", 2, "")
	lost := func(seq Seq) bool { return c.first().LostSinceErase(1, []byte("a"), token, seq) }
	testkit.Equal(t, "lost", answer(lost(1), lost(2)), answer(false, true))
}

package repository

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func windowed(id string, ms int64) *PublishPacket {
	return packetWith(&wire.PacketFields{PacketID: id, IDWindow: time.Duration(ms) * time.Millisecond})
}

// inBothNamespaces runs a test in the default namespace and in another. The group 1 takes every packet.
func inBothNamespaces(t *testing.T, name string, run func(t *testing.T, c *testCluster, ns namespace.ID)) {
	for _, ns := range []namespace.ID{namespace.Default, 7} {
		t.Run(fmt.Sprint(name, " in ", ns), func(t *testing.T) {
			c := newClusterAt(t, feature.Newest)
			c.do(together(setNamespaceOf(ns, 1, Limits{}), setGroupIn(ns, 1, nil), backfillOf(1, 9)))
			run(t, c, ns)
		})
	}
}

// advanceTo sets the clock, and runs the maintenance that is due then.
func (c *testCluster) advanceTo(ms int64) { c.maintainFor(ms-c.now, ms-c.now) }

func (c *testCluster) seqOfID(repo, id string) Seq {
	seq, _, _, err := c.first().FindID([]byte(repo), []byte(id), c.now)
	testkit.NoError(c.t, err)
	return seq
}

func (c *testCluster) settleWithWindowedResult(repo, id string) {
	x := c.mustGrant(1, repo, 1)
	result := WorkerResult{ID: []byte(id), IDHasWindow: true, Data: []byte("result")}
	c.settleLease(repo, Settle{Results: []SettleResult{{Seq: x.Packets[0].Seq, Result: result.Append(nil)}}})
}

func (c *testCluster) cancelWindowed(repo string, seq Seq, id string) {
	c.do(func(e *EntryBuilder) {
		e.AddCancel(&Withdraw{Repo: []byte(repo), Seq: seq, ID: []byte(id), IDHasWindow: true})
	})
}

func TestIDLastsExactlyForItsOwnWindow(t *testing.T) {
	for name, meanwhile := range map[string]func(c *testCluster, repo string){
		"waiting":       func(*testCluster, string) {},
		"done":          func(c *testCluster, repo string) { c.take(1, repo) },
		"with a result": func(c *testCluster, repo string) { c.settleWithWindowedResult(repo, "id") },
		"cancelled":     func(c *testCluster, repo string) { c.cancel(repo, 1, "id") },
	} {
		for _, windowMs := range []int64{second, 5 * minute, hour, 3 * day} {
			for _, plain := range []string{"r", wire.UnorderedRepo("r", "id")} {
				inBothNamespaces(t, fmt.Sprint(name, " ", windowMs), func(t *testing.T, c *testCluster, ns namespace.ID) {
					repo, end := ns.Qualify(plain), c.now+windowMs
					c.publishOne(repo, windowed("id", windowMs))
					c.advanceTo(c.now + windowMs/2)
					meanwhile(c, repo)
					c.advanceTo(end - 1)
					c.replicas[0].restart()
					testkit.Equal(t, "within the window", c.publishOne(repo, windowed("id", windowMs)), PublishResult{Code: Duplicate, Seq: 1})
					c.advanceTo(end)
					testkit.Equal(t, "lookup at the end", c.seqOfID(repo, "id"), Seq(0))
					testkit.Equal(t, "at the end", c.publishOne(repo, windowed("id", windowMs)), PublishResult{Seq: 2})
					c.advanceTo(end + windowMs - 1)
					testkit.Equal(t, "lookup of the newest", c.seqOfID(repo, "id"), Seq(2))
					c.advanceTo(end + 2*windowMs + minute)
					testkit.Equal(t, "records", c.records(record.TableID, record.TableWaitingID), []int{0, 0})
				})
			}
		}
	}
}

func TestIDWithAnEndedWindowIsNotRenewed(t *testing.T) {
	for name, end := range map[string]func(c *testCluster, repo string){
		"by a result": func(c *testCluster, repo string) { c.settleWithWindowedResult(repo, "id") },
		"by a cancel": func(c *testCluster, repo string) { c.cancelWindowed(repo, 1, "id") },
	} {
		inBothNamespaces(t, name, func(t *testing.T, c *testCluster, ns namespace.ID) {
			repo := ns.Qualify("r")
			c.publishOne(repo, windowed("id", minute))
			c.advanceTo(c.now + 10*minute)
			end(c, repo)
			testkit.Equal(t, "receipt", c.publishOne(repo, windowed("id", minute)), PublishResult{Seq: 2})
		})
	}
}

func TestFirstPacketDecidesHowLongAnIDLasts(t *testing.T) {
	inBothNamespaces(t, "", func(t *testing.T, c *testCluster, ns namespace.ID) {
		repo, plain := ns.Qualify("r"), packetWith(&wire.PacketFields{PacketID: "id"})
		c.publishOne(repo, windowed("id", minute))
		testkit.Equal(t, "without a window, within the first", c.publishOne(repo, plain).Code, Duplicate)
		c.advanceTo(c.now + minute)
		testkit.Equal(t, "without a window", c.publishOne(repo, plain), PublishResult{Seq: 2})
		c.advanceTo(c.now + 3*hour)
		testkit.Equal(t, "while that packet waits", c.publishOne(repo, windowed("id", minute)).Seq, Seq(2))
		c.take(1, repo)
		testkit.Equal(t, "after it", c.publishOne(repo, windowed("id", minute)), PublishResult{Seq: 3})
	})
}

func TestIDWindowWithOtherFields(t *testing.T) {
	for name, x := range map[string]struct {
		fields  wire.PacketFields
		lastsMs int64
	}{
		"by content":      {wire.PacketFields{IDByContent: true}, minute},
		"a webhook":       {wire.PacketFields{Webhook: true}, minute},
		"a mirror's copy": {wire.PacketFields{Origin: "eu/5"}, hour},
	} {
		inBothNamespaces(t, name, func(t *testing.T, c *testCluster, ns namespace.ID) {
			x.fields.PacketID, x.fields.IDWindow = wire.ContentID(0, "", nil, nil), time.Minute
			repo, p, end := ns.Qualify("r"), packetWith(&x.fields), c.now+x.lastsMs
			c.publishOne(repo, p)
			c.settleWithWindowedResult(repo, x.fields.PacketID)
			c.advanceTo(end - 1)
			testkit.Equal(t, "within the window", c.publishOne(repo, p), PublishResult{Code: Duplicate, Seq: 1})
			c.advanceTo(end)
			testkit.Equal(t, "at the end", c.publishOne(repo, p), PublishResult{Seq: 2})
		})
	}
}

func TestCancellationOutlastsALongIDWindow(t *testing.T) {
	c := newClusterAt(t, feature.Newest, nil)
	c.publishOne("r", windowed("id", day))
	c.cancelWindowed("r", 1, "id")
	c.maintainFor(23*hour, hour)
	testkit.Equal(t, "state", c.stateOf(1, "r", 1), StateCancelled)
}

// idWindow returns the packet's own id window, or 0.
func (p *modelPacket) idWindow() int64 { return wire.ProvenanceOf([]byte(p.content)).IDWindowMs }

func TestIDWindowsAgainstModel(t *testing.T) {
	for i := range uint64(cmp.Or(*modelSeeds, 5)) {
		t.Run(fmt.Sprint(*modelFirst+i), func(t *testing.T) {
			m := newCostlyModel(t, *modelFirst+i)
			m.idWindows = true
			for step := 0; step < 400 && !t.Failed(); step++ {
				if m.step(); step%5 == 0 {
					m.checkIDsAndErased(m.replicas[step/5%2])
				}
			}
			m.drain()
		})
	}
}

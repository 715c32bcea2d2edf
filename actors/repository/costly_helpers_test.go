package repository

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// newCostlyCluster returns a partition at the newest level. Each function argument creates one group, and can edit its
// default settings. The partition's records are checked when the test ends.
func newCostlyCluster(t testing.TB, groups ...func(*GroupConfig)) *testCluster {
	return newClusterAt(t, feature.Newest, groups...)
}

// newCombinedCluster returns a partition at the newest level. Each function argument creates one group, and can edit its settings.
func newCombinedCluster(t testing.TB, groups ...func(*GroupConfig)) *testCluster {
	return newClusterAt(t, feature.Newest, groups...)
}

// previousLevel is the level of the previous release, and the lowest at which a partition serves.
const previousLevel = feature.Newest - 1

// under returns the last level with an old rule. It is for tests of how today's rules treat what that level has stored.
func under(rule legacy.Rule) uint64 { return uint64(rule) - 1 }

// setLevel changes the feature level. A test about an older level calls it before it uses the partition.
func (c *testCluster) setLevel(level uint64) {
	cfg := c.first().Config()
	cfg.Version, cfg.FeatureLevel = cfg.Version+1, level
	c.do(func(e *EntryBuilder) { e.AddConfigure(&cfg) })
}

func newClusterAt(t testing.TB, level uint64, groups ...func(*GroupConfig)) *testCluster {
	c := newCluster(t)
	c.do(settings(func(c *Config) { c.FeatureLevel = level }, groups...))
	for i := range groups {
		c.do(backfillOf(GroupID(i+1), 10))
	}
	t.Cleanup(func() { checkState(t, c.replicas[0]) })
	return c
}

func newestBy(by string) func(*GroupConfig) { return func(g *GroupConfig) { g.NewestBy = by } }

// changeGroup applies a new version of a group's settings.
func (c *testCluster) changeGroup(id GroupID, change func(*GroupConfig)) *Results {
	g, _ := c.first().GroupByID(id)
	g.Version++
	change(&g)
	return c.do(func(e *EntryBuilder) { e.AddSetGroup(&g) })
}

// valued returns a packet with the given kind and the metadata keys "v" and "n". Empty values are omitted.
func valued(kind, v, n string) *PublishPacket {
	f := wire.PacketFields{RepoID: "r", Kind: kind, Content: []byte("x"), Metadata: map[string]string{}}
	for name, value := range map[string]string{"v": v, "n": n} {
		if value != "" {
			f.Metadata[name] = value
		}
	}
	return packet(string(wire.AppendPacket(nil, &f)))
}

// push publishes one packet for each value to the repository "r", in one entry. The value is used as the packet's
// kind and as its metadata "v". The metadata "n" holds the packet's sequence.
func (c *testCluster) push(values ...string) *Results {
	info, _, _ := c.first().Repo([]byte("r"))
	var list []*PublishPacket
	for i, v := range values {
		list = append(list, valued(v, v, fmt.Sprint(int(info.Head)+1+i)))
	}
	return c.do(publishOf("r", list...))
}

// describeGranted formats a packet's sequence. If the packet has superseded others, it adds their number and the oldest one's metadata "n".
func describeGranted(p *GrantedPacket) string {
	if p.Replaces == nil {
		return fmt.Sprint(p.Seq)
	}
	from := ""
	p.Replaces.EachMetadata(func(k, v []byte) {
		if string(k) == "n" {
			from = string(v)
		}
	})
	return fmt.Sprintf("%d for %d from %s", p.Seq, p.Replaces.Count, from)
}

// deliver leases and settles all ready packets of the repository "r".
func (c *testCluster) deliver(g GroupID) (list []string) {
	for x := c.grant(g, "r", 32); x.Code == OK; x = c.grant(g, "r", 32) {
		for i := range x.Packets {
			list = append(list, describeGranted(&x.Packets[i]))
		}
		c.settle(Settle{Group: g, Repo: []byte("r"), Token: x.Token, Through: x.Packets[len(x.Packets)-1].Seq})
	}
	return list
}

func (c *testCluster) successorOf(g GroupID, seq Seq) Seq {
	x := testkit.Must(c.first().PacketStatus(g, []byte("r"), seq, c.now))
	testkit.Equal(c.t, "superseded exactly with a successor", x.State == StateSuperseded, x.Successor != 0)
	return x.Successor
}

func cancelInOf(g GroupID, repo string, seq Seq) func(*EntryBuilder) {
	return func(e *EntryBuilder) { e.AddCancel(&Withdraw{Group: g, Repo: []byte(repo), Seq: seq}) }
}

func lendOf(x Lend) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddLend(&x) } }

func borrowOf(x Borrow) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddBorrow(&x) } }

func outputOf(x OutputWrite) func(*EntryBuilder) { return func(e *EntryBuilder) { e.AddOutput(&x) } }

// costedGrantOf returns a command that leases up to n packets, and states the cost of the first one.
func (c *testCluster) costedGrantOf(g GroupID, repo string, n, cost uint32) func(*EntryBuilder) {
	next := testkit.Must(c.first().NextToGrant(g, []byte(repo), false, c.now))
	return func(e *EntryBuilder) {
		e.AddGrant(&Grant{Group: g, Repo: []byte(repo), Session: []byte("w"), MaxPackets: n, MaxBytes: 1 << 20, LeaseMs: 1000, Cost: cost, CostOf: next.Seq})
	}
}

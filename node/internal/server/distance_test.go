package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/wan"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

// farCluster is a cluster on a fake clock whose nodes are in three zones: node i is in zone i%3.
type farCluster struct {
	t     *testing.T
	nodes []*fixture
	cuts  [3][3]atomic.Bool // cuts[a][b] is true while the link between zones a and b is broken, for a < b
}

func zoneOfAddress(address string) int { return int(address[len("127.0.1.")]-'1') % 3 }

func withFarCluster(t *testing.T, size int, between wan.Link, test func(*testing.T, *farCluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T) {
		c := &farCluster{t: t}
		c.nodes = startTimedCluster(t, size, func(in *instance) {
			from, dial := zoneOfAddress(in.cfg.Peer), in.hooks.Network.Dial
			in.cfg.Zone = fmt.Sprint("zone", from)
			in.hooks.Network.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				link, to := between, zoneOfAddress(address)
				if to == from {
					return dial(ctx, network, address)
				}
				link.IsCut = c.cuts[min(from, to)][max(from, to)].Load
				return link.Dial(ctx, func() (net.Conn, error) { return dial(ctx, network, address) })
			}
		})
		time.Sleep(30 * time.Second) // advance the fake clock until the replicas and leaders match the placement map
		for _, p := range c.nodes[0].describe().GetPartitions() {
			testkit.Prints(t, "copies, at rest", "3 true", p.GetDurableCopies(), p.GetMoving() == "")
		}
		defer c.isolate(0, false)
		defer c.isolate(1, false)
		test(t, c)
	})
}

func (c *farCluster) cut(a, b int, cut bool) { c.cuts[min(a, b)][max(a, b)].Store(cut) }

func (c *farCluster) isolate(zone int, cut bool) {
	c.cut(zone, (zone+1)%3, cut)
	c.cut(zone, (zone+2)%3, cut)
}

// leader returns the index of the node that leads partition 0.
func (c *farCluster) leader() int {
	return slices.IndexFunc(c.nodes, func(f *fixture) bool { return slices.Contains(f.led(), f.relay.Partitions()[0]) })
}

// terms returns the highest term of each raft group.
func (c *farCluster) terms() (terms [4]uint64) {
	for _, f := range c.nodes {
		for g := range terms {
			terms[g] = max(terms[g], f.engine.Status(storage.RaftGroupID(g)).Term)
		}
	}
	return terms
}

// publishEverywhere publishes to each partition through node f, and returns how long the first receipt took.
func (c *farCluster) publishEverywhere(f *fixture) (first time.Duration) {
	c.t.Helper()
	began := time.Now()
	for p := range repository.PartitionID(3) {
		testkit.Until(c.t, time.Minute, 20*time.Millisecond, "a receipt", func() bool {
			_, err := f.rpc.Publish(f.ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: f.repoIn(p)}})
			return err == nil
		})
		if p == 0 {
			first = time.Since(began)
		}
	}
	return first
}

func TestLongLossyLinksCauseNoElection(t *testing.T) {
	withFarCluster(t, 3, wan.Link{RoundTrip: 150 * time.Millisecond, Loss: 0.01}, func(t *testing.T, c *farCluster) {
		before := c.terms()
		for range 10 {
			c.publishEverywhere(c.nodes[0])
			for zone := range 3 {
				c.isolate(zone, true)
			}
			time.Sleep(400 * time.Millisecond) // this outage causes the same delay as a TCP segment that is lost twice
			for zone := range 3 {
				c.isolate(zone, false)
			}
			time.Sleep(3 * time.Second)
		}
		testkit.Equal(t, "terms", c.terms(), before)
	})
}

// The leader's zone is cut off. Publishing must work again within 3 s of the fake clock.
func TestReceiptsResumeSoonAfterAZoneIsCutOff(t *testing.T) {
	withFarCluster(t, 6, wan.Link{RoundTrip: 80 * time.Millisecond}, func(t *testing.T, c *farCluster) {
		lost := c.leader() % 3
		var others []*fixture
		for i, f := range c.nodes {
			if i%3 != lost {
				others = append(others, f)
				c.publishEverywhere(f)
			}
		}
		// Publish through a node without a replica, because such a node is the last to learn of the new leader.
		entry := others[slices.IndexFunc(others, func(f *fixture) bool { return f.engine.Status(1).Err != nil })]
		c.isolate(lost, true)
		began := time.Now()
		_, _ = entry.rpc.GetRepository(entry.ctx, &waystationv1.GetRepositoryRequest{RepoId: entry.repoIn(0)}) // this call hangs on the lost leader
		took := time.Since(began) + c.publishEverywhere(entry)
		if t.Log(took); took > 3*time.Second {
			t.Errorf("the first receipt came after %v", took)
		}
	})
}

func TestBrokenLinkIsBypassed(t *testing.T) {
	withFarCluster(t, 3, wan.Link{RoundTrip: 80 * time.Millisecond}, func(t *testing.T, c *farCluster) {
		leader := c.leader()
		far := (leader + 1) % 3
		entry, before := c.nodes[far], c.terms()
		logged := func(text string) int { return strings.Count(entry.log.String(), text) }
		c.publishEverywhere(entry)
		c.cut(leader, far, true)
		t.Log(c.publishEverywhere(entry))
		for _, f := range c.nodes {
			ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
			testkit.NoError(t, testkit.ErrorOf(f.calls.OpenProducer(ctx, "needs meta")))
			cancel()
		}

		connects := logged("connected to peer")
		for i := range 8 {
			c.cut(leader, far, i%2 == 1)
			time.Sleep(3 * time.Second)
			if took := c.publishEverywhere(entry); took > time.Second {
				t.Errorf("a receipt took %v while the link flapped", took)
			}
		}
		testkit.Prints(t, "detours, direct connections", "1 0", logged("through another node"), logged("connected to peer")-connects)

		c.cut(leader, far, false)
		testkit.Until(t, time.Minute, time.Second, "the direct link", func() bool { return logged("connected to peer") > connects })
		c.publishEverywhere(entry)
		testkit.Equal(t, "terms", c.terms(), before)
	})
}

// The leader's link to follower A breaks, so the leader reaches A through follower B. Then the link to A recovers, and the link to B breaks.
func TestSilentDetourIsLeftForAMendedLink(t *testing.T) {
	withFarCluster(t, 3, wan.Link{RoundTrip: 80 * time.Millisecond}, func(t *testing.T, c *farCluster) {
		leader := c.leader()
		c.cut(leader, (leader+1)%3, true)
		time.Sleep(6 * time.Second)
		c.cut(leader, (leader+1)%3, false)
		time.Sleep(3 * time.Second)
		c.cut(leader, (leader+2)%3, true)
		if took := c.publishEverywhere(c.nodes[leader]); took > 4500*time.Millisecond { // allow time for a new detour, in case follower B is elected
			t.Errorf("the first receipt came after %v", took)
		}
	})
}

func TestNodeThatRestartsWhileCutOffDeposesNoLeader(t *testing.T) {
	withFarCluster(t, 3, wan.Link{RoundTrip: 150 * time.Millisecond}, func(t *testing.T, c *farCluster) {
		away := (c.leader() + 1) % 3
		c.nodes[away].shutDown()
		time.Sleep(5 * time.Second)
		before := c.terms()
		c.isolate(away, true)
		time.AfterFunc(6*time.Second, func() { c.isolate(away, false) })
		c.nodes[away] = c.nodes[away].startAgain()
		c.publishEverywhere(c.nodes[away])
		for g, term := range c.terms() {
			if term > before[g]+1 { // allow one more term, because a leadership may be transferred back
				t.Errorf("group %d went from term %d to %d", g, before[g], term)
			}
		}
	})
}

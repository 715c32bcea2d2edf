package route

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	resolver "github.com/waystation/waystation/node/internal/route/naming"
)

const (
	composed   = "gr\u00f6\u00dfe"
	decomposed = "gro\u0308\u00dfe"
)

// spell publishes a packet through a node as its clients do.
func (n *testNode) spell(t *testing.T, names *resolver.Names, repo, producer string, position uint64) publishAnswer {
	t.Helper()
	f := wire.PacketFields{RepoID: repo, Producer: producer, Epoch: 1, Sequence: position, Content: fmt.Appendf(nil, "%s %d", repo, position)}
	s := newSink(t)
	var p wire.Packet
	testkit.NoError(t, p.Parse(wire.AppendPacket(nil, &f)))
	names.Relay(n.router).Offer(&actors.Frame{First: 7, Packets: []wire.Packet{p}}, s)
	return s.await(7)
}

// A client that does not resolve names numbers the packets of each spelling separately. No packet
// may count as a duplicate of another, whichever node receives them and however often they are
// sent.
func TestTwoSpellingsLoseNothing(t *testing.T) {
	c := newThreeNodes(t, nil)
	seen := map[repository.Seq]string{}
	for round := range 3 {
		for i := range uint64(6) {
			for _, repo := range []string{decomposed, composed} {
				n := c.nodes[(int(i)+round)%3]
				a := n.spell(t, resolver.New(n.router.Spelling, 512), repo, "p", i+1)
				what := fmt.Sprint(repo, i)
				if a.code() != "OK" || a.repo != composed || a.duplicate != (round > 0) {
					t.Fatalf("round %d, %q packet %d: %+v", round, repo, i, a)
				}
				if was, ok := seen[a.seq]; ok && was != what {
					t.Fatalf("%s is taken for %s", what, was)
				}
				seen[a.seq] = what
			}
		}
		for p := range testPartitions {
			c.w.lead(repository.PartitionID(p), (p+round+1)%3)
		}
		c.settled()
	}
	if len(seen) != 12 {
		t.Errorf("%d packets of 12", len(seen))
	}
}

// A repository created before the rule keeps its name, and its duplicates are still recognized. If
// there is no such repository, the composed name is used from then on.
func TestSpellingsThroughAnUpdate(t *testing.T) {
	c := newThreeNodes(t, nil)
	var names []*resolver.Names
	for _, n := range c.nodes {
		names = append(names, resolver.New(n.router.Spelling, 512))
	}
	const other = "cafe\u0301"
	for _, repo := range []string{decomposed, "acme/api\n", " acme/api "} {
		crc := wire.ContentCRC([]byte(repo + " 1"))
		testkit.NoError(t, c.w.command(t.Context(), c.nodes[0].relay.PartitionOf([]byte(repo)), func(b *repository.EntryBuilder) { // as release 0.1.0 has stored it
			b.BeginPublish()
			b.BeginRepo([]byte(repo))
			b.AddPacket(&repository.PublishPacket{Raw: []byte(repo + " 1"), RawCRC: crc, ContentCRC: crc, Producer: []byte("p"), Epoch: 1, Sequence: 1})
			b.EndRepo()
			b.EndPublish()
		}))
	}
	for at, n := range c.nodes {
		for _, repo := range []string{decomposed, "acme/api\n", " acme/api "} {
			if a := n.spell(t, names[at], repo, "p", 1); a.code() != "OK" || a.seq != 1 || !a.duplicate || a.repo != repo {
				t.Errorf("a resend of %q: %+v", repo, a)
			}
			if a := n.spell(t, names[at], repo, "p", uint64(2+at)); a.code() != "OK" || a.seq != repository.Seq(2+at) || a.repo != repo {
				t.Errorf("the next packet of %q: %+v", repo, a)
			}
		}
		if a := n.spell(t, names[at], other, "p", uint64(1+at)); a.code() != "OK" || a.repo != "caf\u00e9" {
			t.Errorf("a new repository: %+v", a)
		}
		if a := n.spell(t, names[at], "acme/web\n", "p", 1); a.code() != refuse.CodeInvalidArgument || a.refusal.Field != "repo_id" {
			t.Errorf("a new name with a line break: %+v", a)
		}
	}
	if a := c.nodes[0].spell(t, names[0], composed, "p", 1); a.code() != "OK" || a.seq != 1 || a.duplicate {
		t.Errorf("the composed name is another repository's: %+v", a)
	}
}

// A packet that bypasses the resolver creates no repository.
func TestNobodyMakesASpelling(t *testing.T) {
	c := newThreeNodes(t, nil)
	for _, n := range c.nodes {
		a := n.publish(t, wire.PacketFields{RepoID: decomposed, Producer: "p", Epoch: 1, Sequence: 1})[0]
		if a.code() != refuse.CodeUnavailable || !a.refusal.Retriable() {
			t.Errorf("got %+v", a)
		}
		if spelling, err := n.router.Spelling(t.Context(), decomposed); spelling != repository.SpellingClosed || err != nil {
			t.Errorf("%d, %v", spelling, err)
		}
	}
}

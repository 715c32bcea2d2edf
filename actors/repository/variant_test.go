package repository

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// tagged is a packet with metadata.
func tagged(pairs ...string) *PublishPacket {
	f := wire.PacketFields{RepoID: "a", Content: []byte("x"), Metadata: map[string]string{}}
	for i := 0; i < len(pairs); i += 2 {
		f.Metadata[pairs[i]] = pairs[i+1]
	}
	return packet(string(wire.AppendPacket(nil, &f)))
}

func canary(g *GroupConfig) {
	g.Variant = Variant{Name: "canary", MatchName: "tag", MatchValue: "canary", Epoch: 1}
}

// A repository belongs to the variant from its first matching packet on, whatever is published and
// settled later, until the variant changes.
func TestPacketAsksForTheVariant(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, canary, nil))
	c.do(publishOf("a", tagged("tag", "stable"), tagged("other", "canary")))
	if c.lane(1, "a").Matched {
		t.Fatal("matched by packets that ask for nothing")
	}
	c.do(publishOf("a", tagged(), tagged("x", "y", "tag", "canary")))
	c.publish("a", 1)
	for range 5 {
		if !c.lane(1, "a").Matched || c.lane(2, "a").Matched {
			t.Fatalf("matched in group 1: %v, in 2: %v", c.lane(1, "a").Matched, c.lane(2, "a").Matched)
		}
		g := c.mustGrant(1, "a", 1)
		c.settle(Settle{Group: 1, Repo: []byte("a"), Token: g.Token, Through: g.Packets[0].Seq})
	}
	if !c.lane(1, "a").Matched {
		t.Error("forgotten once all was settled")
	}
	c.do(settings(nil, func(g *GroupConfig) { canary(g); g.Version, g.Variant.Epoch = 2, 2 }))
	if c.lane(1, "a").Matched {
		t.Error("matched by what asked for the variant before")
	}
	c.do(publishOf("a", tagged("tag", "canary")))
	if !c.lane(1, "a").Matched {
		t.Error("does not match the new variant")
	}
}

// A repository's first packet matches while its lane has no record yet.
func TestFirstPacketAsksForTheVariant(t *testing.T) {
	for name, start := range map[string]Start{"earliest": StartEarliest, "latest": StartLatest, "since 1970": StartTime} {
		c := newCluster(t)
		c.do(settings(nil, func(g *GroupConfig) { canary(g); g.Start = start }))
		c.do(publishOf("a", tagged("tag", "canary"), tagged()))
		g := c.mustGrant(1, "a", 10)
		if len(g.Packets) != 2 || !c.lane(1, "a").Matched {
			t.Errorf("%s: granted %d of 2, matched %v", name, len(g.Packets), c.lane(1, "a").Matched)
		}
	}
}

func TestVariantIsStoredWithTheSettings(t *testing.T) {
	want := DefaultGroupConfig("ci")
	plain := len(want.Append(nil))
	want.Variant = Variant{
		Name: "canary", Share: 500, MatchName: "tag", MatchValue: "canary", MaxFailures: 2000, Stopped: "too many failures", Epoch: 7, Run: 9,
	}
	b := want.Append(nil)
	var got GroupConfig
	if err := got.Decode(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	if err := got.Decode(b[:plain]); err != nil || got.Variant != (Variant{}) {
		t.Errorf("without a variant: %+v, %v", got.Variant, err)
	}
	b[plain]++
	if got.Decode(b) == nil {
		t.Error("took settings that it does not know")
	}
}

// A ready lane keeps its place when it first matches, so only an event can tell the leader.
func TestFirstMatchIsAnnouncedOnce(t *testing.T) {
	c := newCluster(t)
	c.do(together(settings(nil, canary), backfillOf(1, 1)))
	match, plain := tagged("tag", "canary"), LaneEvent{Group: 1, Repo: "a", Priority: PriorityNormal, IndexMs: c.now}
	matched := plain
	matched.Matched = true
	for i, x := range []struct {
		packet *PublishPacket
		events []LaneEvent
		want   bool
	}{
		{packet("not protobuf"), []LaneEvent{plain}, false},
		{packet(string(match.Raw) + string(tagged("tag", "stable").Raw)), nil, false}, // the last occurrence counts
		{packet(string(match.Raw) + "\xff"), nil, false},
		{packet(string(tagged("tag", "stable").Raw) + string(match.Raw) + string(tagged("x", "y").Raw)), []LaneEvent{matched}, true},
		{match, nil, true},
	} {
		events := append([]LaneEvent(nil), c.do(publishOf("a", x.packet)).Lanes...)
		testkit.Equal(t, fmt.Sprint("events of packet ", i), events, x.events)
		c.replicas[1].restart()
		testkit.Equal(t, "matches", testkit.Must(c.replicas[1].m.MatchesVariant(1, []byte("a"))), x.want)
	}
	testkit.Equal(t, "another repository or group", testkit.Must(c.first().MatchesVariant(1, []byte("b"))) || testkit.Must(c.first().MatchesVariant(2, []byte("a"))), false)
	matched.Repo = "b"
	testkit.Equal(t, "a new lane", c.do(publishOf("b", match)).Lanes, []LaneEvent{matched})
}

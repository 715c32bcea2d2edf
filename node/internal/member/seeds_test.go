package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/testkit"
)

func TestWhichGossipErrorsAreFinal(t *testing.T) {
	for _, err := range []error{gossip.ErrSelf, gossip.ErrClusterName, gossip.ErrKey, gossip.ErrCopied} {
		testkit.Equal(t, err.Error(), []bool{isPermanent(fmt.Errorf("a: %w", err)), isPermanent(errors.Join(err, gossip.ErrKey)), isPermanent(errors.Join(err, io.EOF))}, []bool{true, true, false})
	}
	testkit.Equal(t, "success", isPermanent(nil), false)
}

func TestOnlyNamedNodesDecideBetweenClusters(t *testing.T) {
	f, a, b := newFixture(t, 3).open(), newFixture(t, 1).among(1).open(), newFixture(t, 2).open()
	ctx := t.Context()
	_, err := b.JoinOrCreate(ctx, nil, true)
	testkit.NoError(t, err)
	f.meet(a)
	testkit.Equal(t, "candidates of one cluster", len(f.joinCandidates(ctx, b.seed())), 1)
	testkit.Equal(t, "candidates without a cluster", len(a.joinCandidates(ctx, nil)), 0)
	f.meet(b)
	eventually(t, "both clusters", func() bool { return len(f.joinCandidates(ctx, nil)) == 2 })
	if got := f.joinCandidates(ctx, append([]string{"no port"}, b.seed()...)); len(got) != 1 || got[0].Node != nodeID(2) {
		t.Errorf("candidates: %v", got)
	}
	short := within(t, time.Second)
	_, err = f.JoinOrCreate(short, append(a.seed(), b.seed()...), false)
	wantText(t, "seeds of both clusters", err, "--join names several clusters", a.Membership().Cluster.String(), b.Membership().Cluster.String())
}

func TestWhichOfTwoCopiesEnds(t *testing.T) {
	f := newFixture(t, 1)
	for _, announced := range []bool{false, true} {
		f.startRecorded.Store(announced)
		for _, mine := range []bool{false, true} {
			f.onGossipConflict(gossip.Conflict{InvolvesSelf: mine})
			testkit.Equal(t, fmt.Sprint("conflict ", announced, mine), errors.Is(f.ended(), ErrRefused), mine && !announced)
		}
		for start, later := range map[[2]uint64]bool{{5, 77}: false, {4, 1}: false, {5, 1}: true, {6, 1}: true, {4, 99}: false, {5, 99}: true, {6, 99}: true} {
			f.failIfSuperseded(meta.Node{ID: nodeID(1), Boot: start[0], Life: start[1]})
			testkit.Equal(t, fmt.Sprint("recorded start ", announced, start), errors.Is(f.ended(), meta.ErrCopy), later && announced)
		}
	}
}

func TestStartEndsOnlyIfAllOthersAreIncompatible(t *testing.T) {
	f, other := newFixture(t, 1).among(2).open(), newFixture(t, 2).among(2)
	other.cfg.Format++
	f.meet(other.open())
	eventually(t, "the end", func() bool { f.reconcile(); return errors.Is(f.ended(), transport.ErrIncompatible) })
	f.startRecorded.Store(true)
	f.failIfIncompatible(f.current())
	wantError(t, "after the start was recorded", f.ended(), nil)
	f.startRecorded.Store(false)
	f.apply(&meta.JoinNode{Node: testNode(3, "")})
	f.failIfIncompatible(f.current())
	wantError(t, "with a node that may be compatible", f.ended(), nil)
}

func TestUnusableAddressesAreSkipped(t *testing.T) {
	got := resolveAll(t.Context(), []string{"127.0.0.1", "127.0.0.2:99999", ":1", "[::ffff:127.0.0.3]:4", "[::1]:5"})
	testkit.Equal(t, "addresses", got, map[netip.AddrPort]bool{netip.MustParseAddrPort("127.0.0.3:4"): true, netip.MustParseAddrPort("[::1]:5"): true})
}

func TestLoneNodeSeeksItsSeedsAndItsMembers(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		recorded := testNode(2, "")
		recorded.Addresses.Gossip = n.announce(nil, memberAt(2, ""))
		seed := testNode(3, "")
		seed.Addresses.Gossip = n.announce(nil, memberAt(3, "there"))
		f := n.node(1).in(testNode(1, ""), recorded, seed).open()
		f.keepJoining([]string{seed.Addresses.Gossip})
		synctest.Wait()
		testkit.Equal(t, "each address once", f.logged(slog.LevelInfo, fmt.Sprintf(`addresses="[%s %s]"`, recorded.Addresses.Gossip, seed.Addresses.Gossip)), 1)
		candidates := f.joinCandidates(t.Context(), nil)
		testkit.Equal(t, "members, candidates with a peer port", []int{len(f.gossip.Members()), len(candidates)}, []int{3, 1})
	})
}

func TestSeedWhoseNameResolvesLateIsStillJoined(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		begun := time.Now()
		var joined []string
		joinEachName(t.Context(), []string{"late:1", "self:1", "10.0.0.7:1", "early:1"}, func(_ context.Context, seed []string) (int, error) {
			switch {
			case seed[0] == "self:1":
				return 0, gossip.ErrSelf
			case seed[0] == "late:1" && time.Since(begun) < time.Hour:
				return 0, io.EOF
			}
			joined = append(joined, seed[0])
			return 1, nil
		})
		testkit.Equal(t, "joined", joined, []string{"early:1", "late:1"})
	})
}

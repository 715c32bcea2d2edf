package member

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
)

func TestRestartProbesItsSeeds(t *testing.T) {
	for name, c := range map[string]struct {
		seed func(*memoryNetwork) string
		want error
		took time.Duration
	}{
		"a member":      {func(n *memoryNetwork) string { return n.announce(nil, memberAt(2, "")) }, nil, 0},
		"a new node":    {func(n *memoryNetwork) string { return n.announce(nil, gossip.Meta{Node: nodeID(2)}) }, nil, 0},
		"nobody":        {func(n *memoryNetwork) string { return n.newAddress().String() }, nil, 0},
		"a silent port": {func(n *memoryNetwork) string { return n.listen(n.newAddress()).Addr().String() }, nil, 2 * time.Second},
		"a copy":        {func(n *memoryNetwork) string { return n.announce(nil, memberAt(1, "")) }, gossip.ErrCopied, 0},
		"another cluster": {func(n *memoryNetwork) string {
			return n.announce(nil, gossip.Meta{Node: nodeID(2), Cluster: meta.ClusterID{8}})
		}, nil, 0},
	} {
		inMemory(t, func(t *testing.T, n *memoryNetwork) {
			f, seed, begin := n.node(1).among(1).open(), c.seed(n), time.Now()
			b, err := f.JoinOrCreate(t.Context(), []string{seed}, false)
			wantError(t, name, err, c.want)
			testkit.Equal(t, name, []any{b, errors.Is(err, ErrRefused), time.Since(begin)}, []any{*f.Membership(), c.want != nil, c.took})
			if c.want == nil {
				testkit.Equal(t, name+": seeds that are kept", f.seeds.Load(), &[]string{seed})
			}
		})
	}
}

func TestCopyAtTheLastRecordedAddressIsFound(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		f, copied := n.node(1).open(), n.announce(nil, memberAt(1, ""))
		for at, took := range map[string]time.Duration{
			copied: 0, "": 0, f.seed()[0]: 0, n.announce(nil, memberAt(2, "")): 0, n.listen(n.newAddress()).Addr().String(): 2 * time.Second,
		} {
			begin := time.Now()
			err := f.CheckNoCopyRuns(t.Context(), &meta.View{Nodes: []meta.Node{{ID: nodeID(1), Addresses: meta.Addresses{Gossip: at}}}})
			testkit.Equal(t, at, []any{err != nil, errors.Is(err, ErrRefused) && errors.Is(err, gossip.ErrCopied), time.Since(begin)}, []any{at == copied, at == copied, took})
			if at == copied {
				wantText(t, "copy", err, "(node "+nodeID(1).String()+"), at "+copied)
			}
		}
	})
}

func TestNewerOfTwoCopiesInGossipEnds(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		original, third, copied := n.node(1).open(), n.node(2).open(), n.node(1).open()
		original.startRecorded.Store(true)
		original.meet(third)
		_, err := copied.gossip.Join(t.Context(), third.seed())
		testkit.NoError(t, err)
		synctest.Wait()
		wantError(t, "the copy", copied.ended(), gossip.ErrCopied)
		wantError(t, "the others", errors.Join(original.ended(), third.ended()), nil)
	})
}

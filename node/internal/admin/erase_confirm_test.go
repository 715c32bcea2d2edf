package admin

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
)

type directClient struct {
	peerv1.PeerClient
	to *confirmer
}

func (d directClient) ConfirmScrub(ctx context.Context, q *peerv1.ConfirmScrubRequest, _ ...grpc.CallOption) (*peerv1.ConfirmScrubResponse, error) {
	return d.to.ConfirmScrub(ctx, q)
}

// newConfirmers returns the confirmers of nodes a, b and c, which all confirm. Node d was removed. A test sets an
// element to nil to simulate a node that is down.
func newConfirmers() []*confirmer {
	var nodes []meta.Node
	for i, state := range []meta.NodeState{meta.NodeActive, meta.NodeDraining, meta.NodeJoining, meta.NodeRemoved} {
		nodes = append(nodes, meta.Node{ID: identity.NodeID{byte(i)}, Name: string(rune('a' + i)), State: state})
	}
	all := make([]*confirmer, len(nodes))
	for i := range 3 {
		all[i] = &confirmer{
			Self: nodes[i].ID, Nodes: func() []meta.Node { return nodes },
			Scrubbed: func(uint16, uint64) error { return nil }, Unsearched: func() []string { return nil },
			Peer: func(n identity.NodeID) (peerv1.PeerClient, error) {
				if all[n[0]] == nil {
					return nil, errors.New("no address")
				}
				return directClient{to: all[n[0]]}, nil
			},
		}
	}
	return all
}

func TestEraseIsConfirmedByEveryMember(t *testing.T) {
	busyFor := func(c *confirmer, d time.Duration) {
		end := time.Now().Add(d)
		c.Scrubbed = func(uint16, uint64) error {
			if time.Now().Before(end) {
				return errors.New("busy")
			}
			return nil
		}
	}
	for name, c := range map[string]struct {
		change func(nodes []*confirmer)
		want   string
	}{
		"all confirm":   {func([]*confirmer) {}, "0s true [a b c] [] [] []"},
		"one is slow":   {func(n []*confirmer) { busyFor(n[1], time.Second) }, "1s true [a b c] [] [] []"},
		"self too slow": {func(n []*confirmer) { busyFor(n[0], time.Hour) }, "5s false [b c] [a] [busy] []"},
		"one is down": {
			func(n []*confirmer) { n[2] = nil },
			"5s false [a b] [c] [it does not answer: start it, or remove it from the cluster and wipe its disk] []",
		},
		"other folders": {
			func(n []*confirmer) { n[1].Unsearched = func() []string { return []string{"/data/lost"} } },
			"0s true [a b c] [] [] [b: /data/lost]",
		},
		"an old view": {
			func(n []*confirmer) {
				old := n[0].Nodes()[:2]
				n[0].Nodes = func() []meta.Node { return old }
			},
			fmt.Sprintf("0s false [a b] [%s] [it has just joined, and was not asked yet] []", identity.NodeID{2}),
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				nodes, begin := newConfirmers(), time.Now()
				c.change(nodes)
				r := nodes[0].Collect(t.Context(), 1, 10, 5*time.Second)
				if got := fmt.Sprint(time.Since(begin), r.GetErased(), r.GetConfirmed(), r.GetPending(), r.GetReasons(), r.GetUnsearched()); got != c.want {
					t.Errorf("got  %s\nwant %s", got, c.want)
				}
			})
		})
	}
}

func TestNoEntryIsNeverConfirmed(t *testing.T) {
	for _, q := range []*peerv1.ConfirmScrubRequest{{Partition: 2048, Index: 1}, {Partition: 1 << 16, Index: 1}, {Partition: 1}} {
		if _, err := newConfirmers()[0].ConfirmScrub(t.Context(), q); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: %v", q, err)
		}
	}
}

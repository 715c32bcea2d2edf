package server

import (
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

func TestProducerAndNodeNames(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Hooks{})
	for name, want := range map[string]string{"": "producer", "\xff": "producer", strings.Repeat("p", 129): "producer", strings.Repeat("p", 128): ""} {
		equal(t, "producer "+name, refusedField(errorOf(f.view.OpenProducer(f.ctx, name))), want)
	}
	equal(t, "node by id", f.view.Drain(f.ctx, f.stores.id.Node.String(), true), nil)
	equal(t, "unknown id", refusedField(f.view.Drain(f.ctx, identity.NodeID{9}.String(), true)), "node")
	f.join("other", meta.Supported())
	equal(t, "nodes to wait for", f.absentNodes(), "other")
	r, at := routingView{member: f.member, self: f.stores.id.Node, view: f.meta.View}, f.member.Addresses()
	equal(t, "other nodes with an address", len(r.Nodes()), 0)
	equal(t, "own addresses", []string{r.Self().PeerAddr, r.Self().GRPCAddr}, []string{at.Peer, at.GRPC})
}

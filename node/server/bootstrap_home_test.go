package server

import (
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/node/config"
)

func TestNodeIsListedOnItsMachineUntilItCloses(t *testing.T) {
	t.Parallel()
	n := newFixture(t, Hooks{})
	home, err := discovery.OpenHome(filepath.Join(t.TempDir(), "home"))
	must(t, err)
	f, at, self := &bootstrapper{cfg: n.cfg, home: home}, n.member.Addresses(), n.stores.id.Node
	equal(t, "entry", f.discoveryEntry(n.member), discovery.NodeInfo{
		Cluster: "fixture", ClusterID: n.meta.View().Cluster.ID.String(), NodeID: self.String(), Name: "self", DataDir: n.cfg.DataDir,
		GRPC: at.GRPC, HTTP: at.HTTP, Gossip: at.Gossip, Peer: at.Peer,
	})
	served := func() []bool { return []bool{home.AddressInUse(at.GRPC), home.AddressInUse(at.HTTP)} }
	must(t, f.claimPorts(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at.GRPC))))
	equal(t, "ports after the claim", served(), []bool{true, false})
	must(t, errorOf(f.joinOrCreateCluster(n.ctx, n.member)))
	must(t, f.announce(n.member))
	equal(t, "ports after the start", served(), []bool{true, true})
	eventually(t, "another node finds it", func() bool {
		return slices.Equal(f.localGossipAddresses(identity.NodeID{1})(n.ctx), []string{at.Gossip})
	})
	equal(t, "found by itself", f.localGossipAddresses(self)(n.ctx), nil)
	must(t, f.close(n.member))
	equal(t, "ports after the end", served(), []bool{false, false})

	for i := range byte(2) { // a failed start releases the lock on creating the cluster
		f = &bootstrapper{cfg: n.cfg, home: home}
		f.decision, err = home.Decide(n.ctx, "new", discovery.Self{Node: identity.NodeID{i + 1}})
		must(t, err)
		equal(t, "choice", f.decision.Choice, discovery.Bootstrap)
		must(t, f.close(nil))
	}
}

func TestOnlyLoopbackNodesLookOnTheirMachine(t *testing.T) {
	for _, cfg := range []config.Config{
		{Join: "none", Gossip: "localhost:1", Peer: "localhost:2"},
		{Join: "auto", Gossip: ":1", Peer: "localhost:2"},
		{Join: "auto", Gossip: "localhost:1", Peer: ":2"},
	} {
		f, err := newBootstrapper(&cfg, noLog())
		must(t, err)
		equal(t, "home", f.home, nil)
	}
}

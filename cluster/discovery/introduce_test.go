package discovery

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

func TestAnnouncedNodeIsFoundAndItsCopyRefused(t *testing.T) {
	h := &Home{Home: local.Home{Dir: t.TempDir(), Host: "here"}}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoError(t, err)
	defer l.Close()
	d, err := h.Decide(t.Context(), "c", Self{Node: nodeID(1)})
	testkit.NoError(t, err)
	e := local.NodeInfo{Cluster: "c", ClusterID: meta.ClusterID{1}.String(), NodeID: nodeID(1).String(), DataDir: "a", Gossip: l.Addr().String()}
	testkit.Prints(t, "first node", "bootstrap <nil>", d.Choice, d.Done(&e))
	e.DataDir = "b"
	testkit.Prints(t, "a copy is refused", "true", errors.Is(h.RegisterStarting(t.Context(), e), ErrCopied))
	e.NodeID = nodeID(2).String()
	testkit.Prints(t, "another node, twice", "<nil> <nil>", h.RegisterStarting(t.Context(), e), h.RegisterStarting(t.Context(), e))
	over, cancel := context.WithCancel(t.Context())
	cancel()
	testkit.Prints(t, "cancelled", "true", errors.Is(h.RegisterStarting(over, e), context.Canceled)) // no node file is mistaken for a stale one
	found, err := h.ClusterNodes(t.Context(), "c")
	if err != nil || len(found) != 2 {
		t.Fatal(found, err)
	}
	testkit.Prints(t, "folders", "a b", found[0].DataDir, found[1].DataDir)
}

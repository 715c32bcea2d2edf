package member

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// bareTransport starts the transport of node 2 without a member, and returns it with the hellos that it accepts.
func bareTransport(n *memoryNetwork, l net.Listener, change func(*transport.Config)) (*transport.Transport, chan transport.Hello) {
	c, hellos := transport.DefaultConfig(), make(chan transport.Hello, 1)
	c.Self, c.Cluster, c.Format, c.Listener, c.Dial = nodeID(2), meta.ClusterID{9}, storage.StateFormat, l, n.dial
	c.Resolve = func(storage.RaftGroupID, storage.ReplicaID) (identity.NodeID, bool) { return identity.NodeID{}, false }
	c.Address = func(identity.NodeID) (string, bool) { return "", false }
	gate := &cluster.Gate{}
	c.Receive, c.ReceiveSnapshot, c.OnHello = gate.Receive, gate.ReceiveSnapshot, func(h transport.Hello) { trySend(hellos, h) }
	c.Logger, c.Registerer = slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	change(&c)
	other, err := transport.New(c)
	testkit.NoError(n.t, err)
	other.Start()
	n.t.Cleanup(func() { testkit.NoError(n.t, other.Stop(context.Background())) })
	return other, hellos
}

func TestHelloDescribesThisNode(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memoryNetwork) {
		l := n.listen(n.newAddress())
		other, hellos := bareTransport(n, l, func(*transport.Config) {})
		f := n.node(1).in(testNode(1, ""), testNode(2, l.Addr().String()))
		acked := cluster.AppendAcked(nil, []replica.Acked{{Replica: 4, Term: 7, Index: 8}})
		batch := f.cfg.Log.NewBatch()
		batch.PutNodeRecord([]byte("acked/\x00\x00\x00\x00"), acked)
		testkit.NoError(t, batch.Commit(true))
		f.cfg.WallClock, f.cfg.Headroom = func() int64 { return 12345 }, func() int64 { return 678 }
		f.open().transport.Connect(nodeID(2))
		pass(time.Second)
		if len(hellos) == 0 {
			t.Fatalf("no hello: %+v", f.transport.Peers())
		}
		h := <-hellos
		testkit.Equal(t, "hello", h, transport.Hello{
			Version: h.Version, Oldest: h.Oldest, Kind: h.Kind, FarLinks: true, Rests: true, Remote: h.Remote, Dialled: nodeID(2),
			Cluster: meta.ClusterID{9}, Node: nodeID(1), Boot: 5, Life: 77, Name: "n1", Feature: featureLevel, Format: storage.StateFormat, Wall: 12345, Acked: string(acked),
		})
		testkit.Equal(t, "headroom", fmt.Sprint(other.Headroom(nodeID(1))), "678 true")
		testkit.Equal(t, "nodes without a hello", fmt.Sprint(f.nodesWithoutHello(f.p.Engine, f.p.Meta, map[identity.NodeID]bool{})), "[] true")
	})
}

func TestTransportRefusesAPeerWithOtherSettings(t *testing.T) {
	for name, change := range map[string]func(*fixture, *transport.Config){
		"the same settings": func(*fixture, *transport.Config) {},
		"another format":    func(_ *fixture, c *transport.Config) { c.Format++ },
		"no TLS":            func(f *fixture, _ *transport.Config) { f.cfg.TLS = &tls.Config{} },
	} {
		inMemory(t, func(t *testing.T, n *memoryNetwork) {
			l := n.listen(n.newAddress())
			f := n.node(1).in(testNode(1, ""), testNode(2, l.Addr().String()))
			_, hellos := bareTransport(n, l, func(c *transport.Config) { change(f, c) })
			f.open().transport.Connect(nodeID(2))
			pass(100 * time.Millisecond)
			testkit.Equal(t, name+": connected, sent a plain hello", []bool{f.transport.Peers()[0].Connected, len(hellos) > 0}, []bool{name == "the same settings", name != "no TLS"})
		})
	}
}

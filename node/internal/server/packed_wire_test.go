package server

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// meteredConn is an in-memory connection that appears to be remote, and counts its bytes.
type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// metered wraps a dial function so that its connections count their bytes.
func metered(dial func(context.Context, string, string) (net.Conn, error), bytes *atomic.Int64) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return meteredConn{conn, bytes}, nil
	}
}

// The clients connect to a node that does not host the partition. Replication is off, so the bytes between the nodes are only forwarded
// packets and deliveries.
func TestContentIsCompressedOnEveryHopThatCan(t *testing.T) {
	var betweenNodes, ofClient atomic.Int64
	var content []byte
	for i := range 30_000 {
		content = fmt.Appendf(content, "\tif err := step(%d); err != nil {\n\t\treturn err\n\t}\n", i%500)
	}
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f, repo := nodes[1], nodes[0].repoIn(0)
		c := testkit.Must(client.Dial(f.ctx, f.cfg.Listen, client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
			if target != f.cfg.Listen {
				return nil, net.ErrClosed
			}
			conn, err := f.run.ports.grpc.(*memoryListener).DialContext(ctx)
			return meteredConn{conn, &ofClient}, err
		})))
		defer c.Close()
		hop := func(name string, do func()) {
			betweenNodes.Store(0)
			ofClient.Store(0)
			do()
			if nodes, client := betweenNodes.Load(), ofClient.Load(); nodes == 0 || max(nodes, client) > int64(len(content)/4) {
				t.Errorf("%s: %d bytes took %d between the nodes, and %d to or from the Go client", name, len(content), nodes, client)
			}
		}
		for _, group := range []string{"go", "routed", "direct"} {
			f.postOK("/v1/groups", fmt.Sprintf(`{"name":%q}`, group))
		}
		hop("Go sender", func() { testkit.Must(c.Publish(f.ctx, &client.Packet{RepoID: repo, Content: content})) })
		hop("HTTP sender", func() {
			testkit.Equal(t, "publish", f.post("/v1/repos/"+repo+"/packets", string(content)).Code, http.StatusOK)
		})
		hop("Go worker", func() {
			var got atomic.Int32
			testkit.NoError(t, c.Work(f.ctx, "go", func(_ context.Context, d *client.Delivery) error {
				if bytes.Equal(d.Content, content) && d.ContentEncoding == client.EncodingIdentity {
					got.Add(1)
				}
				return nil
			}, client.WithMaxPackets(2)))
			testkit.Equal(t, "intact packets", got.Load(), 2)
		})
		generated := func(at *fixture, group string) {
			p := firstDelivery(at, group).GetPacket()
			testkit.Equal(t, group+" is intact", bytes.Equal(p.GetContent(), content) && p.GetContentCrc32C() == wire.ContentCRC(content), true)
		}
		hop("generated worker", func() { generated(f, "routed") })
		generated(nodes[0], "direct")
	}, withOneCopy, func(in *instance) { in.hooks.Network.Dial = metered(in.hooks.Network.Dial, &betweenNodes) })
}

func TestNodeThatNeverCompressesStoresTheOriginalOfAPackedPacket(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		var sent atomic.Int64
		dial := metered(f.run.hooks.Network.Dial, &sent)
		c := testkit.Must(client.Dial(f.ctx, f.cfg.Listen, client.WithDialer(func(ctx context.Context, target string) (net.Conn, error) {
			return dial(ctx, "tcp", target)
		})))
		defer c.Close()
		testkit.Must(c.Publish(f.ctx, &client.Packet{RepoID: "r", Content: make([]byte, mib)}))
		testkit.Equal(t, "sent packed", sent.Load() < mib/4, true)
		f.wantMetrics("waystation_compression_saved_bytes_total 0")
	}, func(in *instance) { in.cfg.Compression = "never" })
}

// firstDelivery receives one delivery with the generated gRPC client, which does not support the compression of packets.
func firstDelivery(f *fixture, group string) *waystationv1.Delivery {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	stream := testkit.Must(f.rpc.Work(ctx))
	testkit.NoError(f.t, stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: group, Credit: 1}}))
	for {
		if list := testkit.Must(stream.Recv()).GetDeliveries(); len(list) > 0 {
			return list[0]
		}
	}
}

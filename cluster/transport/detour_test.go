package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/testkit"
)

// Node 1 cannot dial node 3. Node 2 relays their messages, snapshots and gRPC calls, which stay encrypted end to end.
func TestDetour(t *testing.T) {
	w, ca := newWorld(t), newAuthority(t)
	var mended atomic.Bool
	var pathChanges atomic.Int32
	var snapshot bytes.Buffer
	secure := func(c *Config) {
		c.TLS, c.DetourHold = ca.config(c.Self.String()), 200*time.Millisecond
		c.Admit = func(h Hello) error {
			if h.TLS.PeerCertificates[0].Subject.CommonName != h.Node.String() {
				return errors.New("the certificate of another node")
			}
			return nil
		}
	}
	b, c := w.start(2, secure), w.start(3, func(c *Config) { secure(c); c.ReceiveSnapshot = takes(&snapshot) })
	far, _ := w.address(nodeID(3))
	a := w.start(1, func(c *Config) {
		secure(c)
		c.OnPathChange = func(identity.NodeID) { pathChanges.Add(1) }
		c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == far && !mended.Load() {
				return nil, syscall.EHOSTUNREACH
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	})
	a.connected(2)
	b.connected(3)
	a.connected(3)
	testkit.Equal(t, "relay", a.status(3).Via, nodeID(2))

	a.Send(1, []*pb.Message{appendMessage(1, 3, 1, 1<<20)})
	c.await("the append", func(got []receivedMessage) bool { return len(got) == 1 })
	testkit.NoError(t, await(t, "the snapshot", sendSnap(a, 3, bytesOf(make([]byte, 1<<20)))))
	config := ca.config("client")
	config.ServerName = "127.0.0.1"
	call := tls.Client(testkit.Must(a.DialPort(t.Context(), "tcp", far)), config)
	defer call.Close()
	testkit.NoError(t, testkit.ErrorOf(io.WriteString(call, http2Preface)))
	testkit.NoError(t, testkit.Must(c.GRPCListener().Accept()).Close())

	mended.Store(true)
	until(t, "the direct link", func() bool { s := a.status(3); return s.Connected && s.Via.IsZero() && pathChanges.Load() == 2 })
}

func TestRelayServesOnlyItsOwnLinksAndCluster(t *testing.T) {
	w := newWorld(t)
	soon := func(c *Config) { c.DetourHold = time.Millisecond }
	a, b, _ := w.start(1, soon), w.start(2, soon), w.start(3, soon)
	_, err := a.openTunnel(t.Context(), nodeID(3), nodeID(2))
	testkit.IsError(t, "a node to which the relay has no connection", err, errNoRelay)

	b.connected(3)
	stranger := w.start(4, func(c *Config) { c.Cluster[1]++ })
	_, err = stranger.openTunnel(t.Context(), nodeID(3), nodeID(2))
	testkit.IsError(t, "a node of another cluster", err, ErrAnotherCluster)
}

// Node 3 is lost during a detour, and another process takes its address.
func TestDetourEndsWithItsNode(t *testing.T) {
	w := newWorld(t)
	var mended atomic.Bool
	soon := func(c *Config) { c.DetourHold = time.Millisecond }
	b, c := w.start(2, soon), w.start(3, soon)
	far, _ := w.address(nodeID(3))
	successor := listen(t, "127.0.0.1:0")
	defer successor.Close()
	a := w.start(1, func(c *Config) {
		soon(c)
		c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			switch {
			case address != far:
			case mended.Load():
				address = successor.Addr().String()
			default:
				return nil, syscall.EHOSTUNREACH
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	})
	a.connected(2)
	b.connected(3)
	a.connected(3)
	c.stop()
	until(t, "the loss", func() bool { return !a.status(3).Connected && !b.status(3).Connected })
	mended.Store(true)
	call, err := a.DialPort(t.Context(), "tcp", far)
	testkit.NoError(t, err)
	testkit.NoError(t, call.Close())
}

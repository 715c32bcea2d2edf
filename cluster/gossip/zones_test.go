package gossip

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/wan"
)

var (
	zoneNodes = flag.Int("nodes", 9, "the number of nodes in TestThreeZones")
	zoneCalm  = flag.Duration("calm", 5*time.Minute, "how long TestThreeZones watches for false suspicions")
)

// zonedNetwork connects real members in memory. Node i is in zone i%3. Zones are 150 ms apart, and 1 % of the packets
// between them are lost.
type zonedNetwork struct {
	ports          []*zonedPort
	cut            atomic.Bool // true while zone 2 is disconnected from the other zones
	bytes, packets atomic.Int64
	suspicions     atomic.Int64
}

func (n *zonedNetwork) link(from, to int) wan.Link {
	if from%3 == to%3 {
		return wan.Link{RoundTrip: time.Millisecond, IsCut: func() bool { return false }}
	}
	return wan.Link{RoundTrip: 150 * time.Millisecond, Loss: 0.01, IsCut: func() bool { return n.cut.Load() && (from%3 == 2 || to%3 == 2) }}
}

// Write counts memberlist's log lines about failures.
func (n *zonedNetwork) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "has failed, no acks") {
		n.suspicions.Add(1)
	}
	return len(line), nil
}

// zonedPort is the Port of node i. Its port number is i+1.
type zonedPort struct {
	network *zonedNetwork
	i       int
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func zonedAddress(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(i+1))
}

func (p *zonedPort) PacketCh() <-chan *memberlist.Packet { return p.packets }
func (p *zonedPort) StreamCh() <-chan net.Conn           { return p.streams }
func (p *zonedPort) GetAutoBindPort() int                { return p.i + 1 }
func (p *zonedPort) Shutdown() error                     { return nil }

func (p *zonedPort) route(address string) (*zonedPort, wan.Link) {
	to := int(netip.MustParseAddrPort(address).Port()) - 1
	return p.network.ports[to], p.network.link(p.i, to)
}

func (p *zonedPort) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	p.network.bytes.Add(int64(len(b)))
	p.network.packets.Add(1)
	if to, link := p.route(a.Addr); !link.IsCut() && rand.Float64() >= link.Loss {
		packet := &memberlist.Packet{Buf: slices.Clone(b), From: net.UDPAddrFromAddrPort(zonedAddress(p.i)), Timestamp: time.Now().Add(link.RoundTrip / 2)}
		time.AfterFunc(link.RoundTrip/2, func() {
			select {
			case to.packets <- packet:
			default:
			}
		})
	}
	return time.Now(), nil
}

func (p *zonedPort) dial(ctx context.Context, _, address string) (net.Conn, error) {
	to, link := p.route(address)
	return link.Dial(ctx, func() (net.Conn, error) {
		here, there := net.Pipe()
		select {
		case to.streams <- countedConn{there, &p.network.bytes}:
			return here, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
}

// countedConn counts the bytes that it reads and writes.
type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (n *zonedNetwork) start(t *testing.T, size int) (nodes []*Gossip) {
	for i := range size {
		n.ports = append(n.ports, &zonedPort{n, i, make(chan *memberlist.Packet, 256), make(chan net.Conn)})
	}
	encrypted := keys(keyFile(t, 1))
	for i, port := range n.ports {
		g := start(t, 0, encrypted, func(c *Config) {
			host := fmt.Sprintf("10.0.%d.%d", i%3, i/3)
			c.Meta = Meta{
				Node: identity.NodeID{1, byte(i % 3), byte(i >> 8), byte(i)}, Cluster: meta.ClusterID{1}, Boot: 1, Name: fmt.Sprint("waystation-", i),
				Zone: fmt.Sprint("zone-", i%3), Version: "v1.0.0", GRPC: host + ":7400", HTTP: host + ":7401", Peer: host + ":7403",
			}
			c.Profile, c.Bind, c.Dial, c.keyPollOverride = LAN, zonedAddress(i), port.dial, time.Hour
			c.Listen = func(netip.AddrPort) (Port, error) { return port, nil }
			c.IsFar = func(id identity.NodeID) bool { return int(id[1]) != i%3 }
			c.Logger = slog.New(slog.NewTextHandler(n, nil))
		})
		g.KeepJoining([]string{zonedAddress(0).String()})
		nodes = append(nodes, g)
		time.Sleep(100 * time.Millisecond)
	}
	return nodes
}

// measure waits until the condition is true, and logs the elapsed time and the network traffic.
func (n *zonedNetwork) measure(t *testing.T, what string, done func() bool) {
	t.Helper()
	began, bytes, packets, suspicions := time.Now(), n.bytes.Load(), n.packets.Load(), n.suspicions.Load()
	testkit.Until(t, time.Hour, 250*time.Millisecond, what, done)
	took := time.Since(began)
	each := max(took.Seconds(), 1) * float64(len(n.ports))
	t.Logf("%-18s %8v; a node sends %6.1f kB/s and %4.1f packets/s; %d failed probes", what, took,
		float64(n.bytes.Load()-bytes)/1000/each, float64(n.packets.Load()-packets)/each, n.suspicions.Load()-suspicions)
}

// haveSettled reports whether each node lists as many members as it can reach. It checks only the given number of zones, starting at zone 0.
func (n *zonedNetwork) haveSettled(nodes []*Gossip, zones int) bool {
	for i, g := range nodes {
		want := 0
		for j := range nodes {
			if !n.link(i, j).IsCut() {
				want++
			}
		}
		if i%3 < zones && len(g.Members()) != want {
			return false
		}
	}
	return true
}

// `make sim-gossip` runs this test with 300 nodes, and prints its figures.
func TestThreeZones(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Minute) }) // let memberlist's timers expire before the synctest bubble ends
		n := new(zonedNetwork)
		nodes := n.start(t, *zoneNodes)
		settledIn := func(zones int) func() bool {
			return func() bool { return n.haveSettled(nodes, zones) }
		}
		wait := func(what string, d time.Duration) {
			until := time.Now().Add(d)
			n.measure(t, what, func() bool { return !time.Now().Before(until) })
		}
		n.measure(t, "all have joined", settledIn(3))
		time.Sleep(30 * time.Second)
		changes := count(t, nodes[0], "changes_total", "")
		wait("calm", *zoneCalm)
		testkit.Equal(t, "changes of the members while nothing fails", count(t, nodes[0], "changes_total", ""), changes)
		n.cut.Store(true)
		n.measure(t, "two zones settle", settledIn(2))
		n.measure(t, "then the lost one", settledIn(3))
		wait("it stays away", time.Minute)
		n.cut.Store(false)
		n.measure(t, "it is back", settledIn(3))
	})
}

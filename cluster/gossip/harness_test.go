package gossip

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/testkit"
)

const patience = 60 * time.Second

// partitionableNetwork cuts addresses off from each other.
type partitionableNetwork struct {
	mu     sync.Mutex
	island map[string]int // by gossip address; the default is island 0
}

func (n *partitionableNetwork) set(g *Gossip, island int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.island == nil {
		n.island = map[string]int{}
	}
	n.island[g.Address().String()] = island
}

// on starts g's node on the network.
func on(t *testing.T, n *partitionableNetwork, id byte, options ...configOption) *Gossip {
	t.Helper()
	var self atomic.Pointer[string]
	self.Store(new(string))
	blocked := func(to string) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.island[*self.Load()] != n.island[to]
	}
	g := start(t, id, append(options, func(c *Config) {
		c.Listen = func(at netip.AddrPort) (Port, error) {
			port, err := listen(at, log.New(io.Discard, "", 0))
			return partitionedPort{port, blocked}, err
		}
		c.Dial = func(ctx context.Context, network, to string) (net.Conn, error) {
			if blocked(to) {
				return nil, fmt.Errorf("dial %s: cut off", to)
			}
			return new(net.Dialer).DialContext(ctx, network, to)
		}
	})...)
	at := g.Address().String()
	self.Store(&at)
	return g
}

// partitionedPort drops the packets for blocked addresses.
type partitionedPort struct {
	Port
	blocked func(to string) bool
}

func (p partitionedPort) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if p.blocked(to.Addr) {
		return time.Now(), nil
	}
	return p.Port.WriteToAddress(b, to)
}

func node(b byte) identity.NodeID { return identity.NodeID{b, 15: 1} }

type configOption func(*Config)

func start(t *testing.T, id byte, options ...configOption) *Gossip {
	t.Helper()
	g, err := tryStart(t, id, options...)
	testkit.NoError(t, err)
	return g
}

func tryStart(t *testing.T, id byte, options ...configOption) (*Gossip, error) {
	t.Helper()
	c := DefaultConfig()
	c.Cluster, c.Registerer, c.Logger = "test", prometheus.NewRegistry(), slog.New(slog.DiscardHandler)
	if testing.Verbose() {
		c.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo})).With("n", id)
	}
	c.Meta = Meta{Node: node(id), Boot: 1, Name: "n"}
	for _, o := range options {
		o(&c)
	}
	g, err := Start(c)
	if err == nil {
		t.Cleanup(func() {
			if err := g.Stop(); err != nil {
				t.Error(err)
			}
		})
	}
	return g, err
}

// await polls look until it returns true.
func await(t *testing.T, what string, look func() bool) {
	t.Helper()
	testkit.Until(t, patience, 5*time.Millisecond, what, look)
}

// ids lists the members that g sees.
func ids(g *Gossip) []byte {
	var out []byte
	for _, m := range g.Members() {
		out = append(out, m.Node[0])
	}
	return out
}

func sees(t *testing.T, g *Gossip, want ...byte) {
	t.Helper()
	await(t, "the members are seen", func() bool { return slices.Equal(ids(g), want) })
}

func join(t *testing.T, g, other *Gossip) {
	t.Helper()
	testkit.NoError(t, testkit.ErrorOf(g.Join(t.Context(), []string{other.Address().String()})))
}

func find(g *Gossip, id byte) (Member, bool) {
	i := slices.IndexFunc(g.Members(), func(m Member) bool { return m.Node == node(id) })
	if i < 0 {
		return Member{}, false
	}
	return g.Members()[i], true
}

func key(b byte) string {
	k := slices.Repeat([]byte{b}, 32)
	return base64.StdEncoding.EncodeToString(k)
}

func keyFile(t *testing.T, keys ...byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys")
	writeKeys(t, path, keys...)
	return path
}

func writeKeys(t *testing.T, path string, keys ...byte) {
	t.Helper()
	lines := []string{"# keys of the test"}
	for _, k := range keys {
		lines = append(lines, key(k))
	}
	putFile(t, path, strings.Join(lines, "\n")+"\n")
}

// putFile replaces a file atomically.
func putFile(t *testing.T, path, text string) {
	t.Helper()
	next := path + ".next"
	testkit.NoError(t, os.WriteFile(next, []byte(text), 0o600))
	testkit.NoError(t, os.Rename(next, path))
}

// lasting binds to a port that stays reserved while the node restarts.
func lasting(t *testing.T) configOption {
	t.Helper()
	at, err := freeport.Addr()
	testkit.NoError(t, err)
	return bind(netip.MustParseAddrPort(at))
}

func keys(path string) configOption { return func(c *Config) { c.KeyFile = path } }

func bind(at netip.AddrPort) configOption { return func(c *Config) { c.Bind = at } }

func cluster(name string) configOption { return func(c *Config) { c.Cluster = name } }

// count reads one of g's counters; label is the value of its one label, or empty.
func count(t *testing.T, g *Gossip, name, label string) float64 {
	t.Helper()
	families, err := g.config.Registerer.(*prometheus.Registry).Gather()
	testkit.NoError(t, err)
	for _, f := range families {
		if f.GetName() != "waystation_gossip_"+name {
			continue
		}
		for _, m := range f.GetMetric() {
			if l := m.GetLabel(); len(l) == 0 || l[0].GetValue() == label {
				return m.GetCounter().GetValue()
			}
		}
	}
	return 0
}

// KeepJoining calls KeepJoiningFrom with a fixed list of addresses.
func (g *Gossip) KeepJoining(addresses []string) {
	g.KeepJoiningFrom(func(context.Context) []string { return addresses })
}

// logOf makes g log to the returned buffer.
func logOf(g *Gossip) *testkit.Buffer {
	out := &testkit.Buffer{}
	g.log = slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	return out
}

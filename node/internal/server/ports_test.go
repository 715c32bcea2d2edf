package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// Another program may take the gossip port between the check and gossip's own listen. A node that
// asked for any port then gets another one.
func TestGossipOfAnyPort(t *testing.T) {
	at, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	for addr, want := range map[string]bool{at: false, "127.0.0.1:0": true} {
		cfg := config.Default()
		cfg.Gossip = addr
		f := &bootstrapper{cfg: &cfg}
		if err := pickGossipPort(t.Context(), &cfg, "", f); err != nil {
			t.Fatal(err)
		}
		if f.gossipPortFlexible != want || cfg.Gossip == "127.0.0.1:0" {
			t.Errorf("%s: any other port %v, want %v; gossip at %s", addr, f.gossipPortFlexible, want, cfg.Gossip)
		}
	}
}

// Gossip needs its port for both TCP and UDP. A port whose UDP side is in use is reported before
// the node starts.
func TestGossipNeedsBoth(t *testing.T) {
	at, err := freeport.Addr()
	if err != nil {
		t.Fatal(err)
	}
	packets, err := net.ListenPacket("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := listenGossip(at); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("its packets are another's: %v", err)
	}
	if err := packets.Close(); err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{at, "127.0.0.1:0"} { // the first was released
		l, err := listenGossip(addr)
		if err != nil {
			t.Errorf("%s: %v", addr, err)
			continue
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestPortErrorSaysWhatToDo(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	testkit.NoError(t, local.WriteEndpoints(&local.Endpoints{PID: 77, DataDir: dir, Addresses: local.Addresses{GRPC: "a:1", HTTP: "a:2", Gossip: "a:3", Peer: "a:4"}}))
	cfg := config.Default()
	check := func(addr string, cause error, want string) {
		t.Helper()
		if err := portError(&cfg, "http", addr, fmt.Errorf("listen: %w", cause)); !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "--http") {
			t.Errorf("%s: %v, want %q", addr, err, want)
		}
	}
	for _, addr := range []string{"a:1", "a:2", "a:3", "a:4"} {
		check(addr, syscall.EADDRINUSE, "is in use by the node with PID 77 on "+dir+", unless that node was killed; stop")
	}
	check("a:5", syscall.EADDRINUSE, "is in use; stop")
	check("a:1", syscall.EACCES, "not permitted; choose a port above 1023")
	check("a:1", errInjected, "injected failure: name an address of this machine")
}

func TestTakenGossipPortIsReplacedUnlessItIsNamed(t *testing.T) {
	home, err := discovery.OpenHome(filepath.Join(t.TempDir(), "home"))
	testkit.NoError(t, err)
	taken, err := listenTCP("127.0.0.1:0")
	testkit.NoError(t, err)
	defer taken.Close()
	at := taken.Addr().String()
	claim, err := home.ClaimPorts([]string{at})
	testkit.NoError(t, err)
	defer claim.Close()

	named := configWith(t, "--gossip", at)
	text := refusedField(pickGossipPort(t.Context(), named, "", &bootstrapper{cfg: named, home: home}))
	testkit.Equal(t, text, strings.Contains(text, at) && strings.Contains(text, "is in use"), true)

	cfg := configWith(t)
	cfg.Gossip = at
	bs := &bootstrapper{cfg: cfg, home: home}
	testkit.NoError(t, pickGossipPort(t.Context(), cfg, "", bs))
	picked, err := netip.ParseAddrPort(cfg.Gossip)
	testkit.NoError(t, err)
	testkit.Equal(t, "host, another port, flexible", []any{picked.Addr().String(), cfg.Gossip != at && picked.Port() != 0, bs.gossipPortFlexible}, []any{"127.0.0.1", true, true})
}

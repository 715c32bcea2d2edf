package server

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/freeport"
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

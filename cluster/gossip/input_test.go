package gossip

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"
)

func validConfig() Config {
	c := DefaultConfig()
	c.Cluster, c.Meta.Node = strings.Repeat("c", 255), node(1)
	c.Logger, c.Registerer = slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	return c
}

func TestSettingsOfEachProfile(t *testing.T) {
	for profile, want := range map[Profile]string{Local: "500ms 100ms 2s 500ms 3s", LAN: "1s 500ms 15s 2s 30s", WAN: "5s 1s 30s 10s 1m0s"} {
		for _, keys := range []string{"", "keys"} {
			c := validConfig()
			c.Profile, c.KeyFile = profile, keys
			p := c.joinIntervals()
			equal(t, string(profile), want+" <nil>", c.profileConfig().ProbeInterval, p.minBackoff, p.maxBackoff, p.reannounce, p.retryFailed, c.Validate())
			for _, name := range strings.Fields("Cluster Bind Meta Profile Resolver Random Logger Registerer") {
				without := c
				reflect.ValueOf(&without).Elem().FieldByName(name).SetZero()
				equal(t, "valid without "+name, "false", without.Validate() == nil)
			}
			c.Bind = netip.MustParseAddrPort("[::1%lo]:1")
			equal(t, "loopback with a zone", "<nil>", c.Validate())
		}
	}
}

func TestLargestKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	for size, want := range map[int]string{65536: "1 false", 65537: "0 true"} {
		if err := os.WriteFile(path, []byte(strings.Repeat("A", 32)+strings.Repeat("\n", size-32)), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := LoadKeys(path)
		equal(t, fmt.Sprint(size, " bytes"), want, len(keys), err != nil)
	}
}

func TestHelloLengthsAndVersions(t *testing.T) {
	valid := func(b []byte) bool { _, ok := parseHello(b); return ok }
	for _, keys := range []int{0, 32, 33} {
		b := append(helloResponse{node: node(1), label: "abc", keys: make([]fingerprint, keys)}.append(nil), 0)
		for n := range len(b) + 1 {
			equal(t, fmt.Sprint(keys, " keys, bytes: ", n), fmt.Sprint(keys <= 32 && n >= len(b)-1), valid(b[:n:n]))
		}
		for _, version := range []byte{0, 200} {
			b[0] = version
			equal(t, fmt.Sprint("version ", version), fmt.Sprint(keys <= 32 && version > 0), valid(b))
		}
	}
	equal(t, "without a node", "false", valid(helloResponse{}.append(nil)))
}

func TestInvalidMembersChangeNothing(t *testing.T) {
	g, _ := offline(t, nil)
	good := listed(memberAt(2, 2))
	g.delegate.NotifyJoin(good)
	before := fmt.Sprint(g.Members())
	for name, spoil := range map[string]func(*memberlist.Node){
		"name":    func(n *memberlist.Node) { n.Name = node(3).String() },
		"address": func(n *memberlist.Node) { n.Addr = n.Addr[:3] },
		"record":  func(n *memberlist.Node) { n.Meta = nil },
	} {
		bad := listed(memberAt(2, 3))
		spoil(bad)
		g.delegate.NotifyUpdate(bad)
		g.delegate.NotifyLeave(bad)
		g.delegate.NotifyConflict(good, bad)
		g.delegate.NotifyConflict(bad, good)
		equal(t, name, before+" 0 true", g.Members(), len(g.delegate.conflicts), g.delegate.NotifyAlive(bad) != nil)
	}
	for range 20 {
		g.delegate.NotifyConflict(good, good)
	}
	equal(t, "queued conflicts", "16", len(g.delegate.conflicts))
}

package discovery

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

// FuzzEntry checks that any entry file is parsed or refused, and that a parsed entry survives a
// round trip.
func FuzzEntry(f *testing.F) {
	h, err := OpenHome(f.TempDir())
	if err != nil {
		f.Fatal(err)
	}
	own := local.NodeInfo{Cluster: "a/b", NodeID: nodeID(0).String(), Name: "n", DataDir: "/data", GRPC: "127.0.0.1:1", HTTP: "[::1]:2", Gossip: "h:3", Peer: ":4"}
	if err := h.Write(own); err != nil {
		f.Fatal(err)
	}
	path := filepath.Join(h.nodesDir(own.Cluster), own.NodeID+local.NodeFileSuffix)
	seed, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)/2])
	f.Add([]byte(`{"pid":-1,"host":null}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		testkit.NoError(t, os.WriteFile(path, data, 0o600))
		e, err := local.ReadNodeFile(path)
		if err != nil {
			return
		}
		e.NodeID, e.Cluster = own.NodeID, own.Cluster // these fields determine the path
		testkit.NoError(t, h.Write(e))
		e.PID, e.Host = os.Getpid(), h.Host
		if again, err := local.ReadNodeFile(path); err != nil || again != e {
			t.Fatalf("%+v came back as %+v: %v", e, again, err)
		}
	})
}

// FuzzClaim checks that no claim file breaks the lookup of an address, and that parsed addresses
// can be claimed again.
func FuzzClaim(f *testing.F) {
	h, err := OpenHome(f.TempDir())
	if err != nil {
		f.Fatal(err)
	}
	c, err := h.ClaimPorts([]string{"127.0.0.1:7400", "localhost:7401", ":7402", "[::1]:0"})
	if err != nil {
		f.Fatal(err)
	}
	seed, err := os.ReadFile(c.path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add(seed[:len(seed)/2])
	f.Add([]byte(`{"pid":-1,"addresses":[null,"","x"]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		testkit.NoError(t, os.WriteFile(c.path, data, 0o600))
		h.AddressInUse("127.0.0.1:7400")
		var r claimRecord
		if json.Unmarshal(data, &r) != nil {
			return
		}
		again, err := h.ClaimPorts(r.Addrs)
		testkit.NoError(t, err)
		for _, a := range r.Addrs[:min(len(r.Addrs), 8)] {
			if _, _, err := net.SplitHostPort(a); err == nil && !h.AddressInUse(a) {
				t.Errorf("%q of %q is not claimed", a, data)
			}
		}
		testkit.NoError(t, again.Close())
	})
}

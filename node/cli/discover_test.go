package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/node/config"
)

// The current folder must not decide which of two clusters a command reaches.
func TestSeveralClustersOnOneMachine(t *testing.T) {
	first := startNode(t)
	there := t.TempDir()
	cfg := config.Default()
	cfg.Name, cfg.Listen, cfg.HTTP, cfg.Partitions, cfg.Limits.DiskReserve = "other", "127.0.0.1:0", "127.0.0.1:0", 1, 0
	cfg.Gossip, cfg.Peer, cfg.Join, cfg.DataDir = "127.0.0.1:0", "127.0.0.1:0", "none", there
	second, stop := serve(t, cfg)
	for _, dir := range []string{first.DataDir, there, t.TempDir()} {
		t.Chdir(dir)
		r := cli(t, "x", "send", "--repo", "a")
		if r.code != 2 || r.out != "" || !strings.Contains(r.err, first.Addresses.GRPC) || !strings.Contains(r.err, second.Addresses.GRPC) || !strings.Contains(r.err, "--addr") {
			t.Errorf("in %s: %+v", dir, r)
		}
		if r := cli(t, "x", "send", "--repo", "a", "--addr", second.Addresses.GRPC); r.code != 0 {
			t.Errorf("with an address: %+v", r)
		}
	}
	stop()
	if r := cli(t, "x", "send", "--repo", "a"); r.code != 0 || r.out != "a 1\n" {
		t.Errorf("once there is one cluster: %+v", r)
	}
}

func TestNodesOfOneCluster(t *testing.T) {
	a, b, usual := hung(t), hung(t), hung(t)
	for name, x := range map[string]struct {
		near []localNode
		want []string
	}{
		"one cluster":           {[]localNode{{a, "id", "n", "/a"}, {b, "id", "n", "/b"}}, []string{a, b}},
		"one that is gone":      {[]localNode{{a, "id", "n", "/a"}, {unusedAddr(t), "other", "n", "/b"}}, []string{a}},
		"none":                  {nil, []string{usual}},
		"none that runs":        {[]localNode{{unusedAddr(t), "other", "n", "/b"}}, []string{usual}},
		"two clusters":          {[]localNode{{a, "id", "n", "/a"}, {b, "other", "n", "/b"}}, nil},
		"one of an older build": {[]localNode{{a, "id", "n", "/a"}, {b, "", "n", "/b"}}, []string{a, b}},
	} {
		got, err := chooseLocalCluster(t.Context(), x.near, usual)
		slices.Sort(x.want)
		if !slices.Equal(got, x.want) || (err != nil) != (x.want == nil) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

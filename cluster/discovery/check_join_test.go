package discovery

import (
	"errors"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
)

func TestCheckJoin(t *testing.T) {
	red, blue := meta.ClusterID{1}, meta.ClusterID{2}
	for name, c := range map[string]struct {
		change func(here, there *JoinSide)
		want   error
		text   string
	}{
		"fits":                   {func(_, _ *JoinSide) {}, nil, ""},
		"itself":                 {func(h, o *JoinSide) { o.Node, o.Life = h.Node, h.Life }, ErrSelf, "--join none"},
		"a copy":                 {func(h, o *JoinSide) { o.Node = h.Node }, ErrCopied, "--data-dir"},
		"a copy of a later life": {func(h, o *JoinSide) { o.Node, o.Life = h.Node, 0 }, ErrCopied, "instead of /d"},
		"both clusters":          {func(h, _ *JoinSide) { h.Cluster = blue }, ErrOtherCluster, "/d belongs to cluster " + blue.String() + " and that node to " + red.String()},
		"bootstrapped apart":     {func(h, _ *JoinSide) { h.Cluster = blue }, ErrOtherCluster, "never merged"},
	} {
		here := JoinSide{Node: identity.NodeID{1}, Life: 1, Cluster: red, DataDir: "/d"}
		there := JoinSide{Node: identity.NodeID{2}, Life: 2, Cluster: red, Address: "h:1"}
		c.change(&here, &there)
		err := CheckJoin(here, there)
		if !errors.Is(err, c.want) || err != nil && (c.want == nil || !strings.Contains(err.Error(), c.text) || !strings.Contains(err.Error(), "h:1")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

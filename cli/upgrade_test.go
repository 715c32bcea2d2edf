package cli

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	"github.com/waystation/waystation/internal/version"
)

func TestUpgradeNamesTheNodesThatAreNotUpdated(t *testing.T) {
	n := fakenode.Start(t)
	n.Script(0, fmt.Sprintf(`DescribeCluster nodes{name:"new" version:%q} nodes{name:"old" version:"0.6.0+f23294f45"}`, version.String()))
	line(t, "", "upgrade --yes --addr "+n.Addr).says(t, exitFailure, "first update old\n")
	testkit.Equal(t, "requests", len(n.Requests()), 1)
}

// The nodes of such a cluster may ignore a filter, and then discard all dead letters, or cancel a packet in all groups.
func TestClusterBelowTheLowestLevelIsNotChanged(t *testing.T) {
	for _, text := range []string{
		"group create g --fair-by owner", "group pause g", "cancel r 1 --group g", "cancel r 1 --chain", "apply -f -",
		"dead discard --group g --yes --error-text x", "dead discard --group g --yes --letter r:1",
	} {
		n := fakenode.Start(t)
		reads := []string{`DescribeCluster cluster_id:"c" feature_level:18 supported_feature_level:19`}
		if text == "apply -f -" { // a token may need one of these namespaces for its further calls
			reads = append([]string{"ListNamespaces"}, reads...)
		}
		n.Script(0, reads...)
		line(t, "namespaces: {team: {}}", text+" --addr "+n.Addr).says(t, exitFailure, "nothing was changed", "has feature level 18", "upgrade --yes")
		testkit.Equal(t, text, len(n.Requests()), len(reads))
	}
}

package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit/fakenode"
	"github.com/waystation/waystation/internal/version"
)

func TestCommandsThroughAnOldNodeNameItAndChangeNothing(t *testing.T) {
	cluster := fmt.Sprintf(`DescribeCluster supported_feature_level:12 nodes{name:"new" version:%q} nodes{name:"old" version:"0.1.0+5adbfce2"}`, version.String())
	for _, line := range []string{"upgrade --yes", "group create g --newest-by meta:ref --fair-by owner", "group create g --rate-limit 50/m,1000/d"} {
		n := fakenode.Start(t)
		n.Script(0, cluster)
		r := cli(t, "", append(strings.Fields(line), "--addr", n.Addr)...)
		if r.code != exitFailure || !strings.HasSuffix(r.err, "first update old\n") || len(n.Requests()) != 1 {
			t.Errorf("%s: %+v, after %v", line, r, n.Requests())
		}
	}
}

package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// inOwnZone puts the node n1 into the zone z1, and so on.
func inOwnZone(in *instance) { in.cfg.Zone = "z" + in.cfg.Name[1:] }

func TestTheVerdictOnZonesIsTheSameEverywhere(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		slices.SortFunc(nodes, func(a, b *fixture) int { return strings.Compare(a.cfg.Name, b.cfg.Name) })
		f, c := nodes[0], team{fixture: nodes[0]}
		wantSurvived := func(values ...int) {
			t.Helper()
			for i, v := range values {
				f.wantMetrics(fmt.Sprintf(`waystation_cluster_zone_loss_survived{lost_zone="z%d"} %d`, i+1, v))
			}
		}
		wantParts(t, f.get("/v1/cluster").Body.String(), `"survives":true,"reason":"survives the loss of any one zone"`, `"round_trips":[{"zone":"z2"`,
			"may not survive the loss of another zone", `"zone_warning":"without n3, `)
		wantSurvived(1, 1, 1)
		c.awaitFindings()

		nodes[2].shutDown()
		const reason = "would not survive the loss of zone z1 or z2: no answer from n3"
		advanceUntil(t, reason, func() bool { return strings.HasPrefix(f.describe().GetZoneSurvival().GetReason(), reason) })
		wantSurvived(0, 0, 1)
		wantParts(t, fmt.Sprint(c.awaitFindings("node_down n3", "copies_missing", "zone_risk")), reason)
		wantParts(t, fmt.Sprint(f.postOK("/v1/nodes/n3/drain", "{}")), "without n3, the cluster would not survive")
		wantParts(t, f.serve(request{route: "DELETE /v1/nodes/n3"}).Body.String(), `"warning":"without n3, the cluster would not survive`)
	}, inOwnZone)
}

func TestZonesArePreferredAndDrained(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[1]
		ledIn := func(zone int) {
			t.Helper()
			advanceUntil(t, fmt.Sprint("all leaders in z", zone), func() bool { return f.describe().GetZones()[zone-1].GetLeaders() == 3 })
		}
		f.postOK("/v1/zones/prefer", `{}`)
		f.postRefused("/v1/zones/prefer", `{"zones":["z1","z1"]}`, http.StatusBadRequest, "name each zone once")
		f.postRefused("/v1/zones/Z2/drain", `{}`, http.StatusNotFound, "did you mean")

		wantParts(t, fmt.Sprint(f.postOK("/v1/zones/prefer", `{"zones":["later","z3","z2"]}`)), `no node is in zone "later": the cluster's zones are z1, z2, z3`)
		testkit.Equal(t, "preferred", f.describe().GetPreferredZones(), []string{"later", "z3", "z2"})
		ledIn(3)
		f.postOK("/v1/zones/z3/drain", `{}`)
		f.postOK("/v1/zones/z3/drain", `{}`)
		ledIn(2)
		f.postOK("/v1/zones/z2/drain", `{}`)
		f.postRefused("/v1/zones/z1/drain", `{}`, http.StatusBadRequest, "is the last zone")
		ledIn(1)
		f.postOK("/v1/zones/z3/drain", `{"undo":true}`)
		ledIn(3)
		zones := f.describe().GetZones()
		testkit.Prints(t, "drained", "false true false", zones[0].GetDrained(), zones[1].GetDrained(), zones[2].GetDrained())
	}, inOwnZone)
}

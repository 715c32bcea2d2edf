package server

import (
	"net/http"
	"testing"
	"time"
)

func TestFewerCopiesThanTheReplicationAreAFinding(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		c := team{fixture: nodes[0]}
		c.want("POST /v1/nodes/"+nodes[1].cfg.Name+"/drain", "{}", http.StatusOK)
		advance(2 * time.Minute)
		c.want("GET /v1/findings", "", http.StatusOK, `"copies_missing"`, "fewer than the 3 copies")
		if sum := nodes[0].series("waystation_cluster_under_replicated_partitions") + nodes[2].series("waystation_cluster_under_replicated_partitions"); sum != 3 {
			t.Errorf("%v partitions count as lacking a copy", sum)
		}
	})
}

func TestDrainIsRefusedWhileAnotherNodeIsDown(t *testing.T) {
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		nodes[2].shutDown()
		advance(30 * time.Second)
		team{fixture: nodes[0]}.want("POST /v1/nodes/"+nodes[1].cfg.Name+"/drain", "{}", http.StatusBadRequest, "are down: "+nodes[2].cfg.Name)
	})
}

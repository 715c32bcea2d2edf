package api

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/protocol/clusterid"
)

// CheckCluster refuses a request that expects another cluster than the node's own. The node's id is "" until it has a cluster.
// Call it before the caller's key is checked: a client would give up after a refusal of its key, and not try its other nodes.
func CheckCluster(own string, expected []string) error {
	if own == "" || len(expected) == 0 || expected[0] == "" || expected[0] == own {
		return nil
	}
	e := Unavailable(fmt.Sprintf("the node belongs to cluster %s, and the request is for cluster %.32q: use another node", own, expected[0]), 10*time.Millisecond)
	e.Field = clusterid.Field
	return e
}

package feature

import "fmt"

// CheckCluster refuses a cluster whose level is too low for the clients and commands. Call it before a request whose
// fields the nodes of such a cluster would silently ignore.
func CheckCluster(level uint32) error {
	if level >= Oldest {
		return nil
	}
	return fmt.Errorf("the cluster has feature level %d, and this version needs %d: update all nodes to 0.6.0, then run `waystation upgrade --yes`", level, Oldest)
}

// Package fleet runs the load test's nodes, and injects faults into them. The nodes are real processes, so that they can really be killed.
// Most faults affect one node: it is killed, paused or cut off. A power loss affects all nodes at once.
//
// Start with fleet.go, then faults.go. node.go controls one node. network.go defines the networks, and namespace_linux.go is the one that
// can be cut. sites.go spreads the nodes over sites, and injects faults into whole sites and their links.
package fleet

// Package fleet runs the load test's nodes as real processes, so that a kill is a real kill, and
// injects faults into them. A fault kills, pauses, slows or cuts off one node; a power loss hits
// all nodes at once.
//
// Start with fleet.go, then faults.go. node.go controls one node. network.go defines the networks,
// which namespace_linux.go and proxy_network.go implement. sites.go spreads the nodes over sites,
// and has the faults of whole sites and their links.
package fleet

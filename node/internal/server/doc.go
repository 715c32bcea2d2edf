// Package server assembles a node: it opens the stores, connects the raft engine to the actors, serves the API, and shuts
// everything down in order. Only this package connects the packages `actors` and `cluster`, which do not import each other.
//
// At startup, a node locks the data folder, opens the ports and the stores, and increments the boot counter. Next it runs the raft
// group `meta`, and records its start there. It then opens the partitions, and applies the settings and consumer groups to each.
// Only then does it serve requests.
//
// Start with Run in server.go, then read openNode in node.go and the function drain in shutdown.go. The other files each have one subject:
//
//   - the start of the engine, the actors, the administration and the router: components.go
//   - memory and connection limits: resources.go, idle_memory.go, connlimit.go, receive_budget.go
//   - disk space: disk.go, admission.go, ballast.go, reclaim.go, disk_restart.go
//   - what tests may replace: hooks.go
package server

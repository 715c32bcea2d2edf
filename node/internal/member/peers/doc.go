// Package peers carries the calls between nodes. It keeps the gRPC connections to the other nodes' peer ports (pool.go), and sends
// a request to several nodes at once (ask.go). On the wire, each method keeps the name that it has in released versions
// (service.go). Raft messages use separate streams (cluster/transport).
package peers

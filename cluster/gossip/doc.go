// Package gossip tracks which nodes are reachable. It runs SWIM over UDP and TCP with
// hashicorp/memberlist, which no other production package imports. In this package, "packet" means
// a UDP packet. Start reading at gossip.go.
//
// Gossip is only a hint. A missing member may be healthy, and a listed member may be dead. Package
// meta decides which nodes belong to the cluster, and each raft group's configuration decides the
// role of a replica.
//
// A member's name in memberlist is its node id. So a node that restarts at another address is the
// same member, and a copied data folder shows up as two processes with one name. The configured
// cluster name is the label of every packet and stream, so nodes with different cluster names never
// see each other. The cluster id is part of each member's record (Meta); this package does not
// compare it.
//
// # Joining
//
// With a wrong label, a wrong key or a port of another program, memberlist stays silent or returns
// an error that does not name the cause. So a join first sends a hello (hello.go): one round trip
// on the same port that returns the cluster name, the node id, and fingerprints of the keys under
// the sender's nonce. The response only serves to explain errors. It does not authenticate
// anything, and does not need to.
//
// A background loop (join.go) keeps joining until another member is seen, and again whenever this
// node is alone. It also periodically contacts failed members, so that two halves of a cluster find
// each other after a long network partition.
package gossip

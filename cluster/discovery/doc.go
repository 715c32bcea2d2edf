// Package discovery decides which node creates a cluster, and how the other nodes find it. It only
// advises the caller: create a cluster, join one, or fail with a reason. Start reading at
// [Home.Decide] in decide.go.
//
// # One machine
//
// The nodes of one user on one machine share a well-known folder ([Home]). Each running node has a
// node file there with its addresses ([local.NodeInfo]). [Self.Finds] says which of them count. The first node of a cluster name takes an
// exclusive bootstrap lock in that folder, and holds it until it has written its node file with the
// id of the new cluster. A node that waited for the lock then finds that file and joins. The
// operating system releases the lock when its process exits for any reason. A node file is deleted
// if its process has exited, or if the process neither answers on its gossip port nor holds its
// data folder.
//
// # Several machines
//
// With --join there is nothing to decide. With --bootstrap-expect N, N nodes that see each other
// through gossip create one cluster. Before the cluster exists, each node durably promises, once,
// to one cluster id and one member list. Package expect has the protocol, and [SavePromise] stores
// the promise.
package discovery

package server

import (
	"log/slog"
	"os"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/internal/local"
)

// publishEndpoints records the node's addresses for tools on this machine: in the data folder, and
// in the user's list of running nodes, from which a command can tell that several clusters are
// running.
func (in *instance) publishEndpoints() error {
	if in.hooks.Network == nil { // a replaced network has no real addresses
		e := &in.endpoints
		in.updateNodeList(func(h *discovery.Home) error {
			return h.AddRunning(local.NodeInfo{
				Cluster: e.Cluster, ClusterID: in.node.meta.View().Cluster.ID.String(), NodeID: e.NodeID, Name: e.Name, DataDir: e.DataDir,
				GRPC: e.Addresses.GRPC, HTTP: e.Addresses.HTTP, Gossip: e.Addresses.Gossip, Peer: e.Addresses.Peer,
			})
		})
	}
	return local.WriteEndpoints(&in.endpoints)
}

// removeEndpoints undoes publishEndpoints.
func (in *instance) removeEndpoints() error {
	if in.hooks.Network == nil && in.endpoints.NodeID != "" {
		in.updateNodeList(func(h *discovery.Home) error { return h.RemoveRunning(in.endpoints.NodeID) })
	}
	return local.RemoveEndpoints(in.cfg.DataDir, os.Getpid())
}

// updateNodeList changes the user's list of running nodes. A failure is only logged, because the
// node can serve without the list.
func (in *instance) updateNodeList(change func(*discovery.Home) error) {
	h, err := discovery.OpenHome("")
	if err == nil {
		err = change(h)
	}
	if err != nil {
		in.logger.Debug("cannot update the list of this machine's nodes", slog.Any("error", err))
	}
}

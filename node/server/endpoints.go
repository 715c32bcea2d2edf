package server

import (
	"log/slog"
	"os"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/node/config"
)

// publishEndpoints tells the tools of this machine where the node is: in its data folder, and in the user's list of
// running nodes, by which a command notices that there are several clusters.
func (in *instance) publishEndpoints() error {
	if in.hooks.Network == nil { // else the addresses are no real ones
		e := &in.endpoints
		in.updateNodeList(func(h *discovery.Home) error {
			return h.List(discovery.Entry{
				Cluster: e.Cluster, ClusterID: in.node.meta.View().Cluster.ID.String(), NodeID: e.NodeID, Name: e.Name, DataDir: e.DataDir,
				GRPC: e.Addresses.GRPC, HTTP: e.Addresses.HTTP, Gossip: e.Addresses.Gossip, Peer: e.Addresses.Peer,
			})
		})
	}
	return config.WriteEndpoints(&in.endpoints)
}

// removeEndpoints ends what publishEndpoints began.
func (in *instance) removeEndpoints() error {
	if in.hooks.Network == nil && in.endpoints.NodeID != "" {
		in.updateNodeList(func(h *discovery.Home) error { return h.Unlist(in.endpoints.NodeID) })
	}
	return config.RemoveEndpoints(in.cfg.DataDir, os.Getpid())
}

// updateNodeList changes the updateNodeList of running nodes. Without a folder of its user's the node serves all the same.
func (in *instance) updateNodeList(change func(*discovery.Home) error) {
	h, err := discovery.OpenHome("")
	if err == nil {
		err = change(h)
	}
	if err != nil {
		in.logger.Debug("cannot update the list of this machine's nodes", slog.Any("error", err))
	}
}

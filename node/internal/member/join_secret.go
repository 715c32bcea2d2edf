package member

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/identity"
)

// A new node gets a copy of the packets. So where clients need a key, a new node needs one of the cluster's secrets too.

// AdminKey lets nodes show each other that they have the key of --admin-key-file. *access.Gate implements it.
type AdminKey interface {
	// Required reports whether clients need a key.
	Required() bool
	// ProveFileKey returns a proof for a subject, or nil if this node has no such key.
	ProveFileKey(subject []byte) []byte
	// AcceptsProof reports whether a proof was made with the cluster's key.
	AcceptsProof(subject, proof []byte) bool
}

func (m *Member) adminKeyProof() []byte {
	if m.cfg.AdminKey == nil {
		return nil
	}
	return m.cfg.AdminKey.ProveFileKey(m.cfg.Identity.Node[:])
}

// checkJoinSecret refuses a new node that has shown no secret, if clients need a key.
func (m *Member) checkJoinSecret(ctx context.Context, node identity.NodeID, proof []byte) error {
	switch key := m.cfg.AdminKey; {
	case key == nil || !key.Required(), callerCertificate(ctx) != nil, key.AcceptsProof(node[:], proof):
		return nil
	case m.cfg.Settings.GossipKeyFile != "" && m.gossipsWith(node):
		return nil
	case m.cfg.Settings.GossipKeyFile != "":
		return status.Error(codes.Unavailable, "this node has not heard of the new one by gossip yet")
	}
	return status.Error(codes.PermissionDenied, "this cluster requires keys, so a new node needs one of its secrets: "+
		"give it the same --admin-key-file or --gossip-key-file as the other nodes, or a --peer-cert. For a separate cluster, give it --join none")
}

func (m *Member) gossipsWith(node identity.NodeID) bool {
	for _, x := range m.gossip.Members() {
		if x.Node == node {
			return true
		}
	}
	return false
}

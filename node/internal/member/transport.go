package member

import (
	"fmt"
	"runtime"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/transport"
	"github.com/waystation/waystation/storage"
)

// coresPerReceiver is the number of cores for which a node has one receiver from each leader (ADR 0065).
const coresPerReceiver = 4

// createTransport creates the raft transport, which Open starts. It carries no messages until
// Attach.
func (m *Member) createTransport(id meta.ClusterID) (err error) {
	c := transport.DefaultConfig()
	c.Self, c.Boot, c.Life, c.Name = m.cfg.Identity.Node, m.cfg.Identity.Boot, m.cfg.Identity.Life, m.cfg.Settings.Name
	c.Cluster, c.Feature, c.Format, c.Wall = id, featureLevel, m.cfg.Format, m.cfg.WallClock
	c.Listener, c.TLS, c.Dial = m.cfg.Listener, m.cfg.TLS, m.cfg.Dial
	c.AcceptPlain, c.DialPlain = m.cfg.AcceptPlain, m.cfg.DialPlain
	c.Resolve, c.Address, c.Admit = m.nodeOfReplica, m.transportAddress, m.admitPeer
	c.Receive, c.ReceiveSnapshot, c.Unreachable = m.gate.Receive, m.gate.ReceiveSnapshot, m.gate.ReportUnreachable
	c.OnExit, c.Entries = m.onPeerExit, m.gate.Entries
	c.OnPathChange = m.dropCalls
	c.Acked, c.OnHello = m.ackedForHello, m.onHello
	c.BeginBatch, c.Headroom = m.gate.BeginBatch, m.cfg.Headroom
	c.Receivers = runtime.GOMAXPROCS(0) / coresPerReceiver
	c.Logger, c.Registerer = m.log, m.cfg.Registerer
	if m.transport, err = transport.New(c); err != nil {
		return err
	}
	m.listeners = newSharedListener(m.transport.GRPCListener())
	m.tasks.Go(func() { m.listeners.acceptLoop(m.ctx.Done()) })
	return nil
}

// Transport returns the transport for raft messages.
func (m *Member) Transport() cluster.Transport { return m.transport }

// admitPeer refuses a connection from a node that has another storage format, was removed, or has a
// certificate for the wrong host. It accepts unknown nodes, because this node's view may be
// outdated.
func (m *Member) admitPeer(h transport.Hello) error {
	if h.Format != m.cfg.Format {
		return fmt.Errorf("%w: its storage format is %d, this node's %d: update the older one", transport.ErrIncompatible, h.Format, m.cfg.Format)
	}
	if n, ok := m.attachedView().Node(h.Node); ok && n.State == meta.NodeRemoved {
		return fmt.Errorf("%w: node %s (%s): start it on a new --data-dir to join again", transport.ErrRemoved, n.Name, h.Node)
	}
	return m.verifyNode(peerCertificate(h.TLS), h.Node)
}

// nodeOfReplica returns the node that hosts a replica.
func (m *Member) nodeOfReplica(g storage.RaftGroupID, r storage.ReplicaID) (identity.NodeID, bool) {
	return m.attachedView().NodeOf(g, r)
}

// ZoneOfReplica returns the zone of the node that hosts a replica, or "".
func (m *Member) ZoneOfReplica(g storage.RaftGroupID, r storage.ReplicaID) string {
	id, _ := m.nodeOfReplica(g, r)
	n, _ := m.attachedView().Node(id)
	return n.Zone
}

// ReplicaDiskFull reports whether the node that hosts a replica has reported a full disk.
func (m *Member) ReplicaDiskFull(g storage.RaftGroupID, r storage.ReplicaID) bool {
	id, _ := m.nodeOfReplica(g, r)
	left, heard := m.transport.Headroom(id)
	return heard && left == DiskFull
}

// onPeerExit is called when the process of node n has exited. It triggers elections in the groups
// that n led.
func (m *Member) onPeerExit(n identity.NodeID) {
	m.gate.ReportExit(func(g storage.RaftGroupID, r storage.ReplicaID) bool {
		at, ok := m.nodeOfReplica(g, r)
		return ok && at == n
	})
}

// transportAddress returns a node's peer address. It prefers gossip, which learns of a change
// first, and falls back to meta's durable record. An untrusted address is safe here, because the
// transport's hello verifies the node's identity.
func (m *Member) transportAddress(n identity.NodeID) (string, bool) {
	if m.gossip != nil {
		for _, x := range m.gossip.Members() {
			if x.Node == n && x.Peer != "" {
				return x.Peer, true
			}
		}
	}
	x, _ := m.attachedView().Node(n)
	return x.Addresses.Peer, x.Addresses.Peer != ""
}

// PeerAddress returns the address for gRPC calls to a node. With TLS, the host comes from meta, even if gossip reports another.
// These calls recognize a node only by its certificate's host name, so a wrong host from gossip would let one node pose as another.
func (m *Member) PeerAddress(n identity.NodeID) (string, bool) {
	addr, ok := m.transportAddress(n)
	if host := m.hostOf(n); ok && m.cfg.verifiesPeers() && host != "" && withoutPort(addr) != host {
		x, _ := m.attachedView().Node(n)
		return x.Addresses.Peer, true
	}
	return addr, ok
}

package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// bootstrapper chooses a node's data folder and ports, and finds its cluster: through --join, or by
// discovering other nodes on this machine.
type bootstrapper struct {
	cfg      *config.Config
	home     *discovery.Home // nil unless --join is auto
	decision *discovery.Decision
	claim    *discovery.PortClaim // nil until the ports are open
	// gossipPortFlexible lets gossip use another port if the chosen one is taken before gossip
	// listens.
	gossipPortFlexible bool
	member             atomic.Pointer[member.Member] // nil until the node looks for its cluster
}

// newBootstrapper opens the folder in which this machine's nodes find each other, if --join is auto
// and the node uses loopback only. A container with a read-only file system has no such folder, and
// no other nodes either.
func newBootstrapper(cfg *config.Config, logger *slog.Logger) (*bootstrapper, error) {
	f := &bootstrapper{cfg: cfg}
	if cfg.Join != "auto" || !credential.IsLoopback(cfg.Gossip) || !credential.IsLoopback(cfg.Peer) {
		return f, nil
	}
	home, err := discovery.OpenHome("")
	if errors.Is(err, local.ErrNoHome) && !cfg.Given("join") {
		logger.Warn("this node does not look for others on this machine, as with --join none: if there are other nodes, set HOME or TMPDIR to a writable folder", "err", err)
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	f.home = home
	return f, nil
}

// lockDataDir locks the data folder. If another node on this machine has it and --data-dir was not
// given, the next free folder is used.
func (bs *bootstrapper) lockDataDir(fs storage.FS, dir string) (string, *storage.DirLock, error) {
	take := func(dir string) (*storage.DirLock, error) { return storage.LockDir(fs, dir) }
	if bs.home == nil {
		lock, err := take(dir)
		return dir, lock, err
	}
	return discovery.PickDataDir(dir, bs.cfg.Given("data-dir"), discovery.Exists, take)
}

// listen opens a port. If another node on this machine has the port and no flag asked for it,
// listen uses the port that this node had in its last start, or else a free one.
func (bs *bootstrapper) listen(ctx context.Context, addr, last string, given bool, on func(addr string) (net.Listener, error)) (net.Listener, error) {
	if bs.home == nil {
		return on(addr)
	}
	return discovery.PickPort(ctx, addr, last, given, bs.home.AddressInUse, on)
}

// claimPorts records this node's ports for the nodes that start on this machine at the same time.
func (bs *bootstrapper) claimPorts(addrs ...net.Addr) (err error) {
	if bs.home == nil {
		return nil
	}
	list := []string{bs.cfg.Gossip}
	for _, a := range addrs {
		list = append(list, a.String())
	}
	bs.claim, err = bs.home.ClaimPorts(list)
	return err
}

// localGossipAddresses returns a function that lists the gossip addresses of the cluster's other
// nodes on this machine. It is called whenever this node is alone, so that nodes find each other
// even if all of them restart on new ports.
func (bs *bootstrapper) localGossipAddresses(node identity.NodeID) func(context.Context) []string {
	if bs.home == nil {
		return nil
	}
	return func(ctx context.Context) (out []string) {
		list, err := bs.home.ClusterNodes(ctx, bs.cfg.ClusterName)
		if err != nil {
			return nil
		}
		for _, e := range list {
			if bs.self(node).Finds(e) {
				out = append(out, e.Gossip)
			}
		}
		return out
	}
}

// joinOrCreateCluster blocks until this node belongs to a cluster, and returns that membership.
func (bs *bootstrapper) joinOrCreateCluster(ctx context.Context, m *member.Member) (member.Membership, error) {
	bs.member.Store(m)
	if bs.home == nil {
		seeds := bs.cfg.JoinAddresses()
		return m.JoinOrCreate(ctx, seeds, len(seeds) == 0)
	}
	// Register before a cluster exists: a node that starts at the same time must find this one
	// instead of creating its own cluster.
	if err := bs.home.RegisterStarting(ctx, bs.discoveryEntry(m)); err != nil {
		return member.Membership{}, err
	}
	d, err := bs.home.Decide(ctx, bs.cfg.ClusterName, bs.self(m.Self().ID))
	if err != nil {
		return member.Membership{}, err
	}
	bs.decision = d
	return m.JoinOrCreate(ctx, d.GossipAddresses(), d.Choice == discovery.Bootstrap)
}

// self describes this node to discovery.
func (bs *bootstrapper) self(node identity.NodeID) discovery.Self {
	self := discovery.Self{Node: node, DataDir: bs.cfg.DataDir}
	if m := bs.member.Load(); m != nil && m.Membership() != nil {
		self.Cluster = m.Membership().Cluster
	}
	return self
}

// announce makes this node visible to the other nodes on this machine, and releases the lock on
// creating the cluster.
func (bs *bootstrapper) announce(m *member.Member) error {
	if bs.home == nil {
		return nil
	}
	e := bs.discoveryEntry(m)
	return errors.Join(bs.home.Write(e), bs.decision.Done(&e))
}

// discoveryEntry describes this node for the other nodes on this machine.
func (bs *bootstrapper) discoveryEntry(m *member.Member) local.NodeInfo {
	at := m.Addresses()
	e := local.NodeInfo{
		Cluster: bs.cfg.ClusterName, NodeID: m.Self().ID.String(), Name: m.Self().Name,
		DataDir: bs.cfg.DataDir, GRPC: at.GRPC, HTTP: at.HTTP, Gossip: at.Gossip, Peer: at.Peer,
	}
	if b := m.Membership(); b != nil {
		e.ClusterID = b.Cluster.String()
	}
	return e
}

// close releases the port claim and the lock, and removes the discovery entry, after a stop or a
// failed start.
func (bs *bootstrapper) close(m *member.Member) error {
	if bs.home == nil {
		return nil
	}
	var errs []error
	if bs.claim != nil {
		errs = append(errs, bs.claim.Close())
	}
	if bs.decision != nil {
		errs = append(errs, bs.decision.Done(nil))
	}
	if m != nil {
		errs = append(errs, bs.home.Remove(bs.cfg.ClusterName, m.Self().ID))
	}
	return errors.Join(errs...)
}

// withMembership adds a header to /healthz that says whether this node belongs to a cluster. `restore --peers` reads it, so that a node
// that has lost its disk does not restore a second cluster beside a running one.
func (bs *bootstrapper) withMembership(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			if state := bs.membership(); state != "" {
				w.Header().Set(backup.MembershipHeader, state)
			}
		}
		next.ServeHTTP(w, r)
	})
}

func (bs *bootstrapper) membership() string {
	switch m := bs.member.Load(); {
	case m == nil:
		return ""
	case m.Membership() != nil:
		return backup.NodeIsMember
	case bs.cfg.BootstrapExpect > 1 || len(bs.cfg.JoinAddresses()) == 0:
		return backup.NodeMayCreate
	}
	return backup.NodeIsJoining
}

package server

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/member"
	"github.com/waystation/waystation/storage"
)

// bootstrapper knows how a node comes to its cluster: by --join, or by what it finds
// on this machine.
type bootstrapper struct {
	cfg      *config.Config
	home     *discovery.Home // nil unless --join is auto
	decision *discovery.Decision
	claim    *discovery.Claim // nil before the ports are taken
	// gossipPortFlexible says that gossip may have another port, should the one that was free
	// be taken until it listens.
	gossipPortFlexible bool
}

// newBootstrapper looks for the meeting place of this machine's nodes, if the node is
// to look for others by itself: it does on loopback only. In a container whose file system is read-only there is no such place,
// and nobody else to meet.
func newBootstrapper(cfg *config.Config, logger *slog.Logger) (*bootstrapper, error) {
	f := &bootstrapper{cfg: cfg}
	if cfg.Join != "auto" || !isLoopback(cfg.Gossip) || !isLoopback(cfg.Peer) {
		return f, nil
	}
	home, err := discovery.OpenHome("")
	if errors.Is(err, discovery.ErrNoHome) && !cfg.Given("join") {
		logger.Warn("this node does not look for others on this machine, as with --join none: if there are other nodes, set HOME or TMPDIR to a writable folder", "err", err)
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	f.home = home
	return f, nil
}

func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && config.LoopbackHost(host)
}

// lockDataDir takes the data folder. A second node of this machine whose flags name none
// takes the next free one.
func (bs *bootstrapper) lockDataDir(fs storage.FS, dir string) (string, *storage.DirLock, error) {
	take := func(dir string) (*storage.DirLock, error) { return storage.LockDir(fs, dir) }
	if bs.home == nil {
		lock, err := take(dir)
		return dir, lock, err
	}
	return discovery.PickDataDir(dir, bs.cfg.Given("data-dir"), discovery.Exists, take)
}

// listen takes a port. Where another node of this machine has it and no flag asks for
// it, that is the port that this node had when it last ran, or a free one.
func (bs *bootstrapper) listen(ctx context.Context, addr, last string, given bool, on func(addr string) (net.Listener, error)) (net.Listener, error) {
	if bs.home == nil {
		return on(addr)
	}
	return discovery.PickPort(ctx, addr, last, given, bs.home.Serves, on)
}

// claimPorts tells nodes that start beside this one what it holds.
func (bs *bootstrapper) claimPorts(addrs ...net.Addr) (err error) {
	if bs.home == nil {
		return nil
	}
	list := []string{bs.cfg.Gossip}
	for _, a := range addrs {
		list = append(list, a.String())
	}
	bs.claim, err = bs.home.Claim(list)
	return err
}

// localGossipAddresses returns where the nodes of this cluster that run on this machine gossip.
// It is asked whenever this node is alone, so that nodes that all start again at
// other ports find each other.
func (bs *bootstrapper) localGossipAddresses(self identity.NodeID) func(context.Context) []string {
	if bs.home == nil {
		return nil
	}
	return func(ctx context.Context) (out []string) {
		list, err := bs.home.Entries(ctx, bs.cfg.ClusterName)
		if err != nil {
			return nil
		}
		for _, e := range list {
			if e.NodeID != self.String() {
				out = append(out, e.Gossip)
			}
		}
		return out
	}
}

// joinOrCreateCluster returns the cluster of this node. It blocks until there is one.
func (bs *bootstrapper) joinOrCreateCluster(ctx context.Context, m *member.Member) (member.Belonging, error) {
	if bs.home == nil {
		seeds := bs.cfg.JoinAddresses()
		return m.Belong(ctx, seeds, len(seeds) == 0)
	}
	// Before there is anything to join: who is started beside this node must find
	// it, and not make a cluster of its own.
	if err := bs.home.Introduce(ctx, bs.discoveryEntry(m)); err != nil {
		return member.Belonging{}, err
	}
	self := discovery.Self{Node: m.Self().ID, DataDir: bs.cfg.DataDir}
	if b := m.Belonging(); b != nil {
		self.Cluster = b.Cluster
	}
	d, err := bs.home.Decide(ctx, bs.cfg.ClusterName, self)
	if err != nil {
		return member.Belonging{}, err
	}
	bs.decision = d
	return m.Belong(ctx, d.Gossip(), d.Choice == discovery.Bootstrap)
}

// announce lets other nodes of this machine find this one, and gives back the
// right to be the first.
func (bs *bootstrapper) announce(m *member.Member) error {
	if bs.home == nil {
		return nil
	}
	e := bs.discoveryEntry(m)
	return errors.Join(bs.home.Write(e), bs.decision.Done(&e))
}

// discoveryEntry is this node as the others of this machine find it.
func (bs *bootstrapper) discoveryEntry(m *member.Member) discovery.Entry {
	at := m.Addresses()
	e := discovery.Entry{
		Cluster: bs.cfg.ClusterName, NodeID: m.Self().ID.String(), Name: m.Self().Name,
		DataDir: bs.cfg.DataDir, GRPC: at.GRPC, HTTP: at.HTTP, Gossip: at.Gossip, Peer: at.Peer,
	}
	if b := m.Belonging(); b != nil {
		e.ClusterID = b.Cluster.String()
	}
	return e
}

// close ends what a start that failed, or a node that stops, has left.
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

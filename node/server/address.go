package server

import (
	"net"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/node/config"
)

// advertisedAddresses is where the other nodes, and their clients, reach this node's ports;
// gossip finds its own address the same way. A port on every interface is told
// under --advertise, else under the machine's private address, unless the nodes
// talk on loopback only.
func advertisedAddresses(cfg *config.Config, open *ports) (at meta.Addresses, err error) {
	wildcardHost := "127.0.0.1"
	if peer, _, _ := net.SplitHostPort(cfg.Peer); cfg.Advertise == "" && !config.LoopbackHost(peer) {
		ip, err := gossip.PrivateAddr()
		if err != nil && isWildcardHost(peer) {
			return at, cfg.Wrong("peer", cfg.Peer, err)
		}
		if err == nil {
			wildcardHost = ip.String()
		}
	}
	for _, p := range []struct {
		to    *string
		flag  string
		bound net.Listener
	}{{&at.GRPC, cfg.Listen, open.grpc}, {&at.HTTP, cfg.HTTP, open.http}, {&at.Peer, cfg.Peer, open.peer}} {
		*p.to = reachableAddress(p.flag, p.bound.Addr(), wildcardHost, cfg.Advertise)
	}
	return at, nil
}

// localAddresses is where tools of this machine reach the node: not under --advertise, which
// may lead through another machine.
func localAddresses(cfg *config.Config, open *ports, gossip int) config.Addresses {
	const here = "127.0.0.1"
	return config.Addresses{
		GRPC: reachableAddress(cfg.Listen, open.grpc.Addr(), here, ""), HTTP: reachableAddress(cfg.HTTP, open.http.Addr(), here, ""),
		Peer: reachableAddress(cfg.Peer, open.peer.Addr(), here, ""), Gossip: reachableAddress(cfg.Gossip, &net.TCPAddr{Port: gossip}, here, ""),
	}
}

// reachableAddress is the configured host with the port that was really taken. A host that
// means every interface is named anywhere; instead, if not empty, stands for all.
func reachableAddress(configured string, bound net.Addr, wildcardHost, override string) string {
	_, port, err := net.SplitHostPort(bound.String())
	host, _, _ := net.SplitHostPort(configured)
	switch {
	case err != nil:
		return bound.String()
	case override != "":
		host = override
	case isWildcardHost(host):
		host = wildcardHost
	}
	return net.JoinHostPort(host, port)
}

// isWildcardHost says that a host means every interface.
func isWildcardHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

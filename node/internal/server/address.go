package server

import (
	"net"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/node/config"
)

// advertisedAddresses returns the addresses at which other nodes and their clients reach this
// node's ports. Gossip derives its own address in the same way. --advertise replaces the host of
// every port. Without it, a port bound to all interfaces is advertised under the machine's private
// address, or under loopback if the peer port is on loopback.
func advertisedAddresses(cfg *config.Config, open *ports) (at meta.Addresses, err error) {
	wildcardHost := "127.0.0.1"
	if peer, _, _ := net.SplitHostPort(cfg.Peer); cfg.Advertise == "" && !config.LoopbackHost(peer) {
		ip, err := gossip.PrivateAddr()
		if err != nil && isWildcardHost(peer) {
			return at, cfg.SettingError("peer", cfg.Peer, err)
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

// localAddresses returns the addresses at which tools on this machine reach the node. It ignores
// --advertise, which may lead through another machine.
func localAddresses(cfg *config.Config, open *ports, gossip int) local.Addresses {
	const here = "127.0.0.1"
	return local.Addresses{
		GRPC: reachableAddress(cfg.Listen, open.grpc.Addr(), here, ""), HTTP: reachableAddress(cfg.HTTP, open.http.Addr(), here, ""),
		Peer: reachableAddress(cfg.Peer, open.peer.Addr(), here, ""), Gossip: reachableAddress(cfg.Gossip, &net.TCPAddr{Port: gossip}, here, ""),
	}
}

// reachableAddress joins the configured host with the port that was actually bound. wildcardHost
// replaces a host that means all interfaces; a non-empty override replaces any host.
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

// isWildcardHost reports whether host means all interfaces.
func isWildcardHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

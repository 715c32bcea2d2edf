package member

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/distance"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/config"
)

func (m *Member) startGossip() error {
	s := m.cfg.Settings
	c := gossip.DefaultConfig()
	c.Cluster, c.KeyFile = s.ClusterName, s.GossipKeyFile
	if err := checkKeyFile(s); err != nil {
		return err
	}
	bind, err := resolveAddrPort(s.Gossip)
	if err != nil {
		return s.SettingError("gossip", s.Gossip, err)
	}
	c.Bind = bind
	if !bind.Addr().IsLoopback() {
		c.Profile = gossip.LAN
	}
	if host := cmp.Or(s.GossipIP, s.Advertise); host != "" {
		a := advertiser{host, c.Resolver, m.log}
		at, known, err := a.initialAddress(m.ctx, bind.Addr())
		if err != nil {
			return s.SettingError("advertise", s.Advertise, err)
		}
		if !known {
			m.tasks.Go(func() { a.retryLookup(m.ctx, at) })
		}
		c.Advertise = netip.AddrPortFrom(at, 0)
	}
	c.Dial, c.Listen = m.cfg.Dial, m.cfg.ListenGossip
	if m.cfg.Gossip.IsValid() {
		c.Advertise = m.cfg.Gossip
	}
	c.Meta = m.gossipMeta()
	c.IsFar = func(n identity.NodeID) bool { return distance.Far(m.transport.RoundTrip(n)) }
	c.OnConflict = m.onGossipConflict
	c.Logger, c.Registerer = m.log, m.cfg.Registerer
	m.gossip, err = gossip.Start(c)
	if err != nil && m.cfg.GossipPortFallback && bind.Port() != 0 {
		// A node that started at the same time may have taken the port since it was checked.
		c.Bind = netip.AddrPortFrom(bind.Addr(), 0)
		m.gossip, err = gossip.Start(c)
	}
	if err != nil {
		return fmt.Errorf("--gossip %s: %w", s.Gossip, err)
	}
	m.cfg.Addresses.Gossip = m.gossip.Address().String()
	return nil
}

// checkKeyFile loads the key file before gossip starts, so that an error names --gossip-key-file
// and not --gossip.
func checkKeyFile(s *config.Config) error {
	if s.GossipKeyFile == "" {
		return nil
	}
	_, err := config.ReadFile(s.GossipKeyFile)
	if err == nil {
		if _, err = gossip.LoadKeys(s.GossipKeyFile); err != nil {
			err = fmt.Errorf("%w: want a line such as `head -c 32 /dev/urandom | base64` writes", err)
		}
	}
	if err != nil {
		return s.SettingError("gossip-key-file", s.GossipKeyFile, err)
	}
	return nil
}

// resolveAddrPort resolves host:port, because gossip must listen on an IP address.
func resolveAddrPort(addr string) (netip.AddrPort, error) {
	tcp, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	at := tcp.AddrPort()
	if !at.Addr().IsValid() {
		at = netip.AddrPortFrom(netip.IPv4Unspecified(), at.Port())
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port()), nil
}

// gossipMeta returns this node's gossip record.
func (m *Member) gossipMeta() gossip.Meta {
	s := m.cfg.Settings
	g := gossip.Meta{
		Node: m.cfg.Identity.Node, Boot: m.cfg.Identity.Boot, State: gossip.State(m.state.Load()), Level: featureLevel,
		Name: s.Name, Zone: s.Zone, Version: version.String(),
		GRPC: m.cfg.Addresses.GRPC, HTTP: m.cfg.Addresses.HTTP, Peer: m.cfg.Addresses.Peer,
	}
	if b := m.membership.Load(); b != nil {
		g.Cluster = b.Cluster
	} else if s.BootstrapExpect > 1 {
		g.Expect = uint16(s.BootstrapExpect)
	}
	return g
}

// SetState announces this node's state through gossip.
func (m *Member) SetState(s gossip.State) {
	m.state.Store(uint32(s))
	if err := m.gossip.UpdateMeta(m.gossipMeta()); err != nil {
		m.log.Warn("the others may not know this node's state", "state", s, "err", err)
	}
}

// IsRunning reports whether gossip shows a node in the start with the given number.
func (m *Member) IsRunning(n identity.NodeID, boot uint64) bool {
	return slices.ContainsFunc(m.gossip.Members(), func(x gossip.Member) bool { return x.Node == n && x.Boot == boot })
}

// GossipPort returns the port on which gossip listens.
func (m *Member) GossipPort() int { return m.gossip.Port() }

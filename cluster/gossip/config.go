package gossip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/check"
)

// Profile selects timers that suit a network topology.
type Profile string

// The profiles. Local is for one machine and detects a failure within a few seconds. LAN and WAN
// use memberlist's defaults.
const (
	Local Profile = "local"
	LAN   Profile = "lan"
	WAN   Profile = "wan"
)

// DefaultPort is the gossip port of an address that has no port.
const DefaultPort = 7402

// Config configures a Gossip.
type Config struct {
	// Cluster is the configured cluster name, 1 to 255 bytes.
	Cluster string
	// Bind is the IP address and port to listen on, for both UDP and TCP. Port 0 picks a free port,
	// which Gossip.Port returns. A wildcard IP needs Advertise, or a usable address on one of the
	// machine's interfaces.
	Bind netip.AddrPort
	// Advertise is the address at which other nodes reach this node. The zero value means Bind.
	// Port 0 means the listening port.
	Advertise netip.AddrPort
	// KeyFile is the path of the encryption keys. Changes to the file take effect within a few
	// seconds. If it is empty, nothing is encrypted and Bind must be a loopback address.
	KeyFile string
	// Meta is this node's initial member record. Its node id is required.
	Meta Meta
	// Profile is Local, LAN or WAN.
	Profile Profile
	// OnConflict, if not nil, is called when two running processes have the same node id. It runs
	// on a goroutine of this package. It may block, but must not wait for Stop.
	OnConflict func(Conflict)
	// IsFar, if not nil, reports whether a node is beyond the local network. It must be fast.
	IsFar func(identity.NodeID) bool
	// Dial opens a stream to another node. Nil means net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Listen opens the gossip port. Nil means real UDP and TCP sockets on Bind.
	Listen Listen
	// Resolver resolves host names, again for each join attempt.
	Resolver   Resolver
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// Tests use tuneMemberlist to change memberlist's timers, and keyPollOverride to change how
	// often the key file is read.
	tuneMemberlist  func(*memberlist.Config)
	keyPollOverride time.Duration
}

// Listen opens the port that receives packets and streams at a bind address.
type Listen func(at netip.AddrPort) (Port, error)

// Port is an open gossip port. *memberlist.NetTransport implements it.
type Port interface {
	// PacketCh and StreamCh deliver incoming packets and streams until Shutdown.
	PacketCh() <-chan *memberlist.Packet
	StreamCh() <-chan net.Conn
	// WriteToAddress sends a packet and returns the time of sending.
	WriteToAddress(b []byte, a memberlist.Address) (time.Time, error)
	// GetAutoBindPort returns the port number.
	GetAutoBindPort() int
	// Shutdown closes the port. It may block until pending packets and streams are read from the
	// channels.
	Shutdown() error
}

// Resolver resolves a host name to addresses. *net.Resolver implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// DefaultConfig returns a Config for one machine, on a free port. The caller must set Cluster,
// Meta, Logger and Registerer.
func DefaultConfig() Config {
	return Config{
		Bind:     netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0),
		Profile:  Local,
		Resolver: net.DefaultResolver,
	}
}

// Validate returns all errors in c, joined.
func (c Config) Validate() error {
	var errs check.Faults
	errs.AddIf(c.Cluster == "" || len(c.Cluster) > memberlist.LabelMaxSize, "cluster name: %d bytes, 1 to %d are allowed", len(c.Cluster), memberlist.LabelMaxSize)
	errs.Need(c.Bind.IsValid(), "bind address is missing")
	if addr := c.Bind.Addr(); c.Bind.IsValid() && !addr.IsLoopback() {
		// If the address has an IPv6 zone, memberlist would listen on all interfaces.
		errs.AddIf(addr.Zone() != "", "%s is an address of interface %s only: name one that all nodes can reach", c.Bind, addr.Zone())
		errs.AddIf(addr.Zone() == "" && c.KeyFile == "", "%w: %s is not a loopback address; name a key file, or bind to 127.0.0.1", ErrNoKey, c.Bind)
	}
	_, err := c.Meta.Encode()
	errs = append(errs, err)
	errs.AddIf(c.Meta.Node.IsZero(), "node id is missing")
	errs.Need(c.Profile == Local || c.Profile == LAN || c.Profile == WAN, "profile %q: local, lan or wan", c.Profile)
	errs.AddIf(c.Resolver == nil || c.Logger == nil || c.Registerer == nil, "resolver, logger and registerer are required")
	return errors.Join(errs...)
}

// joinIntervals are the timings of joinLoop.
type joinIntervals struct {
	minBackoff, maxBackoff time.Duration // between join attempts while this node is alone
	reannounce             time.Duration // between announcements while others still list this node's old address
	retryFailed            time.Duration // between attempts to reach failed members
}

func (c Config) joinIntervals() joinIntervals {
	switch c.Profile {
	case LAN:
		return joinIntervals{500 * time.Millisecond, 15 * time.Second, 2 * time.Second, 30 * time.Second}
	case WAN:
		return joinIntervals{time.Second, 30 * time.Second, 10 * time.Second, time.Minute}
	}
	return joinIntervals{100 * time.Millisecond, 2 * time.Second, 500 * time.Millisecond, 3 * time.Second}
}

// profileConfig returns memberlist's configuration with the timers of the profile.
func (c Config) profileConfig() *memberlist.Config {
	switch c.Profile {
	case LAN:
		return memberlist.DefaultLANConfig()
	case WAN:
		return memberlist.DefaultWANConfig()
	}
	m := memberlist.DefaultLocalConfig()
	// With the default of two transmissions, both may be piggybacked on pings to the same node. The
	// other nodes would then miss the update until the next full state exchange.
	m.RetransmitMult = 4
	m.IndirectChecks = 3                      // probe through three nodes, as on a LAN, because a single node may be behind the same broken link
	m.GossipInterval = 300 * time.Millisecond // 200 ms on a LAN; each round wakes an idle node
	m.ProbeInterval = 500 * time.Millisecond
	m.ProbeTimeout = 250 * time.Millisecond
	m.SuspicionMaxTimeoutMult = 3
	m.TCPTimeout = 3 * time.Second
	m.PushPullInterval = 10 * time.Second
	return m
}

// memberlistConfig returns the complete configuration for memberlist.
func (c Config) memberlistConfig(t *transport, d *delegate, ring *memberlist.Keyring) *memberlist.Config {
	m := c.profileConfig()
	m.Name = c.Meta.Node.String()
	m.Label = c.Cluster
	m.Transport = t
	m.BindAddr = c.Bind.Addr().String()
	m.BindPort = t.port
	m.AdvertiseAddr = t.advertise.Addr().String()
	m.AdvertisePort = int(t.advertise.Port())
	m.Keyring = ring
	m.EnableCompression = false // messages of a few hundred bytes are not worth compressing
	m.Delegate, m.Events, m.Conflict, m.Alive = d, d, d, d
	// Let a node that restarts at another address reclaim its name as soon as the old address is
	// declared dead. By default it never could.
	m.DeadNodeReclaimTime = time.Nanosecond
	if c.tuneMemberlist != nil {
		c.tuneMemberlist(m)
	}
	return m
}

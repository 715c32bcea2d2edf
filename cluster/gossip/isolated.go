package gossip

import (
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
)

// Isolated is a Listen without a network. Its port receives nothing and drops every packet.
func Isolated(at netip.AddrPort) (Port, error) { return isolatedPort(at.Port()), nil }

type isolatedPort int

func (isolatedPort) PacketCh() <-chan *memberlist.Packet { return nil }
func (isolatedPort) StreamCh() <-chan net.Conn           { return nil }
func (p isolatedPort) GetAutoBindPort() int              { return int(p) }
func (isolatedPort) Shutdown() error                     { return nil }

func (isolatedPort) WriteToAddress([]byte, memberlist.Address) (time.Time, error) {
	return time.Now(), nil
}

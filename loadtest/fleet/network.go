package fleet

import "os/exec"

// CutDirection is the direction in which a node's traffic with the other nodes is dropped.
type CutDirection int

// The directions of a cut.
const (
	BothWays CutDirection = iota
	// Inbound drops the traffic to the node.
	Inbound
	// Outbound drops the traffic from the node.
	Outbound
)

// String describes the direction for the user.
func (w CutDirection) String() string {
	return [...]string{"both directions", "inbound only", "outbound only"}[w]
}

// Network connects the nodes, which are numbered from 0.
type Network interface {
	// Allocate returns the site at which a node runs.
	Allocate(node int) (Site, error)
	// Cut silently drops the traffic between a node and the others until Heal is called.
	Cut(node int, others []int, way CutDirection) error
	Heal(node int, others []int) error
	// Close releases all sites. The nodes must have stopped.
	Close() error
}

// Site holds a node's addresses and the way to start its process.
type Site struct {
	Addresses     Addresses
	Advertise     string
	GossipKeyFile string
	// ProxyRoute is nil if the node connects to the others directly.
	ProxyRoute *ProxyRoute
	// Start, if set, starts the process instead of cmd.Start.
	Start func(*exec.Cmd) error
	// Started, if set, is called for each new process.
	Started func(pid int)
}

func (p *Site) start(cmd *exec.Cmd) error {
	if p.Start == nil {
		return cmd.Start()
	}
	return p.Start(cmd)
}

func (p *Site) started(pid int) {
	if p.Started != nil {
		p.Started(pid)
	}
}

// LoopbackSite returns a site with free loopback ports.
func LoopbackSite() Site { return Site{Addresses: AnyPort()} }

// loopbackNetwork is a network that cannot be cut.
type loopbackNetwork struct{}

// Loopback returns a network that cannot be cut.
func Loopback() Network { return loopbackNetwork{} }

func (loopbackNetwork) Allocate(int) (Site, error)         { return LoopbackSite(), nil }
func (loopbackNetwork) Cut(int, []int, CutDirection) error { return errCannotCut }
func (loopbackNetwork) Heal(int, []int) error              { return errCannotCut }
func (loopbackNetwork) Close() error                       { return nil }

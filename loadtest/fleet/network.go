package fleet

import "os/exec"

// CutDirection says which direction of a node's traffic with the others is cut.
type CutDirection int

// The ways.
const (
	BothWays CutDirection = iota
	// Inbound: the node is heard, and hears nothing.
	Inbound
	// Outbound: the node hears, and is not heard.
	Outbound
)

// String is for people.
func (w CutDirection) String() string {
	return [...]string{"both ways", "it hears nothing", "nobody hears it"}[w]
}

// Network is what the nodes talk over. Nodes are numbered from 0.
type Network interface {
	// Allocate makes room for a node.
	Allocate(node int) (Site, error)
	// Cut drops what goes between a node and the others, without a word to either,
	// until Heal.
	Cut(node int, others []int, way CutDirection) error
	Heal(node int, others []int) error
	// Close gives back what Place took. The nodes have ended.
	Close() error
}

// Site is where a node is run.
type Site struct {
	Addresses     Addresses
	Advertise     string
	GossipKeyFile string
	// ProxyRoute is the way to the others, if not straight.
	ProxyRoute *ProxyRoute
	// Start starts a process there; nil: as usual.
	Start func(*exec.Cmd) error
	// Started is told each new process; it may be nil.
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

// LoopbackSite is any free ports of loopback.
func LoopbackSite() Site { return Site{Addresses: AnyPort()} }

// loopbackNetwork is a network without partitions.
type loopbackNetwork struct{}

// Loopback returns a network in which nothing can be cut.
func Loopback() Network { return loopbackNetwork{} }

func (loopbackNetwork) Allocate(int) (Site, error)         { return LoopbackSite(), nil }
func (loopbackNetwork) Cut(int, []int, CutDirection) error { return errCannotCut }
func (loopbackNetwork) Heal(int, []int) error              { return errCannotCut }
func (loopbackNetwork) Close() error                       { return nil }

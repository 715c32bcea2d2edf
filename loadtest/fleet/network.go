package fleet

import "os"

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

// Site describes where a node runs in its network, including its addresses.
type Site struct {
	Addresses Addresses
	// GossipKeyFile is set for nodes in network namespaces, which do not listen on loopback.
	GossipKeyFile string
	// namespace is the node's network namespace. It is nil if the node shares this process's namespace.
	namespace *os.File
}

// loopbackNetwork is a network that cannot be cut.
type loopbackNetwork struct{}

// Loopback returns a network that cannot be cut.
func Loopback() Network { return loopbackNetwork{} }

func (loopbackNetwork) Allocate(int) (Site, error)         { return Site{Addresses: AnyPort()}, nil }
func (loopbackNetwork) Cut(int, []int, CutDirection) error { return errCannotCut }
func (loopbackNetwork) Heal(int, []int) error              { return errCannotCut }
func (loopbackNetwork) Close() error                       { return nil }

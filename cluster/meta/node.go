package meta

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/feature"
)

// NodeState is a node's membership state. The values are stored on disk: never reuse one.
type NodeState uint8

// A node joins, becomes active, and may be drained and undrained. It may be removed from any state;
// removal is final.
const (
	// NodeJoining has only a learner of meta.
	NodeJoining NodeState = 1
	// NodeActive has the replicas that the placement map assigns to it.
	NodeActive NodeState = 2
	// NodeDraining hands its replicas and leaderships to other nodes, as far as they can take them.
	NodeDraining NodeState = 3
	// NodeRemoved is no longer a member and cannot rejoin.
	NodeRemoved NodeState = 4
)

// String returns the state in one word.
func (s NodeState) String() string {
	return enum.Name(s, "state", []string{1: "joining", "active", "draining", "removed"})
}

// canBecome reports whether the transition from s to next is allowed.
func (s NodeState) canBecome(next NodeState) bool {
	switch next {
	case NodeActive, NodeDraining:
		return s != NodeRemoved
	case NodeRemoved:
		return true
	default:
		return false
	}
}

// Addresses are a node's addresses as host:port. An address is empty if the node does not listen on
// it.
type Addresses struct{ GRPC, HTTP, Peer, Gossip string }

// Features is the inclusive range of feature levels that a node's program supports.
type Features struct{ Min, Max uint32 }

// Supported returns the feature levels that this program supports.
func Supported() Features { return Features{Min: feature.First, Max: feature.Newest} }

// Has reports whether level is in the range.
func (f Features) Has(level uint32) bool { return f.Min <= level && level <= f.Max }

// Node is the record of a current or former member. A node is identified by its data folder.
type Node struct {
	ID   identity.NodeID
	Name string
	// Boot is the boot counter of the last recorded start. Life is a number that identifies that
	// start, so that two starts with the same counter differ.
	Boot, Life uint64
	Addresses  Addresses
	// Zone is the node's failure domain. The empty string is also a zone.
	Zone string
	// Version is the version of the node's program.
	Version  string
	Features Features

	// Apply sets State, JoinedMs and ChangedMs, and ignores their values in a command. The times
	// are log times in milliseconds: when the node joined, and when it entered State.
	State               NodeState
	JoinedMs, ChangedMs int64
}

const (
	maxNodeName = 128
	maxAddress  = 255
	maxZone     = 128
	maxVersion  = 128
)

// Validate returns an ErrInvalid if the record cannot be stored.
func (n *Node) Validate() error {
	switch {
	case n.ID.IsZero():
		return fmt.Errorf("%w: node id: must not be zero", ErrInvalid)
	case len(n.Name) < 1 || len(n.Name) > maxNodeName || !utf8.ValidString(n.Name):
		return fmt.Errorf("%w: node name: must be 1 to %d bytes of UTF-8", ErrInvalid, maxNodeName)
	case n.Boot == 0:
		return fmt.Errorf("%w: boot counter: must not be zero", ErrInvalid)
	case len(n.Zone) > maxZone || !utf8.ValidString(n.Zone):
		return fmt.Errorf("%w: zone: must be at most %d bytes of UTF-8", ErrInvalid, maxZone)
	case len(n.Version) > maxVersion || !utf8.ValidString(n.Version):
		return fmt.Errorf("%w: version: must be at most %d bytes of UTF-8", ErrInvalid, maxVersion)
	case n.Features.Min > n.Features.Max:
		return fmt.Errorf("%w: feature levels: %d to %d", ErrInvalid, n.Features.Min, n.Features.Max)
	}
	for _, a := range n.Addresses.list() {
		if len(*a) > maxAddress || !utf8.ValidString(*a) {
			return fmt.Errorf("%w: address: must be at most %d bytes of UTF-8", ErrInvalid, maxAddress)
		}
	}
	return nil
}

// list returns the addresses in encoding order.
func (a *Addresses) list() []*string { return []*string{&a.GRPC, &a.HTTP, &a.Peer, &a.Gossip} }

// appendNode encodes a node's description, without its id.
func appendNode(b []byte, n Node) []byte {
	b = appendName(b, n.Name)
	b = binary.BigEndian.AppendUint64(b, n.Boot)
	b = binary.BigEndian.AppendUint64(b, n.Life)
	for _, a := range n.Addresses.list() {
		b = appendName(b, *a)
	}
	b = appendName(appendName(b, n.Zone), n.Version)
	b = binary.BigEndian.AppendUint32(b, n.Features.Min)
	return binary.BigEndian.AppendUint32(b, n.Features.Max)
}

func (d *decoder) node(id identity.NodeID) Node {
	n := Node{ID: id, Name: d.name(), Boot: d.Uint64(), Life: d.Uint64()}
	for _, a := range n.Addresses.list() {
		*a = d.name()
	}
	n.Zone, n.Version = d.name(), d.name()
	n.Features = Features{Min: d.Uint32(), Max: d.Uint32()}
	return n
}

func nodeRecord(n Node) Record {
	b := appendNode([]byte{version1}, n)
	b = append(b, byte(n.State))
	b = binary.BigEndian.AppendUint64(b, uint64(n.JoinedMs))
	b = binary.BigEndian.AppendUint64(b, uint64(n.ChangedMs))
	return Record{append(tablePrefix(tableNode), n.ID[:]...), b}
}

func parseNode(k, b []byte) (Node, error) {
	var id identity.NodeID
	if len(k) != len(tablePrefix(tableNode))+len(id) {
		return Node{}, errMalformed
	}
	copy(id[:], k[3:])
	d := newDecoder(b)
	n := d.node(id)
	n.State = NodeState(d.u8InRange(byte(NodeJoining), byte(NodeRemoved)))
	n.JoinedMs, n.ChangedMs = int64(d.Uint64()), int64(d.Uint64())
	return n, d.finish()
}

package meta

import (
	"fmt"

	"github.com/waystation/waystation/cluster/identity"
)

// JoinNode adds a node in the state NodeJoining and assigns it a learner of meta. A retry with the
// same Boot and Life returns the same replica. If the node restarted before it received the result,
// the command counts as a StartNode.
//
// The caller must have checked that the node wants to join this cluster.
type JoinNode struct{ Node Node }

// ReplaceNode removes the member Old, and adds Node as an active member. Both happen in one step, so that no placement map
// sees fewer nodes and lowers the number of voters. A retry counts as a JoinNode.
type ReplaceNode struct {
	Old  identity.NodeID
	Node Node
}

// StartNode records a member's start and its current description. Repeating it for the same start
// only updates the description.
type StartNode struct{ Node Node }

// SetNodeState activates, drains, undrains or removes a node. A retry changes nothing.
type SetNodeState struct {
	Node  identity.NodeID
	State NodeState
}

// MaxNodes is how many members a cluster may have at a time.
const MaxNodes = 256

// MaxRemoved limits the records of removed nodes. Beyond it, the oldest record without replicas is
// dropped. That node is still refused, as a non-member.
const MaxRemoved = 1024

func (c *JoinNode) kind() uint8     { return kindJoinNode }
func (c *ReplaceNode) kind() uint8  { return kindReplaceNode }
func (c *StartNode) kind() uint8    { return kindStartNode }
func (c *SetNodeState) kind() uint8 { return kindSetNodeState }

func (c *JoinNode) append(b []byte) []byte {
	return appendNode(append(append(b, version1), c.Node.ID[:]...), c.Node)
}

func (c *ReplaceNode) append(b []byte) []byte {
	return appendNode(append(append(append(b, version1), c.Old[:]...), c.Node.ID[:]...), c.Node)
}

func (c *StartNode) append(b []byte) []byte {
	return appendNode(append(append(b, version1), c.Node.ID[:]...), c.Node)
}

func (c *SetNodeState) append(b []byte) []byte {
	return append(append(append(b, version1), c.Node[:]...), byte(c.State))
}

func readSetNodeState(d *decoder) Command {
	return &SetNodeState{Node: d.id(), State: NodeState(d.Byte())}
}

func (c *JoinNode) validate() error    { return c.Node.Validate() }
func (c *ReplaceNode) validate() error { return c.Node.Validate() }
func (c *StartNode) validate() error   { return c.Node.Validate() }

func (c *SetNodeState) validate() error {
	if c.State < NodeActive || c.State > NodeRemoved {
		return fmt.Errorf("%w: node state: %s is none to be set", ErrInvalid, c.State)
	}
	return nil
}

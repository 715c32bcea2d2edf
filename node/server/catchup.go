package server

import (
	"errors"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
)

// A node that starts has the cluster's state as of its last stop. Until it has applied what was decided since, it
// cannot say that a group or a node does not exist.

// catchUpLimit is how long a start waits for the cluster's state. Partitions run without it, so the node then serves
// all the same, and refuses what it cannot know.
const catchUpLimit = 10 * time.Second

var errCatchingUp = errors.New("the cluster's state has not caught up yet")

var refusalCatchingUp = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: 200 * time.Millisecond,
	Message: "this node has just started and does not know the cluster's groups and nodes yet; send again",
}

// caughtUp says whether this node's view has the record of its own start, and with it all that was decided before.
func (n *node) caughtUp() bool {
	if n.metaCurrent.Load() {
		return true
	}
	self, ok := n.meta.View().Node(n.stores.id.Node)
	if !ok || self.Boot < n.stores.id.Boot {
		return false
	}
	n.metaCurrent.Store(true)
	return true
}

// catchUpPending says why a start should go on waiting for the cluster's state; nil if it has it, or cannot get it.
func (n *node) catchUpPending(waited time.Duration) error {
	if n.caughtUp() || waited >= catchUpLimit {
		return nil
	}
	if runs := n.engine.Status(meta.MetaGroup).Err == nil; runs {
		return errCatchingUp
	}
	return nil
}

package gossip

import (
	"fmt"
	"net/netip"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// delegate implements memberlist's callbacks. They run on memberlist's goroutines with its locks
// held, so they must not block or call memberlist.
type delegate struct {
	record    atomic.Pointer[[]byte] // this node's encoded Meta
	members   *memberTable
	metrics   *metrics
	failed    *failedMembers
	conflicts chan addressConflict
}

// conflictQueueSize limits the conflicts that wait to be checked. Dropping one is safe: memberlist
// reports it again as long as it lasts.
const conflictQueueSize = 16

// addressConflict is one node id seen at two addresses.
type addressConflict struct{ known, other Member }

var (
	_ memberlist.Delegate         = (*delegate)(nil)
	_ memberlist.EventDelegate    = (*delegate)(nil)
	_ memberlist.ConflictDelegate = (*delegate)(nil)
	_ memberlist.AliveDelegate    = (*delegate)(nil)
)

func parseMember(n *memberlist.Node) (Member, error) {
	m, err := DecodeMeta(n.Meta)
	if err != nil {
		return Member{}, err
	}
	if m.Node.String() != n.Name {
		return Member{}, fmt.Errorf("%w: node %s under the name %q", ErrMeta, m.Node, n.Name)
	}
	addr, ok := netip.AddrFromSlice(n.Addr)
	if !ok {
		return Member{}, fmt.Errorf("%w: address of %d bytes", ErrMeta, len(n.Addr))
	}
	return Member{Address: netip.AddrPortFrom(addr.Unmap(), n.Port), Meta: m}, nil
}

// NotifyAlive refuses a member whose record is unreadable, or that would exceed maxMembers.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	m, err := parseMember(n)
	if err == nil && !d.members.hasRoomFor(m.Node) {
		err = fmt.Errorf("more than %d members", maxMembers)
	}
	if err != nil {
		d.metrics.countRefusal("member")
	}
	return err
}

// NotifyJoin records a new member.
func (d *delegate) NotifyJoin(n *memberlist.Node) { d.NotifyUpdate(n) }

// NotifyUpdate stores a member's current record.
func (d *delegate) NotifyUpdate(n *memberlist.Node) {
	m, err := parseMember(n)
	if err != nil {
		d.metrics.countRefusal("member")
		return
	}
	d.failed.remove(m.Node)
	d.members.put(m)
}

// NotifyLeave removes a member that failed or left.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	m, err := parseMember(n)
	if err != nil {
		return
	}
	d.members.remove(m.Node, func(was Member) {
		if !was.Self && was.State != Leaving {
			d.failed.add(was)
		}
	})
}

// NotifyConflict queues a node id that was seen at two addresses for conflictLoop.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	known, err := parseMember(existing)
	if err != nil {
		return
	}
	next, err := parseMember(other)
	if err != nil {
		d.metrics.countRefusal("member")
		return
	}
	select {
	case d.conflicts <- addressConflict{known, next}:
	default:
	}
}

// NodeMeta returns this node's record.
func (d *delegate) NodeMeta(int) []byte { return *d.record.Load() }

// NotifyMsg does nothing: Waystation sends no user messages.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts returns nil: Waystation sends no user broadcasts.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState returns nil: Waystation adds nothing to a state exchange.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState does nothing: see LocalState.
func (d *delegate) MergeRemoteState([]byte, bool) {}

package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// ErrStateTooLarge makes a packet a dead letter if its handler has set a state above 256 KiB. [Delivery.SaveCheckpoint] returns it
// for a checkpoint of that size.
var ErrStateTooLarge = errors.New("the state is too large")

var errNoState = errors.New("the packet has no state, because it is unordered or its group is not stateful: create a group with `group create --stateful`")

// callState is the repository's state during one handler call. All deliveries of the call share it.
type callState struct {
	before  []byte
	changed []byte // nil unless the handler has set a state
}

// Stateful reports whether the packet comes with its repository's state: its group has [GroupSettings.Stateful], and the packet is
// not unordered.
func (d *Delivery) Stateful() bool { return d.stored != nil || d.stateFollows }

// State returns the repository's state in a stateful group: what the done packets have made of it, or the value last passed to
// [Delivery.SetState]. It is empty if there is none. The slice must not be changed.
func (d *Delivery) State() []byte {
	switch s := d.state; {
	case s == nil:
		return nil
	case s.changed != nil:
		return s.changed
	default:
		return s.before
	}
}

// SetState replaces the repository's state if the handler returns nil. The state and the settlement take effect together or not at
// all. An empty state deletes it. A state above 256 KiB makes the packet a dead letter, with [ErrStateTooLarge]. A packet that is
// not [Delivery.Stateful] fails.
//
// The packets of a batch share the state. In a stateful group, a batch whose handler returns an error is therefore not done at all.
//
// The slice must not be changed afterwards. SetState is not safe for concurrent use.
func (d *Delivery) SetState(state []byte) {
	if d.isLate("SetState") {
		return
	}
	if state == nil {
		state = []byte{}
	}
	if d.state == nil {
		d.state = &callState{}
	}
	d.state.changed = state
}

// StateJSON decodes [Delivery.State] into v. It leaves v unchanged if there is no state.
func (d *Delivery) StateJSON(v any) error {
	if len(d.State()) == 0 {
		return nil
	}
	return wrapf(json.Unmarshal(d.State(), v), "decode the state of %s", d.RepoID)
}

// SetStateJSON is like [Delivery.SetState], with v encoded as JSON.
func (d *Delivery) SetStateJSON(v any) error {
	state, err := json.Marshal(v)
	if err == nil {
		d.SetState(state)
	}
	return wrapf(err, "encode the state of %s", d.RepoID)
}

// checkState returns an error if the cluster would refuse the state that the handler has set.
func (d *Delivery) checkState() error {
	switch {
	case d.state == nil || d.state.changed == nil:
		return nil
	case !d.Stateful():
		return errNoState
	case len(d.state.changed) > wire.MaxStateBytes:
		return Dead(stateTooLarge(d.state.changed))
	}
	return nil
}

func stateTooLarge(state []byte) error {
	return fmt.Errorf("%w: %d bytes, at most %d: store the data elsewhere, and keep a reference", ErrStateTooLarge, len(state), wire.MaxStateBytes)
}

// SaveCheckpoint stores the progress of this packet, at most 256 KiB, and blocks until it is durable. If the attempt then fails, the
// next attempt finds the data in Delivery.Checkpoint. The checkpoint ends with the packet. It works in any group.
//
// If the lease has ended, the error wraps [ErrLeaseLost], and the handler should return it.
func (d *Delivery) SaveCheckpoint(ctx context.Context, data []byte) error {
	if len(data) > wire.MaxStateBytes {
		return fmt.Errorf("save checkpoint: %w", stateTooLarge(data))
	}
	if w := d.worker; w != nil {
		req := &waystationv1.SaveCheckpointRequest{Group: w.cfg.group, RepoId: d.RepoID, Sequence: d.Sequence, LeaseToken: d.LeaseToken, Data: data}
		save := func(ctx context.Context, s waystationv1.WaystationClient) error {
			_, err := s.SaveCheckpoint(ctx, req)
			return err
		}
		err := w.c.invokeUntil(ctx, save, func() bool { return true })
		if ErrorCode(err) == CodeStaleLease {
			err = fmt.Errorf("%w: %w", ErrLeaseLost, err)
		}
		if err != nil {
			return fmt.Errorf("save checkpoint: %w", err)
		}
	}
	d.Checkpoint = data
	return nil
}

// The node sends the state only with the first packet of a lease. The lane carries it from there to the lease's other packets.

// knowsState reports whether the state before l's next packet is known. It is not if the lease's earlier packets ran in a lane that
// was dropped since, or in another process with the same worker id.
func (l *leasedLane) knowsState() bool {
	d := l.queue[0]
	return !d.stateFollows || l.stateToken == d.LeaseToken
}

// shareState gives the state to the deliveries of a handler call.
func (l *leasedLane) shareState(batch []*Delivery) {
	first := batch[0]
	if !first.Stateful() {
		return
	}
	if !first.stateFollows {
		l.state, l.stateToken, l.stateUpTo = first.stored, first.LeaseToken, 0
	}
	shared := &callState{before: l.state}
	for _, d := range batch {
		d.state = shared
	}
}

// joinSettlements makes the settlements of a call in a stateful group take effect together, and keeps the state for the lease's
// next packet. The last settlement carries the state.
func (l *leasedLane) joinSettlements(batch []*Delivery, list []settlement) []settlement {
	if len(list) == 0 || !batch[0].Stateful() {
		return list
	}
	d, last := batch[len(list)-1], &list[len(list)-1]
	if last.outcome != outcomeDone && l.isStale(d) {
		return list[len(list)-1:] // a stale failure is not sent, so the earlier packets would join whatever follows them instead
	}
	for i := range list[:len(list)-1] {
		list[i].withFollowing = true
	}
	if last.outcome == outcomeDone {
		if last.newState = d.state.changed; l.stateToken == d.LeaseToken {
			l.state, l.stateUpTo = d.State(), d.Sequence
		}
	}
	return list
}

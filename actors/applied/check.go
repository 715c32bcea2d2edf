package applied

import (
	"errors"
	"fmt"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// Check verifies the checksum of every payload that the snapshot r refers to, in the log or the
// spill, and returns the number of payloads. ErrDamaged or storage.ErrCorrupt means that this
// replica has lost one. throttle is called with the size of each payload; it may block, or end the
// check with an error.
func (s *State) Check(r storage.Reader, throttle func(bytes int) error) (payloads uint64, err error) {
	m, err := repository.New(s.id, Reader(r), s.cfg.Machine)
	if err != nil {
		return 0, s.WrapError(err)
	}
	c := payloadChecker{state: s, snapshot: r, m: &m.View, throttle: throttle}
	err = m.References(c.visit)
	return c.payloads, s.WrapError(err)
}

type payloadChecker struct {
	state    *State
	snapshot storage.Reader
	m        *repository.View // of the snapshot
	throttle func(int) error
	payloads uint64
	buf      []byte
}

func (c *payloadChecker) visit(ref repository.Ref) error {
	c.payloads++
	data, err := c.state.StoredPayload(ref, c.buf[:0])
	if c.buf = data[:0]; errors.Is(err, ErrGone) {
		err = c.checkInSnapshot(ref)
	}
	if err != nil {
		return err
	}
	return c.throttle(int(ref.Length))
}

// checkInSnapshot checks a payload that is gone from the live state, because it was settled after
// the snapshot. If it was spilled before the snapshot, the snapshot must contain it.
func (c *payloadChecker) checkInSnapshot(ref repository.Ref) error {
	if _, detached, err := c.state.DetachedPlace(c.snapshot, ref.Index); err != nil || detached {
		return err
	}
	data, ok, err := c.m.ReadSpill(ref)
	switch {
	case err != nil:
		return err
	case !ok && ref.Index > c.m.Spilled():
		return nil
	case !ok, !isIntact(data, ref):
		return fmt.Errorf("payload of partition %d index %d offset %d length %d: %w", c.state.id, ref.Index, ref.Offset, ref.Length, ErrDamaged)
	}
	return nil
}

package delivery

import (
	"cmp"
	"errors"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// WalkStarted implements actors.PartitionListener. It starts the walk without waiting for the next
// check for maintenance, because the group gets no packets until then.
func (d *Service) WalkStarted(p *actors.Partition) {
	pl := d.leaders.Get(p.ID())
	pl.walkStarted.Store(true)
	pl.wake()
}

// payloadForWalk reads a payload as [repository.WalkStep.ReadKinds] needs it. Damage that only this
// replica has is an error: another leader will read the packet.
func (pl *partitionLeader) payloadForWalk(ref repository.Ref) ([]byte, error) {
	raw, err := pl.readFields(ref)
	switch {
	case errors.Is(err, applied.ErrGone):
		return nil, nil
	case errors.Is(err, applied.ErrDamaged) || errors.Is(err, storage.ErrCorrupt):
		pl.service.log.Error("a packet's kind cannot be read, so a group with a filter by kind takes it", "partition", pl.partition.ID(), "error", err)
		return nil, nil
	}
	return raw, err
}

// A pull that does not wait should find the packets of a group that was created just before. So an
// empty window of a walking group counts as loaded only after maxWalkWaitMs, and reads the index every
// walkPollMs until then.
const (
	maxWalkWaitMs = 2000
	walkPollMs    = 20
)

// waitsForWalk reports whether an empty window of a walking group must not count as loaded yet. The
// caller holds the scheduler's lock.
func (w *readyWindow) waitsForWalk(nowMs int64) bool {
	w.walkWaitEndMs = cmp.Or(w.walkWaitEndMs, nowMs+maxWalkWaitMs)
	if w.loaded.Load() || nowMs >= w.walkWaitEndMs {
		return false
	}
	w.WakeAt(nowMs + walkPollMs)
	return true
}

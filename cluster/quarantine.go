package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// ReportDamage quarantines the replica whose records a store found damaged, in the log or in the
// state. The quarantine lasts across restarts, until RemoveGroup deletes the replica. All damage
// found outside the engine is reported here; the method can serve as storage.StateConfig.Damaged.
// It may be called from any goroutine, at any time and more than once, and does not block. Unknown
// groups are ignored.
func (e *Engine) ReportDamage(d storage.Damage) {
	if gr := e.group(d.Group); gr != nil {
		gr.fail(fmt.Errorf("%w: %w", ErrQuarantined, d.Err))
	}
}

// KeyRanges returns the key ranges of all groups on this node. It can serve as
// storage.StateConfig.Groups, and may be called at any time.
func (e *Engine) KeyRanges() []storage.RaftGroupRange {
	var out []storage.RaftGroupRange
	for _, g := range e.allGroups() {
		lower, upper := g.sm.KeyRange()
		out = append(out, storage.RaftGroupRange{Group: g.id, Lower: lower, Upper: upper})
	}
	return out
}

// quarantineIfCorrupt wraps storage.ErrCorrupt in ErrQuarantined. A quarantined replica neither
// votes nor acknowledges, and is replaced by a replica with a new id. Other errors only stop the
// replica, because they would stop its replacement too.
func quarantineIfCorrupt(err error) error {
	if errors.Is(err, storage.ErrCorrupt) && !errors.Is(err, ErrQuarantined) {
		return fmt.Errorf("%w: %w", ErrQuarantined, err)
	}
	return err
}

// StopEvent returns the event attribute for the log line that reports that err has stopped group
// g's replica. The event is a quarantine if err means damage. number is as in [Config.PartitionNumber].
func StopEvent(g storage.RaftGroupID, number func(storage.RaftGroupID) int, err error) slog.Attr {
	name, subject := event.ReplicaStopped, "cluster state"
	if errors.Is(quarantineIfCorrupt(err), ErrQuarantined) {
		name = event.ReplicaQuarantined
	}
	if g > 0 {
		subject = fmt.Sprintf("partition %d", number(g))
	}
	return name.Of(subject, subject+": "+err.Error())
}

// maxQuarantineReason limits the stored reason of a quarantine, in bytes.
const maxQuarantineReason = 500

func quarantineKey(g storage.RaftGroupID) []byte { return groupKey("quarantine/", g) }

// persistQuarantine queues a synced record of a quarantine. Without the record the replica would
// vote again after a restart, until the damage is next read. A group's only voter cannot be
// replaced, so it gets no record and may try again. persistQuarantine does not block.
func (g *raftGroup) persistQuarantine(err error) {
	s := g.status.Load()
	if !errors.Is(err, ErrQuarantined) || s.Conf == nil || s.SoleVoter {
		return
	}
	text := err.Error()
	value := append(binary.BigEndian.AppendUint64([]byte{1}, uint64(g.replica)), text[:min(len(text), maxQuarantineReason)]...)
	diverged, _ := errors.AsType[*DivergenceError](err)
	g.engine.writer.enqueueSynced(func(b *raftlog.LogBatch) {
		b.PutNodeRecord(quarantineKey(g.id), value)
		if diverged != nil {
			b.PutNodeRecord(divergenceKey(g.id), appendDivergence(nil, g.replica, diverged))
		}
	}, nil)
}

// storedQuarantine returns the recorded reason why replica id of group g was quarantined, or "".
func storedQuarantine(log *raftlog.Log, g storage.RaftGroupID, id storage.ReplicaID) (why string, err error) {
	v, err := log.NodeRecord(quarantineKey(g))
	switch {
	case errors.Is(err, storage.ErrNotFound):
		return "", nil
	case err != nil:
		return "", err
	case len(v) < 9 || v[0] != 1:
		return "", fmt.Errorf("quarantine record of group %d: %w", g, storage.ErrCorrupt)
	case storage.ReplicaID(binary.BigEndian.Uint64(v[1:])) != id:
		return "", nil // the record is about an earlier replica
	}
	return string(v[9:]), nil
}

func (e *Engine) countQuarantined() float64 {
	n := 0
	for _, g := range e.allGroups() {
		if f := g.failure.Load(); f != nil && errors.Is(f.err, ErrQuarantined) {
			n++
		}
	}
	return float64(n)
}

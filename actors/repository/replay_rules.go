package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// This file has the old rules that need more than leaving a step out. Package legacy lists them all.

// replayDropBuckets deletes the default namespace's expired buckets, without moving the ids of waiting packets.
func (m *Machine) replayDropBuckets() {
	for m.state.Replays(legacy.NoWaitingIDs) && len(m.state.Buckets) > 0 && m.state.BucketExpired(&m.state.Buckets[0], m.state.LogTimeMs) {
		m.deleteBucket(m.state.Buckets[0].ID)
		m.state.Buckets = append(m.state.Buckets[:0], m.state.Buckets[1:]...)
		m.statsDirty = true
	}
}

// replayTakesID reports whether a result overwrites its id without reading the stored record. atMs is the id's new time.
func (m *Machine) replayTakesID(atMs int64) bool {
	return m.state.Replays(legacy.ResultsTakeIDs) && atMs >= m.state.LogTimeMs
}

// replayInPlace returns what a lane remembers of a redrive in place with legacy.OneInPlace.
func replayInPlace(l *state.Lane, dead *record.Dead, x record.InPlaceRedrive) record.InPlaceRedrive {
	if dead.RedriveOf != 0 {
		return l.InPlace[dead.Priority]
	}
	x.Behind = nil
	return x
}

// replayRewind forgets a lane's ended leases and its redrive in place, after a seek has lowered its cursor.
func (x *laneMover) replayRewind() {
	if x.m.state.Replays(legacy.UnguardedLateDone) {
		x.forgetLeases(0)
	}
	if x.m.state.Replays(legacy.OneInPlace) {
		x.l.InPlace[x.priority] = record.InPlaceRedrive{}
	}
}

// replayKeepsFailed reports whether a packet cannot be superseded, because it blocks its lane or has blocked it.
func (m *Machine) replayKeepsFailed(l *state.Lane, v *record.Valued) bool {
	return m.state.Replays(legacy.FailedStay) && (l.BlockedSeq == v.Seq || l.IsRedrivenInPlace(v.Priority, v.Seq))
}

// replayUsesIndex reports whether the partition's level uses the given index: that of expiries or of delayed packets. A namespace's
// removal searches no unused index, because even the search of an empty index can end its step.
func (m *Machine) replayUsesIndex(table byte) bool {
	if table == record.TableDue {
		return !m.state.Replays(legacy.SupersedesEarly)
	}
	return !m.state.Replays(legacy.NoExpiryIndex)
}

// splitsEvenly reports whether the split divides the charges of open leases, and lets the children share their parent's retention.
// A sealed partition cannot raise its level, so a split that an earlier release has begun ends by that release's rules.
func (h *Halves) splitsEvenly() bool { return h.cfg.FeatureLevel >= uint64(legacy.UnevenSplit) }

package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// AppliedKey returns the key of the applied index, in new memory. Callers use it to read the
// durable index.
func (m *View) AppliedKey() []byte { return state.CloneKey(m.state.Keys.Meta(record.MetaApplied)) }

// SpilledKey returns the key of the spilled index, in new memory.
func (m *View) SpilledKey() []byte { return state.CloneKey(m.state.Keys.Meta(record.MetaSpilled)) }

// KeyRange returns the range [lower, upper) of all keys of the partition.
func (m *View) KeyRange() (lower, upper []byte) { return KeyRange(m.state.Keys.Partition) }

// IDRange returns the key range [lower, upper) of all packet ids, in new memory.
func (m *View) IDRange() (lower, upper []byte) {
	return state.CloneKey(m.state.Keys.Table(record.TableID)), state.CloneKey(m.state.Keys.Table(record.TableID + 1))
}

// LaneKey returns the key of a lane, in new memory. Callers that wait for a packet's outcome
// compare it with the keys from Effects.EachLaneChange.
func (m *View) LaneKey(g record.GroupID, repo []byte) []byte {
	return state.CloneKey(m.state.Keys.Lane(g, string(repo)))
}

// DeadKey returns the key of a packet's dead letter, in new memory, for the same purpose.
func (m *View) DeadKey(g record.GroupID, repo []byte, seq record.Seq) []byte {
	return state.CloneKey(m.state.Keys.Dead(g, string(repo), seq))
}

// KeyRange returns the range [lower, upper) of all keys of partition p.
func KeyRange(p record.PartitionID) (lower, upper []byte) {
	lower = []byte{byte(p >> 8), byte(p)}
	return lower, storage.PrefixEnd(lower)
}

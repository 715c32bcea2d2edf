package view

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// StateInfo describes a repository's state in one group.
type StateInfo struct {
	Repo  string // stored name
	Bytes int
	SetMs int64
}

// State returns a copy of a repository's state in a group, and the log time of its last change. The data is nil if there is no state.
func (m *View) State(g record.GroupID, repo string) (data []byte, setMs int64, err error) {
	return m.value(g, repo, 0)
}

// Checkpoint returns a copy of a packet's checkpoint in a group, or nil.
func (m *View) Checkpoint(g record.GroupID, repo string, seq record.Seq) ([]byte, error) {
	data, _, err := m.value(g, repo, seq)
	return data, err
}

func (m *View) value(g record.GroupID, repo string, seq record.Seq) (data []byte, setMs int64, err error) {
	var x record.Value
	if m.state.Group(g) != nil {
		_, err = m.state.GetRecord(m.state.Keys.Value(g, repo, seq), x.Decode)
	}
	return bytes.Clone(x.Data), x.SetMs, err
}

// States visits a group's states in the order of their repositories, from the given stored name on, until visit returns false. It reads
// the values, so call it on a snapshot.
func (m *View) States(g record.GroupID, from string, visit func(StateInfo) bool) error {
	if m.state.Group(g) == nil {
		return nil
	}
	prefix := m.state.Keys.GroupPrefix(record.TableValue, g)
	return state.ScanChecked(m.state.Scan, bytes.Clone(m.state.Keys.Value(g, from, 0)), storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var x record.Value
		repo, seq, ok := record.SplitSeq(k[len(prefix):])
		if !ok || x.Decode(v) != nil {
			return false, state.Corrupt(k, "state")
		}
		return seq != 0 || visit(StateInfo{string(repo), len(x.Data), x.SetMs}), nil
	})
}

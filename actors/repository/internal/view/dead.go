package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// DeadLetters lists a group's dead letters by repository and sequence. If repo is given, it lists
// only that repository's. cursor is nil for the first page; next is nil after the last.
func (m *View) DeadLetters(id record.GroupID, repo, cursor []byte, limit int) (dead []state.DeadLetter, next []byte, err error) {
	lower, upper := state.DeadRange(m.state.Keys.GroupPrefix(record.TableDead, id), repo, cursor)
	return m.state.ListDead(m.state.Reader.Scan, id, lower, upper, limit)
}

// DeadLetter looks up one dead letter.
func (m *View) DeadLetter(id record.GroupID, repo []byte, seq record.Seq) (state.DeadLetter, bool, error) {
	key := state.CloneKey(m.state.Keys.Dead(id, string(repo), seq))
	v, ok, err := m.state.Reader.Get(key)
	if err != nil || !ok {
		return state.DeadLetter{}, false, err
	}
	x, ok := state.DecodeDead(key, v)
	if !ok {
		return x, false, state.Corrupt(key, "dead letter")
	}
	return x, true, nil
}

// maxDeadSearched limits how many dead letters FindDeadLetter examines in a group.
const maxDeadSearched = 100

// FindDeadLetter returns the first group in which a packet is a dead letter, and its sequence there. That
// differs from seq if the packet was redriven and failed again. FindDeadLetter reads nothing if no group
// has dead letters.
func (m *View) FindDeadLetter(repo []byte, seq record.Seq) (group string, at record.Seq, err error) {
	for _, g := range m.groupsIn(namespace.Of(repo)) {
		if x, err := m.state.SearchDead(m.state.Reader.Scan, g, string(repo), seq, maxDeadSearched); x.Seq != 0 || err != nil {
			return g.Cfg.Name, x.Seq, err
		}
	}
	return "", 0, nil
}

package view

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// IsDoneAhead reports whether a packet was done under the token before earlier packets of the same lease.
func (m *View) IsDoneAhead(id record.GroupID, repo []byte, token record.Token, seq record.Seq) (bool, error) {
	g := m.state.Group(id)
	if g == nil {
		return false, nil
	}
	defer m.state.Repos.Trim()
	_, l, err := m.state.LoadRepoLane(g, repo)
	return err == nil && l.DoneAhead.Has(token, seq), err
}

// WaitingPacket returns a packet that waits in a group's lane, or is leased there. Its sequence is 0 if there is no such packet.
func (m *View) WaitingPacket(id record.GroupID, repo []byte, seq record.Seq) (state.GrantedPacket, error) {
	g := m.state.Group(id)
	if g == nil {
		return state.GrantedPacket{}, nil
	}
	defer m.state.Repos.Trim()
	r, l, err := m.state.LoadRepoLane(g, repo)
	if err != nil {
		return state.GrantedPacket{}, err
	}
	p, _, err := m.state.FindWaiting(g, r, l, seq)
	return state.Granted(&p), err
}

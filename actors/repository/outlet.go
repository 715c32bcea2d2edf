package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
)

// All pulls and streams of a named worker share one session. So a lease stores its outlet, the number of the pull or stream for
// which it was granted. When that one ends, any leader may release the packets that it has not handed out (ADR 0064). That
// would be wrong once the lease has been delivered on another connection, so the leader clears the outlet first.

// AddClearOutlet adds a command that clears the outlet of an open lease.
func (e *EntryBuilder) AddClearOutlet(g GroupID, repo []byte, token Token) {
	e.add(cmdClearOutlet, record.AppendBytes(record.AppendUvarints(nil, uint64(g), uint64(token)), repo))
}

func (m *Machine) applyClearOutlet(body []byte) error {
	d := decode.New(body)
	g, token, name := m.state.Group(GroupID(d.Uvarint())), Token(d.Uvarint()), d.Bytes()
	if d.Err() != nil {
		return fmt.Errorf("decode clearing of an outlet: %w", d.Err())
	}
	r, l, err := m.loadLeasedLane(g, name, token)
	if l != nil && l.LeaseOutlet != 0 {
		l.LeaseOutlet, l.Dirty = 0, true
		m.touchLane(g, r, l)
	}
	return err
}

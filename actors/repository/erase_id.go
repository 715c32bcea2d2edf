package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
)

// Several packets may have used one id. The state may have no record of those that were refused or were settled
// long ago. Their bytes can still be in the log, in old database files, and in the spill records of
// neighbouring packets. So an erase by id ends with commands that need no packet sequence.

// AddEraseID adds one step of erasing a packet id. The outcome has only the tag and the entry's index set.
func (e *EntryBuilder) AddEraseID(x *EraseID, tag uint64) {
	e.add(cmdEraseID, record.AppendUvarints(record.AppendBytes(record.AppendBytes(record.AppendUvarints(nil, tag), x.Repo), x.ID), x.Runs...))
}

func (m *Machine) applyEraseID(body []byte) error {
	d := decode.New(body)
	tag, x := d.Uvarint(), EraseID{Repo: d.Bytes(), ID: d.Bytes()}
	for d.More() {
		x.Runs = append(x.Runs, Seq(d.Uvarint()))
	}
	if d.Err() != nil {
		return fmt.Errorf("decode erase of an id: %w", d.Err())
	}
	r, err := m.state.LoadRepo(x.Repo)
	for i := 0; i < len(x.Runs) && err == nil; i++ {
		err = m.blankSpillAround(r, x.Runs[i])
	}
	if err != nil {
		return err
	}
	if len(x.ID) > 0 && m.state.ErasedIDs.Index(r.ID, x.ID) == 0 {
		m.state.ErasedIDs.Add(r.ID, x.ID, m.index)
		m.storeErasedIDs()
		m.requestScrub()
	}
	m.eff.Results.Withdrawn = append(m.eff.Results.Withdrawn, WithdrawOutcome{Tag: tag, Index: m.state.ErasedIDs.Index(r.ID, x.ID)})
	return nil
}

// dropErasedID is called when an erased id is used again. The files then hold new data for it, so the next erase must rewrite them.
func (m *Machine) dropErasedID(r *state.Repo, id []byte) {
	if len(m.state.ErasedIDs) > 0 && len(id) > 0 && m.state.ErasedIDs.Remove(r.ID, id) {
		m.storeErasedIDs()
	}
}

func (m *Machine) storeErasedIDs() {
	m.vbuf = m.state.ErasedIDs.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Meta(record.MetaErasedIDs), m.vbuf)
}

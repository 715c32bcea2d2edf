package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
)

// The state may have no record of some packets with an id, because they were refused or settled long ago. Their
// bytes can still be in the log, in old database files, and in the spill records of neighbouring packets. So an
// erase by id ends with commands that need no packet sequence.

// EraseID is one step in erasing the remaining data of a packet id. [View.PlanEraseID] returns the steps.
type EraseID struct {
	repo, id []byte // id is set only in the last step, which makes the replicas scrub their files
	runs     []Seq  // the runs whose spill records must be blanked, each identified by one of its sequences
}

// AddEraseID adds one step of an erase by id. Its WithdrawOutcome has only the tag and the index set. It requires [LevelCombined].
func (e *EntryBuilder) AddEraseID(x *EraseID, tag uint64) {
	e.add(cmdEraseID, record.AppendUvarints(record.AppendBytes(record.AppendBytes(record.AppendUvarints(nil, tag), x.repo), x.id), x.runs...))
}

func (m *Machine) applyEraseID(body []byte) error {
	d := decode.New(body)
	tag, x := d.Uvarint(), EraseID{repo: d.Bytes(), id: d.Bytes()}
	for d.More() {
		x.runs = append(x.runs, Seq(d.Uvarint()))
	}
	if d.Err() != nil {
		return fmt.Errorf("decode erase of an id: %w", d.Err())
	}
	r, err := m.loadRepo(x.repo)
	for i := 0; i < len(x.runs) && err == nil && m.levelCombined(); i++ {
		err = m.blankSpillAround(r, x.runs[i])
	}
	if err != nil || !m.levelCombined() {
		return err
	}
	if len(x.id) > 0 && m.erasedIDs.Index(r.id, x.id) == 0 {
		m.erasedIDs.Add(r.id, x.id, m.index)
		m.storeErasedIDs()
		m.requestScrub()
	}
	m.eff.Results.Withdrawn = append(m.eff.Results.Withdrawn, WithdrawOutcome{Tag: tag, Index: m.erasedIDs.Index(r.id, x.id)})
	return nil
}

// dropErasedID removes an id from m.erasedIDs. The next erase of the id must scrub again, because the files hold new data with this id.
func (m *Machine) dropErasedID(r *repo, id []byte) {
	if len(m.erasedIDs) > 0 && len(id) > 0 && m.erasedIDs.Remove(r.id, id) {
		m.storeErasedIDs()
	}
}

func (m *Machine) storeErasedIDs() {
	m.vbuf = m.erasedIDs.Append(m.vbuf[:0])
	m.eff.set(m.keys.Meta(record.MetaErasedIDs), m.vbuf)
}
